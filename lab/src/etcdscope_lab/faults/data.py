"""Faults of the data: diverged, corrupt, lost, or restored from a snapshot."""

import asyncio
import os
import re
import shutil
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

from etcdscope.model.records import replace
from etcdscope_lab import programs, queries
from etcdscope_lab.children import run
from etcdscope_lab.gateway import encoded
from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.member import LabMember, MemberFlags
from etcdscope_lab.spec import LabError

KEY: Final = b"/lab/marked"
MARK_BYTES: Final = 48
SETTLE_S: Final = 0.5  # the backend commits every 100 ms


@fault("diverge", target="follower")
async def diverge(on: Injection) -> None:
    """Stop a member, change one byte of a value in its database, and start it.

    etcd does not notice, because bbolt has no checksums on data pages. Heal restores the byte.
    """
    mark = b"etcdscope-lab-" + os.urandom(MARK_BYTES // 2).hex().encode()
    wrong = mark[:-1] + (b"0" if mark[-1:] != b"0" else b"1")
    await on.lab.call("kv/put", key=encoded(KEY), value=encoded(mark))
    await asyncio.sleep(SETTLE_S)
    for member in on.targets:
        on.undo.push_async_callback(_edit, on, member, _replaced(wrong, mark))
        await _edit(on, member, _replaced(mark, wrong))
    on.begins()


@fault("auth-diverge", target="follower")
async def auth_diverge(on: Injection) -> None:
    """Stop a member, increase its auth revision by two, and start it.

    Works without auth too, as the revision always exists. Heal decreases it.
    """
    for member in on.targets:
        on.undo.push_async_callback(_edit, on, member, _add_to_auth_revision(-2))
        await _edit(on, member, _add_to_auth_revision(2))
    on.begins()


Change = Callable[[bytes], bytes]


async def _edit(on: Injection, member: LabMember, change: Change) -> None:
    """Stop a member, change its database file, and start it."""
    await member.stop()
    await asyncio.to_thread(_rewrite, member.data_dir / "member" / "snap" / "db", change)
    await member.start()
    await on.lab.ready()


def _rewrite(path: Path, change: Change) -> None:
    before = path.read_bytes()
    after = change(before)
    if after == before:
        raise LabError(f"{path} does not contain the data to change")
    path.write_bytes(after)


def _replaced(old: bytes, new: bytes) -> Change:
    return lambda data: data.replace(old, new)


def _add_to_auth_revision(by: int) -> Change:
    """Return a change of the auth revision: in a leaf page, a value directly follows its key."""

    def changed(data: bytes) -> bytes:
        def count(found: re.Match[bytes]) -> bytes:
            return found[1] + (int.from_bytes(found[2], "big") + by).to_bytes(8, "big")

        return re.sub(rb"(authRevision)(\x00{6}..)", count, data, flags=re.DOTALL)

    return changed


@fault("corrupt", target="")
async def corrupt(on: Injection) -> None:
    """Activate etcd's CORRUPT alarm, for no member in particular; heal deactivates it."""
    on.undo.push_async_callback(_alarm, on, "DEACTIVATE")
    await _alarm(on, "ACTIVATE")


async def _alarm(on: Injection, action: str) -> None:
    await on.lab.call("maintenance/alarm", action=action, memberID="0", alarm="CORRUPT")


@fault("wipe", target="follower")
async def wipe(on: Injection) -> None:
    """Start a member as a new cluster without its data, as if its volume were not mounted.

    Heal restores its data.
    """
    for member in on.targets:
        await member.stop()
        aside, flags = member.data_dir.with_name(f"{member.name}.aside"), member.flags
        await asyncio.to_thread(member.data_dir.rename, aside)

        async def give_back(
            member: LabMember = member, aside: Path = aside, flags: MemberFlags = flags
        ) -> None:
            await member.stop()
            await asyncio.to_thread(shutil.rmtree, member.data_dir, ignore_errors=True)
            await asyncio.to_thread(aside.rename, member.data_dir)
            member.flags = flags
            await member.start()

        on.undo.push_async_callback(give_back)
        alone = {member.name: member.peer_url}
        member.flags = replace(
            member.flags, cluster=alone, state="new", token=f"{member.flags.token}-alone"
        )
        await member.start()
    on.begins()


@fault("restore", target="all", writes=200, down_s=0.0, same_id=False)
async def restore(on: Injection) -> None:
    """Take a snapshot, write keys, stop all members, restore the snapshot on each, start them.

    same_id: keep cluster and member ids, like a restore with the same token. Heal only starts the
    load again: all writes since the snapshot are lost.
    """
    lab = on.lab
    file = lab.directory / "restored.db"
    leader = lab.member(await lab.leader())
    etcdctl, restorer = await asyncio.to_thread(_snapshot_programs, leader.version)
    at_leader = (*_credentials(leader), f"--endpoints={leader.grpc_url}")
    await run((*etcdctl, *at_leader, "snapshot", "save", str(file)))
    for number in range(int(on.number("writes"))):
        await lab.call("kv/put", key=encoded(b"/lab/later"), value=encoded(str(number).encode()))
    if lab.load:
        on.undo.push_async_callback(lab.start_load, lab.load.spec)
        await lab.stop_load()
    await asyncio.gather(*(member.stop() for member in lab.members))
    await asyncio.sleep(on.number("down_s"))
    for member in lab.members:
        await asyncio.to_thread(shutil.rmtree, member.data_dir)
        if not on.options["same_id"]:
            member.flags = replace(member.flags, token=f"{member.flags.token}-restored")
        await run((*restorer, "snapshot", "restore", str(file), *_as(lab.members, member)))
    file.unlink()
    await asyncio.gather(*(member.start() for member in lab.members))
    on.begins()
    await lab.ready()
    ids = await queries.ids(lab.gateway, lab.members)
    for member in lab.members:
        member.member_id = ids[member.name]


def _snapshot_programs(version: str) -> tuple[Sequence[str], Sequence[str]]:
    """Return what saves and what restores a snapshot: since 3.6 only etcdutl restores."""
    series = ".".join(version.split(".")[:2])
    restorer = "etcdutl" if programs.numbers(series) >= (3, 6) else "etcdctl"
    return programs.find("etcdctl", series).argv, programs.find(restorer, series).argv


def _credentials(member: LabMember) -> Iterable[str]:
    files = member.flags.certificates
    return (f"--cacert={files.ca}", f"--cert={files.cert}", f"--key={files.key}") if files else ()


def _as(members: Iterable[LabMember], member: LabMember) -> Iterable[str]:
    cluster = ",".join(f"{one.name}={one.peer_url}" for one in members)
    return (
        f"--name={member.name}",
        f"--initial-cluster={cluster}",
        f"--initial-advertise-peer-urls={member.peer_url}",
        f"--initial-cluster-token={member.flags.token}",
        f"--data-dir={member.data_dir}",
    )


KINDS = (diverge, auth_diverge, corrupt, wipe, restore)
