"""Chooses few seeds that cover what seeds can draw: `python -m tests.simulation.coverage`."""

import sys
from collections import Counter
from collections.abc import Iterable, Iterator

from tests.simulation.pages import is_planned
from tests.simulation.rules import faults_that_must_page
from tests.simulation.run import Run
from tests.simulation.scenario import Scenario
from tests.simulation.seeds import QUOTA_0, scenario_of
from tests.simulation.truth import Kind, Lack, Truth
from tests.simulation.verbs import happen
from tests.simulation.world import World

CANDIDATES = range(1000)
SHORT_SECONDS, LASTING_SECONDS = 5.0, 45.0
# The faults that must be covered through a Prometheus too, and without a source.
SCRAPED = (Kind.CRASHED, Kind.NO_QUORUM, Kind.SLOW_DISK)
WITHOUT = {
    Lack.STATUS: (Kind.NOSPACE, Kind.NEARLY_FULL),
    Lack.PROBE_KEY: (Kind.NO_QUORUM,),
    Lack.METRICS: (Kind.NEARLY_FULL,),
    Lack.RAFT_STATUS: (Kind.FROZEN,),
    Lack.ADDRESSES: (Kind.CRASHED,),
}


def features(seed: int) -> set[str]:
    """Return what a seed puts to the test. This does not run the agent."""
    scenario = scenario_of(seed)
    run = Run(scenario, _truth_of(scenario), (), (), (), (), ())
    found = {f"{len(scenario.members)} members", *scenario.settings, *scenario.flags}
    found |= {f"{name}={scenario.settings.get(name)}" for name in ("writes", "failing")}
    for event in scenario.events:
        subject = "agent" if event.who == "agent" else "cluster"
        found.add(" ".join((subject, event.verb, *event.words, *event.settings)))
    return found | {*_fault_features(run)}


def _fault_features(run: Run) -> Iterator[str]:
    truth, lasting = run.truth, {fault.kind for fault, _ in faults_that_must_page(run)}
    if "scraped" in run.scenario.settings:
        yield from (f"{kind} under Prometheus" for kind in lasting if kind in SCRAPED)
        return
    if truth.lacks:
        yield from _lack_features(truth)
        return
    yield from (f"lasting {kind}" for kind in lasting)
    lacks_quota = any(str(event).endswith(QUOTA_0) for event in run.scenario.events)
    if Kind.NEARLY_FULL in lasting and lacks_quota:
        yield "nearly-full without a quota in Status"
    if truth.faults and all(is_planned(fault, truth) for fault in truth.faults):
        yield "only planned work"
    episodes = Counter((fault.kind, fault.members) for fault in truth.faults)
    for fault in truth.of(Kind.CRASHED, Kind.STOPPED, Kind.FROZEN, Kind.HUNG_DISK, Kind.CUT_LINK):
        if (count := episodes[fault.kind, fault.members]) > 2:
            yield f"recurring {fault.kind}"
        elif count == 1 and fault.end - fault.start <= SHORT_SECONDS:
            yield f"short {fault.kind}"


def _lack_features(truth: Truth) -> Iterator[str]:
    for lack in truth.lacks:
        for fault in truth.of(*WITHOUT.get(lack.kind, ())):
            if fault.end - max(fault.start, lack.start) > LASTING_SECONDS:
                yield f"{fault.kind} with {lack.kind}"
                yield "a source is lost" if lack.start > fault.start else "a source is absent"


def _truth_of(scenario: Scenario) -> Truth:
    world = World(scenario)
    for event in scenario.events:
        if event.who == "agent":
            world.truth.agent_pauses(event.at, event.amount("for", event.settings.get("down", "0")))
        else:
            world.cluster.advance(event.at)
            happen(world.cluster, event, world.kubernetes)
            world.truth.observe()
    world.cluster.advance(scenario.end)
    return world.truth


def covered_by(seeds: Iterable[int]) -> set[str]:
    return set().union(*map(features, seeds))


def choose(seeds: Iterable[int]) -> list[int]:
    """Repeatedly take the seed that adds the most for its cost. Rare features count more."""
    left = {seed: features(seed) for seed in seeds}
    frequency = Counter(feature for found in left.values() for feature in found)
    cost = {seed: (one := scenario_of(seed)).end * (len(one.members) + 3) for seed in left}

    def worth(seed: int) -> float:
        return sum(frequency[feature] ** -0.5 for feature in sorted(left[seed])) / cost[seed]

    chosen = []
    while new := left[best := max(left, key=worth)]:
        chosen.append(best)
        left = {seed: found - new for seed, found in left.items()}
    return sorted(chosen)


if __name__ == "__main__":
    sys.stdout.write(f"SEEDS = {tuple(choose(CANDIDATES))}\n")
