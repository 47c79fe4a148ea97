"""What members of each series count, as measured on real ones, and which series a seed has.

`tests/series/test_simulated.py` compares these numbers with the recordings of each series. The
dice are separate, so that a seed has the same faults on any series.
"""

import random

from tests.simulation.scenario import Scenario, parse_events

from etcdscope.model.records import replace

RELEASES = ("3.5.30", "3.6.18", "3.7.5")
# The bytes of a keepalive on each of the two streams from a sender, by the series of the receiver
# and of the sender. Any other is counted like one from the receiver's own series.
KEEPALIVE_BYTES = {
    ("3.4", "3.4"): (30, 30),
    ("3.5", "3.5"): (30, 30),
    ("3.6", "3.6"): (20, 20),
    ("3.6", "3.5"): (32, 20),
    ("3.7", "3.7"): (2, 2),
    ("3.7", "3.6"): (20, 2),
}
# The size of a Raft message without entries, as a share of that on 3.5.
MESSAGE_SHARE = {"3.4": 1.0, "3.5": 1.0, "3.6": 0.8, "3.7": 0.56}
SHARE_OF_MIXED_CLUSTERS = 0.3


def keepalive_bytes(receiver: str, sender: str) -> tuple[int, int]:
    """Take two versions. A series that nobody has measured has a size that nobody expects."""
    own = KEEPALIVE_BYTES.get((receiver[:3], receiver[:3]), (1, 1))
    return KEEPALIVE_BYTES.get((receiver[:3], sender[:3]), own)


def message_share(*versions: str) -> float:
    """A message that one member sends and another counts has the larger of their sizes."""
    return max(MESSAGE_SHARE.get(one[:3], 0.2) for one in versions)


def with_series(scenario: Scenario, seed: int) -> Scenario:
    """Give each member a release. In a mixed cluster, a graceful restart upgrades a member."""
    if any(event.verb == "runs" for event in scenario.events):
        return scenario
    dice = random.Random(f"{seed}/series")
    if dice.random() < SHARE_OF_MIXED_CLUSTERS:
        older = dice.randrange(len(RELEASES) - 1)
        releases = RELEASES[older : older + 2]
    else:
        releases = (dice.choice(RELEASES),)
    running = {member: dice.choice(releases) for member in scenario.members}
    events = [e for member, one in running.items() for e in parse_events(f"0s {member} runs {one}")]
    stopped = set()
    for event in scenario.events:
        if event.verb == "stopped" and event.who in running:
            stopped.add(event.who)
        elif event.verb == "started" and event.who in stopped and len(releases) > 1:
            events += parse_events(f"{event.at}s {event.who} runs {releases[-1]}")
        events.append(event)
    return replace(scenario, events=tuple(events))
