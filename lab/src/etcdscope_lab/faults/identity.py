"""Faults of a member's identity: removed but running, cloned, an untrusted certificate."""

import asyncio
import shutil
from datetime import timedelta
from secrets import token_hex

from etcdscope.model.records import replace
from etcdscope_lab.certificates import Authority
from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.member import LabMember, MemberFlags
from etcdscope_lab.spec import LabError

# Like a service manager, which does not know the member list.
_RETRY_S = 1.0
_ATTEMPTS = 15
# Start times must differ by more than clocks may, to distinguish the copy from the original.
_START_GAP_S = 3.0


@fault("removed-running", target="follower")
async def removed_running(on: Injection) -> None:
    """Remove a member from the member list but keep starting it; heal adds a new member."""
    (member,) = on.targets
    await _remove(on, member)
    on.undo.push_async_callback(_replace, on, member)
    on.begins()
    on.background(_supervise(member))


@fault("peer-name", target="follower", host="nowhere.invalid")
async def peer_name(on: Injection) -> None:
    """Change a member's peer URL to a name that does not resolve; open streams stay open."""
    (member,) = on.targets
    ident = str(int(member.member_id, 16))

    async def set_peer_url(url: str) -> None:
        await on.lab.call("cluster/member/update", ID=ident, peerURLs=[url])

    on.undo.push_async_callback(set_peer_url, member.peer_url)
    on.begins()
    await set_peer_url(member.peer_url.replace(member.address, on.text("host")))


@fault("other-authority", target="follower")
async def other_authority(on: Injection) -> None:
    """Restart each target with a certificate of an untrusted authority; needs a lab with TLS."""
    if on.lab.certificates is None:
        raise LabError("other-authority: this lab has no TLS: start it with --tls")
    stranger = Authority(on.lab.directory / f"stranger-{token_hex(4)}", "another authority")
    for member in on.targets:
        flags = member.flags
        wrong = stranger.issue(member.name, (member.address, "127.0.0.1"), timedelta(days=365))
        assert flags.certificates is not None
        on.undo.push_async_callback(_restart_with, member, flags)
        on.begins()
        own = replace(wrong, ca=flags.certificates.ca)
        await _restart_with(member, replace(flags, certificates=own))


@fault("short-certificate", target="follower", hours=20.0)
async def short_certificate(on: Injection) -> None:
    """Replace each target's certificate by one that expires soon; needs a lab with TLS.

    etcd reads the files at each handshake, so it needs no restart.
    """
    if on.lab.certificates is None:
        raise LabError("short-certificate: this lab has no TLS: start it with --tls")
    for member in on.targets:
        on.undo.callback(on.lab.renew_certificate, member.name)
        on.lab.renew_certificate(member.name, timedelta(hours=on.number("hours")))


@fault("clone", target="follower", needs="namespaces")
async def clone(on: Injection) -> None:
    """Start a second member with a copy of the target's data, at another address."""
    (member,) = on.targets
    await member.stop()
    copy = await on.lab.copy_member(member)
    on.undo.push_async_callback(_remove_copy, on, copy)
    await member.start()
    await on.lab.ready()
    await asyncio.sleep(_START_GAP_S)
    on.begins()
    await copy.start()


async def _restart_with(member: LabMember, flags: MemberFlags) -> None:
    await member.stop()
    member.flags = flags
    await member.start()


async def _remove_copy(on: Injection, copy: LabMember) -> None:
    """Delete the copy, and restart the member so that it publishes its own address."""
    await copy.kill()
    await asyncio.to_thread(shutil.rmtree, copy.directory, ignore_errors=True)
    for member in on.targets:
        await on.lab.restart_member(member.name)


async def _remove(on: Injection, member: LabMember) -> None:
    """Remove a member; etcd refuses that for seconds after its start and after each change."""
    for attempt in range(_ATTEMPTS):
        try:
            await on.lab.call("cluster/member/remove", ID=str(int(member.member_id, 16)))
        except LabError as error:
            if "unhealthy cluster" not in str(error) or attempt == _ATTEMPTS - 1:
                raise
            await asyncio.sleep(_RETRY_S)
        else:
            return


async def _supervise(member: LabMember) -> None:
    while True:
        await asyncio.sleep(_RETRY_S)
        await member.start()


async def _replace(on: Injection, member: LabMember) -> None:
    await member.kill()
    await asyncio.to_thread(shutil.rmtree, member.data_dir, ignore_errors=True)
    on.lab.members.remove(member)
    await on.lab.add_member()


KINDS = (removed_running, peer_name, other_authority, short_certificate, clone)
