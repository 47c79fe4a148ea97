"""The fault of a trial: drawn from a seed, or named."""

import random
from dataclasses import dataclass
from typing import Final

# The lab's fault for each kind.
KINDS: Final = {"stall": "disk-hang", "freeze": "freeze", "kill": "kill", "slow": "slow-disk"}
# `controllers`: the member whose API server the leading controller manager uses. `other`: one that
# no leading controller uses. `majority`: both of these. `leader`: etcd's.
TARGETS: Final = ("controllers", "other", "majority", "leader", "all")
# A warning is sent after a minute, so that most slow periods are long enough for one.
SECONDS: Final = {"stall": (3, 40), "freeze": (3, 40), "kill": (5, 40), "slow": (40, 85)}
FSYNC_DELAYS_S: Final = (0.15, 0.3, 0.5)


@dataclass(frozen=True, slots=True)
class Plan:
    """``delay_s``: of each fsync in a slow period. ``agent_node``: whose API server it uses."""

    name: str
    members: int
    kind: str
    target: str
    seconds: float
    delay_s: float = 0.3
    agent_node: int = 0

    def __str__(self) -> str:
        delay = f" by {self.delay_s:g} s" if self.kind == "slow" else ""
        where = f"{self.target} of {self.members}" if self.members > 1 else "the only member"
        return f"{self.kind}{delay}, {where}, {self.seconds:g} s"


def draw(seed: int) -> Plan:
    """Even seeds have one member and odd ones three, so that a range fills both kinds of lane."""
    dice = random.Random(f"impact/{seed}")
    members = 3 if seed % 2 else 1
    (kind,) = dice.choices(list(KINDS), weights=(3, 2, 3, 2))
    targets = ("controllers", "other", "all", "majority" if kind != "slow" else "leader")
    return Plan(
        name=f"seed-{seed}",
        members=members,
        kind=kind,
        target=dice.choices(targets, weights=(3, 2, 2, 2))[0] if members > 1 else "all",
        seconds=dice.randint(*SECONDS[kind]),
        delay_s=dice.choice(FSYNC_DELAYS_S),
        agent_node=dice.randrange(members),
    )


def named(text: str) -> Plan:
    """Read MEMBERS:KIND:TARGET:SECONDS, such as 3:stall:controllers:14. Errors: ValueError."""
    members, kind, target, seconds = text.split(":")
    if members not in {"1", "3"} or kind not in KINDS or target not in TARGETS:
        raise ValueError(text)
    where = target if members == "3" else "all"
    return Plan(text.replace(":", "-"), int(members), kind, where, float(seconds))
