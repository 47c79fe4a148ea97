"""Chooses the least busy follower as the member on which to count keys."""

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from statistics import median

from etcdscope.clients.etcd.answers import Status
from etcdscope.clients.etcd.client import EtcdClient
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.net.endpoint import is_endpoint
from etcdscope.model.reading import Failure

# A single fast response means little on a busy machine.
LATENCY_SAMPLES = 3
# Latencies are compared at this resolution, and ties are broken by endpoint.
LATENCY_RESOLUTION_SECONDS = 0.0005


@dataclass(frozen=True, slots=True)
class MemberLoad:
    """A member's median response time for Status."""

    endpoint: str
    status: Status
    seconds: float

    @property
    def role(self) -> str:
        if not self.status.leader:
            return "no leader, so its data may be stale"
        if self.status.is_learner:
            return "learner"
        return "leader" if self.status.leader == self.status.member_id else "follower"


async def all_endpoints(
    given: Sequence[str], client: Callable[[str], EtcdClient]
) -> tuple[str, ...]:
    """Return the given endpoints and the advertised ones. Errors: EtcdError."""
    first_error: EtcdError | None = None
    for endpoint in given:
        try:
            members = (await client(endpoint).membership()).list
        except EtcdError as error:
            if error.failure is Failure.PERMISSION_DENIED:
                return tuple(given)
            first_error = first_error or error
            continue
        urls = [
            url
            for member in members.members
            for url in [*filter(is_endpoint, member.client_urls)][:1]
        ]
        return tuple(dict.fromkeys([*given, *urls]))
    assert first_error is not None
    raise first_error


async def least_busy(
    given: Sequence[str], client: Callable[[str], EtcdClient], *, needs_voter: bool = False
) -> tuple[str, str]:
    """Return the endpoint to use, and the role of its member. Errors: EtcdError."""
    endpoints = await all_endpoints(given, client)
    results = await asyncio.gather(*(_measure_load(item, client) for item in endpoints))
    loads = [item for item in results if isinstance(item, MemberLoad)]
    if not loads:
        # Some releases show their status only to root, although other users may read keys.
        for endpoint, result in zip(endpoints, results, strict=True):
            if isinstance(result, EtcdError) and result.failure is Failure.PERMISSION_DENIED:
                return endpoint, "role unknown"
        raise next(item for item in results if isinstance(item, EtcdError))
    best = choose_member(loads, needs_voter=needs_voter)
    return best.endpoint, best.role


async def _measure_load(
    endpoint: str, client: Callable[[str], EtcdClient]
) -> MemberLoad | EtcdError:
    latencies = []
    try:
        for _ in range(LATENCY_SAMPLES):
            started = time.monotonic()
            status = await client(endpoint).status()
            latencies.append(time.monotonic() - started)
    except EtcdError as error:
        return error
    return MemberLoad(endpoint, status, median(latencies))


def choose_member(loads: Iterable[MemberLoad], *, needs_voter: bool = False) -> MemberLoad:
    """Return the fastest member, preferring voting followers, then learners, then the leader.

    A member without a leader comes last: it is fast because it is idle, and its data is stale.

    ``needs_voter``: for watches and linearizable reads, which a learner refuses.
    """

    def rank(load: MemberLoad) -> tuple[bool, bool, bool, int, str]:
        status = load.status
        is_leader = status.leader == status.member_id
        return (
            not status.leader or (needs_voter and status.is_learner),
            is_leader,
            status.is_learner,
            int(load.seconds / LATENCY_RESOLUTION_SECONDS),
            load.endpoint,
        )

    return min(loads, key=rank)
