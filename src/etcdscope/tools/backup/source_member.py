"""Chooses the member that sends the snapshot.

A lagging or isolated member also answers a snapshot request, with old data and no warning. Only a
linearizable read on that member proves that it has applied every committed write.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from etcdscope.clients.etcd.answers import Status
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.identity import MemberIdentity
from etcdscope.clients.net.endpoint import is_endpoint
from etcdscope.model.cluster import Member
from etcdscope.model.plan import CORRUPT
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.tools.backup.comparison import Survey, compare_members
from etcdscope.tools.backup.results import BackupError, ComparedMember, HashResult

_CONNECT_SECONDS: Final = 60.0
_PREFERENCE: Final[tuple[HashResult, ...]] = ("confirmed", "not-compared", "differs")


@dataclass(frozen=True, slots=True)
class SnapshotSource:
    """``revision``: the snapshot must reach it. ``doubt``: why the member may not be caught up.

    ``members``: how each voter compares with the others; empty if that was not tried.
    ``unusable``: why endpoints that the operator gave could not be used.
    ``stands_in``: it is a peer, chosen because the given members have wrong data.
    """

    endpoint: str
    status: Status
    revision: int
    doubt: str = ""
    members: tuple[ComparedMember, ...] = ()
    unusable: tuple[str, ...] = ()
    stands_in: bool = False

    @property
    def identity(self) -> MemberIdentity:
        return MemberIdentity(self.status.cluster_id, self.status.member_id)

    @property
    def hash_result(self) -> HashResult:
        own = (one.result for one in self.members if one.id == self.status.member_id)
        return next(own, "not-compared")


async def choose_member(
    given: Sequence[str], clients: Clients, *, allow_stale: bool = False, compare: bool = True
) -> SnapshotSource:
    """Return a caught-up voter whose hash a majority shares, if there is one.

    Among equals, a given one comes before its peers, and a follower before the leader.
    Under a CORRUPT alarm the hashes are compared even without ``compare``.
    Errors: BackupError, EtcdError.
    """
    statuses, errors = await _statuses(given, clients)
    if not statuses:
        raise next(iter(errors.values()))
    if len({status.cluster_id for status in statuses.values()}) > 1:
        raise BackupError("The endpoints belong to different clusters; give those of one cluster.")
    survey = Survey((), statuses, errors)
    compare |= any(CORRUPT in error for status in statuses.values() for error in status.errors)
    answers = {} if compare else await _probe_all(statuses, clients)
    if not any(isinstance(one, SnapshotSource) and not one.doubt for one in answers.values()):
        survey = await _with_peers(survey, clients)
        unasked = {url: one for url, one in survey.statuses.items() if url not in answers}
        answers |= await _probe_all(unasked, clients)
    failed = {url: one for url, one in answers.items() if isinstance(one, EtcdError)}
    sources = [one for one in answers.values() if isinstance(one, SnapshotSource)]
    if not sources:
        raise next(iter(failed.values()))
    caught_up = {one.status.member_id: one.revision for one in sources if not one.doubt}
    members = await compare_members(survey, caught_up, clients) if compare else ()
    unusable = tuple(error.detail for url, error in (errors | failed).items() if url in given)
    sources = [replace(one, members=members, unusable=unusable) for one in sources]
    best = _best(sources, given, allow_stale=allow_stale)
    outvoted = any(one.endpoint in given and one.hash_result == "differs" for one in sources)
    return replace(best, stands_in=outvoted and best.endpoint not in given)


def _best(
    sources: Sequence[SnapshotSource], given: Sequence[str], *, allow_stale: bool
) -> SnapshotSource:
    def rank(one: SnapshotSource) -> tuple[int, bool, bool]:
        leads = one.status.leader == one.status.member_id
        return _PREFERENCE.index(one.hash_result), one.endpoint not in given, leads

    if current := [one for one in sources if not one.doubt]:
        return min(current, key=rank)
    newest = max(
        sources,
        key=lambda one: (one.hash_result == "confirmed", not one.status.is_learner, one.revision),
    )
    if not allow_stale:
        raise BackupError(
            f"No member can confirm that it is caught up. {newest.doubt} If the quorum is lost,"
            " --allow-stale saves the member with the highest revision."
        )
    return newest


async def _with_peers(given: Survey, clients: Clients) -> Survey:
    """Ask the advertised addresses too. Another cluster may have taken one of them over."""
    cluster_id = next(iter(given.statuses.values())).cluster_id
    # A member that was wiped, or forced into a new cluster, lists only itself.
    voters = max(await asyncio.gather(*(_voters(clients, url) for url in given.statuses)), key=len)
    advertised = (url for voter in voters for url in filter(is_endpoint, voter.client_urls))
    asked = {*given.statuses, *given.errors}
    statuses, errors = await _statuses(
        dict.fromkeys(url for url in advertised if url not in asked), clients
    )
    peers = {url: status for url, status in statuses.items() if status.cluster_id == cluster_id}
    return Survey(voters, {**given.statuses, **peers}, {**given.errors, **errors})


async def _voters(clients: Clients, endpoint: str) -> tuple[Member, ...]:
    with suppress(EtcdError):
        return (await clients(endpoint).membership()).list.voters
    return ()


async def _statuses(
    urls: Iterable[str], clients: Clients
) -> tuple[dict[str, Status], dict[str, EtcdError]]:
    async def ask(url: str) -> tuple[str, Status | EtcdError]:
        try:
            return url, await clients(url).status()
        except EtcdError as error:
            return url, error

    answers = await asyncio.gather(*map(ask, urls))
    statuses = {url: one for url, one in answers if isinstance(one, Status)}
    return statuses, {url: one for url, one in answers if isinstance(one, EtcdError)}


async def _probe_all(
    statuses: Mapping[str, Status], clients: Clients
) -> dict[str, SnapshotSource | EtcdError]:
    probes = (_probe(url, status, clients) for url, status in statuses.items())
    return dict(zip(statuses, await asyncio.gather(*probes), strict=True))


async def _probe(endpoint: str, status: Status, clients: Clients) -> SnapshotSource | EtcdError:
    source = SnapshotSource(endpoint, status, status.revision)
    try:
        # Rule out a balancer that spreads single requests now, while others can be chosen.
        async with clients.caller(endpoint, _CONNECT_SECONDS) as caller:
            (await caller.connect_to(source.identity)).close()
    except EtcdError as error:
        return error
    try:
        header = await clients(endpoint).get(b"health")
    except EtcdError as error:
        if error.failure in (Failure.UNAUTHENTICATED, Failure.PERMISSION_DENIED):
            return error
        return replace(source, doubt=error.detail)
    return replace(source, revision=header.revision)
