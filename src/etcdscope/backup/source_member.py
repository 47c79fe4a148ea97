"""Chooses the member that sends the snapshot.

A lagging or isolated member also answers a snapshot request, with old data and no warning. Only a
linearizable read on that member proves that it has applied every committed write.
"""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from etcdscope.backup.results import BackupError
from etcdscope.etcd.answers import Status
from etcdscope.etcd.clients import Clients
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.reading import Failure
from etcdscope.sources.registry.least_busy import endpoints


@dataclass(frozen=True, slots=True)
class SnapshotSource:
    """``revision``: the snapshot must reach it. ``doubt``: why the member may not be caught up."""

    endpoint: str
    status: Status
    revision: int
    doubt: str = ""


async def choose_member(
    given: Sequence[str], clients: Clients, *, allow_stale: bool = False
) -> SnapshotSource:
    """Return a caught-up voter: a given one if possible, and a follower rather than the leader.

    Errors: BackupError, EtcdError.
    """
    answers = await _probe_all(given, clients)
    if not any(isinstance(one, SnapshotSource) and not one.doubt for one in answers):
        with suppress(EtcdError):
            others = [url for url in await endpoints(given, clients) if url not in given]
            answers += await _probe_all(others, clients)
    members = [one for one in answers if isinstance(one, SnapshotSource)]
    if not members:
        raise next(one for one in answers if isinstance(one, EtcdError))
    if len({one.status.cluster_id for one in members}) > 1:
        raise BackupError("The endpoints belong to different clusters; give those of one cluster.")
    if current := [one for one in members if not one.doubt]:
        return min(current, key=lambda one: one.status.leader == one.status.member_id)
    newest = max(members, key=lambda one: (not one.status.is_learner, one.revision))
    if not allow_stale:
        raise BackupError(
            f"No member can confirm that it is caught up. {newest.doubt} If the quorum is lost,"
            " --allow-stale saves the member with the highest revision."
        )
    return newest


async def _probe_all(urls: Iterable[str], clients: Clients) -> list[SnapshotSource | EtcdError]:
    return await asyncio.gather(*(_probe(url, clients) for url in urls))


async def _probe(endpoint: str, clients: Clients) -> SnapshotSource | EtcdError:
    try:
        status = await clients(endpoint).status()
    except EtcdError as error:
        return error
    try:
        header = await clients(endpoint).get(b"health")
    except EtcdError as error:
        if error.failure in (Failure.UNAUTHENTICATED, Failure.PERMISSION_DENIED):
            return error
        return SnapshotSource(endpoint, status, status.revision, error.detail)
    return SnapshotSource(endpoint, status, header.revision)
