"""Faults of a member's files: corrupt WAL or database, a disk reverted to an older state."""

import asyncio
import os
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.member import LabMember
from etcdscope_lab.spec import MIB, LabError

_PAGE: Final = 4096
# Enough to break the checksum of a WAL record.
_FLIPPED: Final = 4
# A WAL frame is a length of 7 bytes, one byte of flags, and the record, padded to 8 bytes.
_FRAME_HEADER: Final = 8
# A shorter record may consist of its type and checksum alone.
_RECORD_WITH_DATA: Final = 16
# etcd exits within a moment when it cannot read a file.
_EXIT_S: Final = 15.0
_ROLLBACK_TRIES: Final = 3
# Enough lost entries for the leader to notice at its first message.
_LOST_ENTRIES: Final = 20


@fault("wal-rot", target="follower")
async def wal_rot(on: Injection) -> None:
    """Stop the member, flip bytes in its newest WAL file, and start it: etcd exits."""
    await _corrupt(on, _flip_wal)


@fault("db-rot", target="follower")
async def db_rot(on: Injection) -> None:
    """Stop the member, overwrite both meta pages of its database, and start it: etcd exits."""
    await _corrupt(on, _flip_db)


@fault("rollback", target="follower")
async def rollback(on: Injection) -> None:
    """Revert the member's data to an older state, like a restored VM snapshot.

    The member exits when the leader sends it a commit index beyond its log. Heal replaces it by a
    new member, because its data cannot be trusted.
    """
    (member,) = on.targets
    before = await _stop_and_copy(on, member)
    await member.start()
    await on.lab.ready()
    start = await _index(on)
    while await _index(on) < start + _LOST_ENTRIES:
        await on.lab.call("kv/put", key="bGFi", value="bGFi")
    on.undo.push_async_callback(_replaced, on, member)
    # If the leader's entries arrive before its heartbeat, the member catches up: then once more.
    for _ in range(_ROLLBACK_TRIES):
        await member.stop()
        await asyncio.to_thread(_put_back, before, member.data_dir)
        on.begins()
        await member.start()
        if await _exits(member, within=_EXIT_S):
            return
    raise LabError(f"{member.name} has caught up from its old data")


@fault("leftovers", target="follower", bytes=96 * MIB, hours=2.0)
async def leftovers(on: Injection) -> None:
    """Create the file that an interrupted defragmentation has left, some hours old."""
    for member in on.targets:
        path = member.data_dir / "member" / "snap" / "db.tmp.271828182"
        on.undo.callback(path.unlink, missing_ok=True)
        path.touch(mode=0o600)
        os.truncate(path, int(on.number("bytes")))
        then = time.time() - 3600 * on.number("hours")
        os.utime(path, (then, then))
    on.begins()


@fault("files-deleted", target="follower", files="wal")
async def files_deleted(on: Injection) -> None:
    """Delete the WAL (files=wal) or the database (db) of a running member, which does not notice.

    Heal replaces it by a new member.
    """
    patterns = {"wal": "member/wal/*.wal", "db": "member/snap/db"}
    if on.text("files") not in patterns:
        raise LabError(f"files-deleted: files={on.text('files')}: write {', '.join(patterns)}")
    (member,) = on.targets
    on.undo.push_async_callback(_replaced, on, member)
    for path in member.data_dir.glob(patterns[on.text("files")]):
        path.unlink()
    on.begins()


async def _corrupt(on: Injection, damage: Callable[[Path], None]) -> None:
    (member,) = on.targets
    whole = await _stop_and_copy(on, member)

    async def mended() -> None:
        await member.kill()
        await asyncio.to_thread(_put_back, whole, member.data_dir)
        await member.start()

    on.undo.push_async_callback(mended)
    await asyncio.to_thread(damage, member.data_dir)
    on.begins()
    await member.start()
    if not await _exits(member, within=_EXIT_S):
        raise LabError(f"{member.name} is still running with damaged files")


async def _exits(member: LabMember, *, within: float) -> bool:
    assert member.process is not None
    try:
        async with asyncio.timeout(within):
            await member.process.wait()
    except TimeoutError:
        return False
    return True


async def _stop_and_copy(on: Injection, member: LabMember) -> Path:
    """Stop the member and copy its data; return the copy, which heal deletes."""
    copy = member.data_dir.with_name(f"{member.name}.before")
    on.undo.push_async_callback(lambda: asyncio.to_thread(shutil.rmtree, copy, ignore_errors=True))
    await member.stop()
    await asyncio.to_thread(shutil.copytree, member.data_dir, copy)
    return copy


def _put_back(copy: Path, data_dir: Path) -> None:
    shutil.rmtree(data_dir, ignore_errors=True)
    shutil.copytree(copy, data_dir)


async def _index(on: Injection) -> int:
    status = await on.lab.call("maintenance/status")
    return int(status["raftIndex"])


async def _replaced(on: Injection, member: LabMember) -> None:
    await on.lab.replace_member(member.name)


def _flip_wal(data_dir: Path) -> None:
    """Flip bytes in the data of a record, so that its checksum is wrong.

    A damaged length is another fault: etcd 3.5 takes it for a torn write and truncates the file.
    """
    newest = max((data_dir / "member" / "wal").glob("*.wal"))
    content = newest.read_bytes()
    ends = list(_record_ends(content))
    end = ends[len(ends) // 2]
    with newest.open("r+b") as file:
        file.seek(end - _FLIPPED)
        file.write(bytes(byte ^ 0xFF for byte in content[end - _FLIPPED : end]))


def _record_ends(wal: bytes) -> Iterator[int]:
    """Yield where each record with data ends. The rest of the file is preallocated with zeros."""
    frame = 0
    while length := int.from_bytes(wal[frame : frame + _FRAME_HEADER - 1], "little"):
        end = frame + _FRAME_HEADER + length
        if length >= _RECORD_WITH_DATA:
            yield end
        frame = end + -end % _FRAME_HEADER


def _flip_db(data_dir: Path) -> None:
    with (data_dir / "member" / "snap" / "db").open("r+b") as file:
        file.write(os.urandom(2 * _PAGE))


KINDS = (wal_rot, db_rot, rollback, leftovers, files_deleted)
