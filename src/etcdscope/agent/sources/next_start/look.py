"""One look at the next start of all members, so that their certificates are of the same moment."""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial

from msgspec import Struct

from etcdscope.agent.sources.next_start.client_trust import client_problems
from etcdscope.agent.sources.next_start.dry_run import DryRun, dry_run
from etcdscope.agent.sources.next_start.files import FileStamp
from etcdscope.agent.sources.next_start.peer_trust import PeerTrust
from etcdscope.agent.sources.next_start.ports import MemberPorts, OwnTls, member_ports, own_tls
from etcdscope.agent.sources.next_start.target import StartTarget
from etcdscope.clients.etcd.settings import Security
from etcdscope.core.detect.facts.restart import files_of
from etcdscope.model.restart import RestartOutlook
from etcdscope.model.text.formatting import join_with_and
from etcdscope.runtime.threads import in_thread


class StartLook(Struct, frozen=True):
    """``outlooks``: by member id. ``stamps``: the files on which they depend."""

    outlooks: Mapping[str, RestartOutlook]
    stamps: Mapping[str, FileStamp]


async def look_at(targets: Sequence[StartTarget], security: Security, now: float) -> StartLook:
    own, runs = await in_thread(partial(_read_files, targets, security))
    members = await asyncio.gather(
        *(
            member_ports(target, run, [other for other in targets if other is not target], own)
            for target, run in zip(targets, runs, strict=True)
        )
    )
    trust = PeerTrust(members, own, now)
    return StartLook(
        {member.id: _outlook(member, trust) for member in members},
        {path: stamp for run in runs for path, stamp in run.stamps.items()},
    )


def _read_files(targets: Sequence[StartTarget], security: Security) -> tuple[OwnTls, list[DryRun]]:
    urls = (url for one in targets for url in (one.endpoint, *one.member.peer_urls))
    own = own_tls(security) if any(url.startswith("https:") for url in urls) else OwnTls()
    return own, [dry_run(target) if target.pid else DryRun() for target in targets]


def _outlook(member: MemberPorts, trust: PeerTrust) -> RestartOutlook:
    problems = (
        *(fault.problem(member.id, member.label) for fault in member.run.faults),
        *trust.problems(member),
        *client_problems(member, trust.own, trust.now),
    )
    unseen = [*member.run.unseen]
    if not member.target.pid:
        unseen.append(files_of(member.label))
    silent = [
        one.label
        for one in trust.members
        if one is not member and not (one.peer.chain or one.peer.alert)
        if any(url.startswith("https:") for url in one.target.member.peer_urls)
    ]
    if silent:
        unseen.append(f"whether {join_with_and(silent)} would accept {member.label}")
    return RestartOutlook(tuple(dict.fromkeys(problems)), tuple(member.run.read), tuple(unseen))
