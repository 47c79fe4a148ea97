"""Draws lasting lag of the agent on top of a seed, and slow reads that the lag could hide.

The dice are separate, so that a seed has the same other faults with and without lag.
"""

import random

from tests.simulation.scenario import Scenario, parse_events

from etcdscope.model.records import replace

# Earlier seeds stay punctual, so that they keep covering what they were chosen for.
FIRST_SEED, SHARE_OF_SEEDS = 2000, 0.5
# Of each second. From 300 ms on, the agent also polls less often.
LAG_MILLISECONDS = (150, 400, 700)
SLOW_READS_SECONDS, TAIL_SECONDS = 60, 90


def with_lag(scenario: Scenario, seed: int) -> Scenario:
    """Return the scenario, for some seeds with an agent that is late until near the end."""
    dice = random.Random(f"{seed}/lag")
    if seed < FIRST_SEED or dice.random() >= SHARE_OF_SEEDS or "scraped" in scenario.settings:
        return scenario
    lag = dice.choice(LAG_MILLISECONDS)
    lines = [f"{dice.uniform(0, 20):.1f}s lag={lag}ms"]
    last = scenario.events[-1].at if scenario.events else 20.0
    keeps_members = all(event.verb not in ("added", "advertises") for event in scenario.events)
    # Only its peers and its writes tell a member's slow reads from an outage or a slow link.
    is_comparable = len(scenario.members) > 1 and scenario.amount("writes", "50/s") > 0
    if keeps_members and is_comparable and dice.random() < 0.4:
        member, reads = dice.choice(scenario.members), dice.choice((lag + 450, 5000))
        last = scenario.end + SLOW_READS_SECONDS
        lines += [f"{scenario.end:.1f}s {member} reads={reads}ms", f"{last:.1f}s {member} reads=0"]
    lines.append(f"{last + dice.uniform(5, 30):.1f}s lag=0")
    drawn = (event for line in lines for event in parse_events(line))
    events = tuple(sorted((*scenario.events, *drawn), key=lambda event: event.at))
    return replace(scenario, events=events, end=max(scenario.end, round(last + TAIL_SECONDS)))
