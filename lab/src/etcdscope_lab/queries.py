"""Finds the leader, waits until members are healthy, and resolves roles to members."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from typing import Any, Final

from etcdscope_lab.gateway import GatewayClient, encoded, hexadecimal
from etcdscope_lab.member import LabMember
from etcdscope_lab.spec import LabError

# A frozen member never responds; one without CPU is slow.
STATUS_S: Final = 1.0
REQUEST_S: Final = 30.0
LEADER_S: Final = 20.0
PAUSE_S: Final = 0.05


async def ask(
    gateway: GatewayClient,
    member: LabMember,
    method: str,
    **fields: Any,  # noqa: ANN401
) -> dict[str, Any]:
    """Send a request to one member; time out after 30 s, as defragmentation takes long."""
    try:
        async with asyncio.timeout(REQUEST_S):
            return await gateway.call(member.gateway_url, method, **fields)
    except TimeoutError:
        raise LabError(
            f"{member.name} did not respond to {method} within {REQUEST_S:.0f} s"
        ) from None


async def status(gateway: GatewayClient, member: LabMember) -> dict[str, Any] | None:
    """Return Maintenance.Status; None without a response within a second."""
    try:
        async with asyncio.timeout(STATUS_S):
            return await gateway.call(member.gateway_url, "maintenance/status")
    except (LabError, TimeoutError):
        return None


async def statuses(
    gateway: GatewayClient, members: Sequence[LabMember]
) -> dict[str, dict[str, Any] | None]:
    """Return Maintenance.Status by member name; None for stopped members too."""

    async def one(member: LabMember) -> dict[str, Any] | None:
        return await status(gateway, member) if member.running else None

    answers = await asyncio.gather(*(one(member) for member in members))
    return {member.name: answer for member, answer in zip(members, answers, strict=True)}


async def leader(gateway: GatewayClient, members: Sequence[LabMember]) -> LabMember:
    """Return the member that more than half of the running ones follow; wait up to 20 s for it."""
    try:
        async with asyncio.timeout(LEADER_S):
            while (found := await _leader(gateway, members)) is None:  # noqa: ASYNC110
                await asyncio.sleep(PAUSE_S)
            return found
    except TimeoutError:
        raise LabError(f"no leader for {LEADER_S:.0f} s: is a quorum of members healthy?") from None


async def _leader(gateway: GatewayClient, members: Sequence[LabMember]) -> LabMember | None:
    answers = [answer for answer in (await statuses(gateway, members)).values() if answer]
    claims = Counter(hexadecimal(answer.get("leader", 0)) for answer in answers)
    running = sum(member.running for member in members)
    for member in members:
        if member.running and claims[member.member_id] > running / 2:
            return member
    return None


async def ready(gateway: GatewayClient, members: Sequence[LabMember], timeout_s: float) -> None:
    """Wait until every running member has a leader and has caught up, and a quorum read succeeds.

    After packet loss this takes up to ten seconds: TCP waits that long between retransmissions.
    """
    try:
        async with asyncio.timeout(timeout_s):
            indexes = await asyncio.gather(*(_index(gateway, member, 0) for member in members))
            goal = max(indexes)
            await asyncio.gather(*(_index(gateway, member, goal) for member in members))
            await _reads(gateway, [member for member in members if member.running])
    except TimeoutError:
        raise LabError(f"the cluster was not healthy within {timeout_s:.0f} s") from None


async def _index(gateway: GatewayClient, member: LabMember, goal: int) -> int:
    """Wait until the member has a leader and has applied the goal; return its applied index."""
    while member.process is not None:
        answer = await status(gateway, member) if member.running else None
        if answer and int(answer.get("leader", 0)):
            applied = int(answer.get("raftAppliedIndex", 0))
            if applied >= goal:
                return applied
        if not member.running:
            if (member.process.returncode or 0) > 0:  # negative: killed by a signal of the lab
                raise LabError(f"etcd {member.name} exited: {member.exit_reason()}")
            return 0
        await asyncio.sleep(PAUSE_S)
    return 0


async def _reads(gateway: GatewayClient, members: Sequence[LabMember]) -> None:
    voter = next((member for member in members if not member.learner), None)
    while voter:
        try:
            async with asyncio.timeout(STATUS_S):
                await gateway.call(voter.gateway_url, "kv/range", key=encoded(b"/lab/ready"))
        except (LabError, TimeoutError):
            await asyncio.sleep(PAUSE_S)
        else:
            return


async def ids(gateway: GatewayClient, members: Sequence[LabMember]) -> dict[str, str]:
    """Return the member id by member name, from the member list."""
    running = next(member for member in members if member.running)
    listed = (await ask(gateway, running, "cluster/member/list"))["members"]
    by_url = {url: hexadecimal(row["ID"]) for row in listed for url in row["peerURLs"]}
    return {member.name: by_url[member.peer_url] for member in members}


async def targets(
    gateway: GatewayClient, members: Sequence[LabMember], asked: str
) -> list[LabMember]:
    """Return the members for comma-separated names and roles.

    Roles: `leader`; `follower` (the first voter that is not leader), `followers` (all of them);
    `majority` (the smallest one with the leader); `all`; "" (none: the whole cluster).
    """
    found: list[LabMember] = []
    for word in filter(None, (part.strip() for part in asked.split(","))):
        for member in await _resolve(gateway, members, word):
            if member not in found:
                found.append(member)
    return found


async def _resolve(
    gateway: GatewayClient, members: Sequence[LabMember], word: str
) -> list[LabMember]:
    for member in members:
        if member.name == word:
            return [member]
    ours = [member for member in members if member.program]
    if word == "all":
        return ours
    if word not in {"leader", "follower", "followers", "majority"}:
        names = ", ".join(member.name for member in members)
        raise LabError(f"no member {word!r}: write {names}, leader, follower(s), majority or all")
    first = await leader(gateway, members)
    followers = [member for member in ours if member is not first and not member.learner]
    voters = 1 + len(followers)
    return {
        "leader": [first],
        "follower": followers[:1],
        "followers": followers,
        "majority": [first, *followers][: voters // 2 + 1],
    }[word]
