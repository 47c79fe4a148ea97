"""Which trials are wanted, in which order, and about how long they take."""

from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatch
from typing import Final

from bench.faults.facts import Trial
from bench.faults.rows import Row
from bench.faults.table import FAULTS
from bench.faults.trial import Company, Schedule, take_fault, take_soak, take_work
from bench.faults.variation import Draw, draw
from bench.faults.works import WORKS, Work
from etcdscope.model.records import replace
from etcdscope_lab.cluster import Lab

HEALTHY: Final = "healthy"
# Every third of the specs with three members; the load there swings.
SOAKED: Final = "three"
# What healing, recovering and starting processes take.
AROUND_S: Final = 12.0
# Until an ordinary fault is named, where its window need not be waited for.
NAMED_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class Job:
    """One trial to come. ``alone``: it wants a lab of its own, for it leaves another behind."""

    id: str
    kind: str
    number: int
    spec: str
    seconds: float
    take: Callable[[Lab], Awaitable[Trial]] = field(repr=False)
    alone: bool = False


@dataclass(frozen=True, slots=True)
class Wanted:
    """What was asked for: patterns of ids, or a kind: faults, works, healthy."""

    only: tuple[str, ...] = ()
    skip: tuple[str, ...] = ()
    repeats: int = 1
    soak_minutes: float = 10.0
    seed: int = 0
    variants: tuple[str, ...] = ()  # of every cluster, besides those that the seed draws

    def drawn(self, name: str, number: int, spec: str) -> Draw:
        """Return what the seed draws for a trial, with the variants that were asked for."""
        one = draw(self.seed, name, number, spec)
        names = dict.fromkeys((*one.cluster.split("+"), *self.variants))
        return replace(one, cluster="+".join(names))

    def has(self, id: str, kind: str) -> bool:  # noqa: A002
        def among(patterns: Sequence[str]) -> bool:
            return any(fnmatch(id, one) or one == kind for one in patterns)

        return (not self.only or among(self.only)) and not among(self.skip)


def known(pattern: str) -> bool:
    """Return whether there is anything of that id, pattern or kind."""
    ids = [row.id for row in FAULTS] + [work.id for work in WORKS] + [HEALTHY]
    return pattern in {"faults", "works"} or any(fnmatch(one, pattern) for one in ids)


def jobs(wanted: Wanted, done: Counter[str], company: Company, pace: Schedule) -> list[Job]:
    """Return what is still to do; the first trial of everything comes before the second of any."""
    found = []
    for number in range(1, wanted.repeats + 1):
        faults = [
            _fault(row, number, company, pace, wanted)
            for row in FAULTS
            if wanted.has(row.id, "faults") and done[row.id] < number
        ]
        order = list(dict.fromkeys(job.spec for job in faults))
        found += sorted(faults, key=lambda job: order.index(job.spec))  # one lab a cluster
        found += [
            _work(work, number, company, pace, wanted)
            for work in WORKS
            if wanted.has(work.id, "works") and done[work.id] < number
        ]
    if wanted.has(HEALTHY, HEALTHY) and wanted.soak_minutes and not done[HEALTHY]:
        found.append(_soak(wanted.soak_minutes * 60, company, pace, wanted))
    return found


def _fault(row: Row, number: int, company: Company, pace: Schedule, wanted: Wanted) -> Job:
    drawn, seed = wanted.drawn(row.id, number, row.spec), wanted.seed
    row = replace(row, spec=drawn.cluster)
    window = pace.lasts(row)
    lasts = window if pace.whole or row.whole else min(window, NAMED_S) + pace.recovery
    return Job(
        row.id,
        "fault",
        number,
        drawn.cluster,
        pace.warm + lasts + AROUND_S,
        lambda lab: _seeded(take_fault(row, number, lab, company, pace, drawn), seed),
        alone=row.after is not None,
    )


def _work(work: Work, number: int, company: Company, pace: Schedule, wanted: Wanted) -> Job:
    drawn, seed = wanted.drawn(work.id, number, work.spec), wanted.seed
    work = replace(work, spec=drawn.cluster)
    return Job(
        work.id,
        "work",
        number,
        drawn.cluster,
        pace.warm + work.seconds + pace.recovery + AROUND_S,
        lambda lab: _seeded(take_work(work, number, lab, company, pace, drawn), seed),
        alone=True,
    )


def _soak(seconds: float, company: Company, pace: Schedule, wanted: Wanted) -> Job:
    drawn, seed = wanted.drawn(HEALTHY, 1, SOAKED), wanted.seed
    return Job(
        HEALTHY,
        HEALTHY,
        1,
        drawn.cluster,
        pace.warm + seconds + AROUND_S,
        lambda lab: _seeded(take_soak(1, drawn, seconds, lab, company, pace), seed),
        alone=True,
    )


async def _seeded(trial: Awaitable[Trial], seed: int) -> Trial:
    return replace(await trial, seed=seed)
