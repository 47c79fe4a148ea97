"""Draws Kubernetes on top of a seed's etcd: faults of API servers, nodes and kubelets.

The dice are separate, so that a seed has the same faults of etcd with and without Kubernetes.
"""

import random

from tests.simulation.scenario import Scenario, parse_events

from etcdscope.model.records import replace

# Such a run is long, so the seeds that cover etcd in CI stay without Kubernetes.
FIRST_SEED, SHARE_OF_SEEDS = 1000, 0.2
# The API servers' counters are judged over a minute, so their incidents close later than etcd's.
TAIL_SECONDS = 130
# The beginning, the end, and the least seconds between them. A kubelet of kubeadm uses only the API
# server of its node, and falls silent with it.
ACTIVITIES = (
    ("{cp} apiserver-stopped  {cp} silent", "{cp} apiserver-started  {cp} heard", 10),
    ("{cp} apiserver-stopped  {cp} silent", "{cp} apiserver-started  {cp} heard", 160),
    ("{cp} apiserver-cut  {cp} silent", "{cp} apiserver-connected  {cp} heard", 110),
    ("{cp} undecryptable=1/s", "{cp} undecryptable=0", 70),
    ("{cp} silent", "{cp} heard", 130),
    ("worker-3 silent", "worker-3 heard", 60),
)
# The nodes would have to change with the members.
_WITHOUT_KUBERNETES = {"added", "never-started", "advertises"}


def with_kubernetes(scenario: Scenario, seed: int) -> Scenario:
    """Return the scenario, for some seeds under Kubernetes. A lost host is then a lost node."""
    dice = random.Random(f"{seed}/kubernetes")
    fits = _WITHOUT_KUBERNETES.isdisjoint(event.verb for event in scenario.events)
    if (
        seed < FIRST_SEED
        or dice.random() >= SHARE_OF_SEEDS
        or "scraped" in scenario.settings
        or not fits
    ):
        return scenario
    begin, end, seconds = dice.choice(ACTIVITIES)
    node = f"cp-{dice.randint(1, len(scenario.members))}"
    start = dice.uniform(20, scenario.end)
    lines = f"{start:.1f}s {begin}", f"{start + seconds + dice.uniform(0, 20):.1f}s {end}"
    drawn = (event for line in lines for event in parse_events(line.format(cp=node)))
    events = tuple(sorted((*scenario.events, *drawn), key=lambda event: event.at))
    until = max(scenario.end, round(events[-1].at + TAIL_SECONDS))
    return replace(scenario, flags=scenario.flags | {"kubernetes"}, events=events, end=until)
