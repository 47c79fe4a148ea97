"""Compares the answers to "Was it etcd?" with what the clients of a simulation really got.

`python -m tests.simulation.periods 0-99` asks about every minute of these seeds.
"""

import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC
from math import inf

from tests.simulation.run import _running
from tests.simulation.scenario import Scenario
from tests.simulation.seeds import scenario_of
from tests.simulation.service import ETCD
from tests.simulation.truth import OF_NODES, Kind, Truth
from tests.virtual_time import T0

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.views.chart_data import names_of
from etcdscope.agent.views.period_lines import read_lines
from etcdscope.core.diagnose.period.answer import period_answer
from etcdscope.core.diagnose.period.facts import Stored
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.public.period import PeriodAnswer

Period = tuple[float, float]
# What the answer itself says that it may miss, without a Prometheus.
MISSED_SECONDS = 3.0
# Counters are scraped every 15 s, into slots of 5 s, and a request hangs for up to 7 s.
LATE_SECONDS = 27.0
_NO_FAULTS_OF_ETCD = (*OF_NODES, Kind.AGENT_PAUSED, Kind.NEARLY_FULL)


@dataclass(frozen=True)
class Asked:
    """``answers``: by period, in seconds of the scenario."""

    scenario: Scenario
    truth: Truth
    members: Sequence[str]
    answers: dict[Period, PeriodAnswer]


def ask(scenario: Scenario, *periods: Period) -> Asked:
    """Run a scenario, and ask its history. By default, ask about a minute every 20 s."""
    periods = periods or tuple((at, at + 60.0) for at in range(0, int(scenario.end) - 75, 20))

    async def answers(data_dir, names):
        async with Archive.open(data_dir) as archive:
            keys, found = await archive.clusters(), {}
            record = ServiceRecord.joined([await archive.record(key, 0.0, inf) for key in keys])
            for begin, end in periods:
                span = T0 + begin, T0 + end
                lines = await read_lines(archive, keys, names, span)
                found[begin, end] = period_answer(
                    "", span, Stored(record, lines), now=inf, zone=UTC
                )
            return found

    with _running(scenario) as (runner, world, agent):
        names = names_of(agent.state)
        data_dir, truth = agent.data_dir, world.truth
        return Asked(scenario, truth, [*names.values()], runner.run(answers(data_dir, names)))


def mistakes(asked: Asked) -> Iterator[str]:
    interval = asked.scenario.amount("scraped")
    late = LATE_SECONDS + 2 * max(interval, asked.scenario.amount("scrape-interval"))
    for (begin, end), answer in asked.answers.items():
        where = f"{begin:.0f}s to {end:.0f}s"
        stops = [
            min(until, end) - max(since, begin)
            for name in (ETCD, *asked.members)
            for since, until in asked.truth.service.during(name, begin, end)
        ]
        longest = max(stops, default=0.0)
        if answer.answer == "undisturbed" and longest > MISSED_SECONDS + 2 * interval:
            yield f"{where} is called undisturbed, but writes stopped for {longest:.1f} s"
        faults = [
            one
            for one in asked.truth.faults
            if one.kind not in _NO_FAULTS_OF_ETCD and one.overlaps(begin - late, end + late)
        ]
        if answer.answer == "disturbed" and not (faults or stops):
            yield f"{where} is called disturbed, but etcd had no fault"
        blind = asked.truth.of(Kind.AGENT_PAUSED, Kind.UNOBSERVED)
        unseen = max((min(one.end, end) - max(one.start, begin) for one in blind), default=0.0)
        if answer.answer == "undisturbed" and unseen > 6.0 and not interval:
            yield f"{where} is called undisturbed, but {unseen:.0f} s were not observed"


def main(first: int, last: int) -> int:
    counts = Counter[str]()
    for seed in range(first, last + 1):
        asked = ask(scenario_of(seed))
        counts.update(one.answer for one in asked.answers.values())
        for mistake in mistakes(asked):
            counts["mistakes"] += 1
            sys.stdout.write(f"seed {seed}: {mistake}\n")
    sys.stdout.write(f"{dict(counts)}\n")
    return min(counts["mistakes"], 1)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1].split("-"))))
