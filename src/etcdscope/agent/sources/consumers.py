"""Sums the use of a resource by owner, and remembers since when each owner has used it."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from etcdscope.model.reading import Observation
from etcdscope.model.signal import NEIGHBOUR_USE, RESOURCE_USE
from etcdscope.model.text.regex import regex
from etcdscope.model.usage import MAX_CONSUMERS, Consumer, ResourceUse, Ties, UsageOwner

MAX_PIDS: Final = 16
# An owner whose use has doubled, or has paused for this long, has begun anew.
PAUSE_SECONDS: Final = 45.0
# Smaller users get no line in a chart, which keeps the number of stored series small.
CHARTED_SHARE: Final = 0.2
# The UID of a static pod is a hash of its manifest. That of any other pod has dashes.
_STATIC_POD: Final = regex(r"[/-]pod[0-9a-f]{32}(?![0-9a-f])")


class Usage(NamedTuple):
    """The use of one process or pod. ``age``: the seconds since it started, if that is known."""

    owner: UsageOwner
    amount: float
    growth: float = 0.0
    pid: int = 0
    age: float = float("inf")
    target: str = ""
    ties: Ties = None


class _Run(NamedTuple):
    began: float
    seen_at: float
    highest: float


class ConsumerRanking:
    """Ranks the users of one resource of one host."""

    def __init__(self) -> None:
        self._runs: dict[tuple[str, ...], _Run] = {}

    def largest(self, usages: Iterable[Usage], now: float, period: float) -> tuple[Consumer, ...]:
        """Return the largest owners. ``period``: the seconds over which the use was measured."""
        groups = defaultdict[tuple[str, ...], list[Usage]](list)
        for usage in sorted(usages, key=lambda one: -one.amount):
            owner = usage.owner
            groups[owner.kind, owner.namespace, owner.workload or owner.name].append(usage)
        ranked = sorted(groups, key=lambda key: -sum(one.amount for one in groups[key]))
        grown = max(ranked, key=lambda key: sum(one.growth for one in groups[key]), default=None)
        kept = [key for rank, key in enumerate(ranked) if rank < MAX_CONSUMERS or key == grown]
        self._runs = {k: run for k, run in self._runs.items() if now - run.seen_at < PAUSE_SECONDS}
        return tuple(self._consumer(key, groups[key], now, period) for key in kept)

    def _consumer(
        self, key: tuple[str, ...], parts: list[Usage], now: float, period: float
    ) -> Consumer:
        amount, growth = sum(one.amount for one in parts), sum(one.growth for one in parts)
        run = self._runs.get(key)
        if run is None or amount > 2 * run.highest:
            run = _Run(now - min(period, max(one.age for one in parts)), now, amount)
        self._runs[key] = _Run(run.began, now, max(run.highest, amount))
        pids = tuple(sorted(one.pid for one in parts[:MAX_PIDS] if one.pid))
        largest, seconds = parts[0], now - run.began
        return Consumer(
            largest.owner, amount, growth, seconds, len(parts), pids, largest.target, _ties(parts)
        )


def _ties(parts: list[Usage]) -> Ties:
    """A step against an owner hits all its parts, so one that is tied or unknown decides."""
    ties = tuple(sorted({tie for one in parts for tie in one.ties or ()}))
    return ties if ties or all(one.ties is not None for one in parts) else None


def total_of(owner: UsageOwner | None, usages: Iterable[Usage]) -> Consumer | None:
    """Return the use of one owner, if it has any."""
    parts = [one for one in usages if one.owner == owner]
    amount, growth = sum(one.amount for one in parts), sum(one.growth for one in parts)
    return Consumer(parts[0].owner, amount, growth) if parts else None


def is_of_static_pod(cgroup: str) -> bool:
    return _STATIC_POD.search(cgroup) is not None


def use_observations(resource: str, use: ResourceUse) -> Iterator[Observation]:
    """Yield the record for the diagnosis, and the large users' amounts for charts."""
    yield Observation(RESOURCE_USE, use, resource)
    for consumer in use.consumers:
        if consumer.amount >= CHARTED_SHARE * use.used:
            yield Observation(NEIGHBOUR_USE[resource], consumer.amount, consumer.owner.label)
