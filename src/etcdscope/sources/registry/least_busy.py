"""Chooses the member for a count: the least busy follower."""

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from statistics import median

from etcdscope.etcd.answers import Status
from etcdscope.etcd.client import EtcdClient
from etcdscope.etcd.errors import EtcdError
from etcdscope.net.endpoint import is_endpoint

# One fast answer means little on a busy machine.
TIMES = 3
# Smaller differences in response time do not matter; then the first by name is chosen.
SAME = 0.0005


@dataclass(frozen=True, slots=True)
class MemberLoad:
    """A member's median response time for Status."""

    endpoint: str
    status: Status
    seconds: float


async def endpoints(given: Sequence[str], client: Callable[[str], EtcdClient]) -> tuple[str, ...]:
    """Return the given endpoints and the advertised ones. Errors: EtcdError."""
    failed: EtcdError | None = None
    for endpoint in given:
        try:
            members = (await client(endpoint).membership()).list
        except EtcdError as error:
            failed = failed or error
            continue
        urls = [
            url
            for member in members.members
            for url in [*filter(is_endpoint, member.client_urls)][:1]
        ]
        return tuple(dict.fromkeys([*given, *urls]))
    assert failed is not None
    raise failed


async def least_busy(given: Sequence[str], client: Callable[[str], EtcdClient]) -> tuple[str, str]:
    """Return the endpoint to use, and "follower" or "leader". Errors: EtcdError."""
    found = await asyncio.gather(*(_look(one, client) for one in await endpoints(given, client)))
    seen = [one for one in found if isinstance(one, MemberLoad)]
    if not seen:
        raise next(one for one in found if isinstance(one, EtcdError))
    best = chosen(seen)
    leads = best.status.leader == best.status.member_id
    return best.endpoint, "leader" if leads else "follower"


async def _look(endpoint: str, client: Callable[[str], EtcdClient]) -> MemberLoad | EtcdError:
    took = []
    try:
        for _ in range(TIMES):
            began = time.monotonic()
            status = await client(endpoint).status()
            took.append(time.monotonic() - began)
    except EtcdError as error:
        return error
    return MemberLoad(endpoint, status, median(took))


def chosen(seen: Iterable[MemberLoad]) -> MemberLoad:
    """Return the voting follower that answers fastest; the leader only if it is alone."""

    def rank(one: MemberLoad) -> tuple[bool, bool, int, str]:
        status = one.status
        leads = status.leader == status.member_id
        return leads, status.is_learner, int(one.seconds / SAME), one.endpoint

    return min(seen, key=rank)
