"""Draws several bad links at once, beside a fault of a member."""

import random
from itertools import combinations

from tests.simulation.scenario import Scenario, parse

FIRST_SEED = 10_000
# A fault of a member, and its end.
BESIDE = (("killed", "started"), ("frozen", "continued"), ("isolated", "rejoined"), ())
LASTING_SECONDS, TAIL_SECONDS = 60, 70


def scenario_of(seed: int) -> Scenario:
    dice = random.Random(f"{seed}/links")
    members = ["m1", "m2", "m3", "m4", "m5"]
    head = f"cluster {' '.join(members)} seed={seed} leader={dice.choice(members)} writes=50/s"
    faults = []
    if beside := dice.choice(BESIDE):
        member = members.pop(dice.randrange(len(members)))
        faults.append([f"{member} {verb}" for verb in beside])
    links = dice.sample([*combinations(members, 2)], 2)
    faults += [[f"{a}-{b} {verb}" for verb in ("cut", "repaired")] for a, b in links]
    lines, time = [], 20 + dice.uniform(0, 15)
    for begin, end in dice.sample(faults, len(faults)):
        time += dice.choice((0, dice.uniform(0, 20)))
        lines += [(time, begin), (time + LASTING_SECONDS + dice.uniform(0, 30), end)]
    events = (f"{at:.1f}s {text}" for at, text in sorted(lines))
    return parse(
        "\n".join((f"# Seed {seed}.", head, *events, f"{max(lines)[0] + TAIL_SECONDS:.0f}s end"))
    )
