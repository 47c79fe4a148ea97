"""What happens to a generated cluster of three members under Kubernetes."""

import random
from dataclasses import dataclass
from typing import Final, Literal

HOUR, DAY = 3600.0, 86_400.0
KEY: Final = "cdf8"
NAMES: Final = {"a1": "m1", "b2": "m2", "c3": "m3"}
# Between the restarts of two members in an upgrade.
STEP_SECONDS: Final = 120.0

# `quorum`: m2 and m3 are down. `frozen`: the leader is, until another is elected. `apiservers`: all
# are down, while etcd works. `disk`: the leader's is slow. `gap`: the agent does not run.
Kind = Literal["quorum", "frozen", "apiservers", "disk", "gap"]


@dataclass(frozen=True)
class Fault:
    kind: Kind
    began: float
    seconds: float

    @property
    def until(self) -> float:
        return self.began + self.seconds


@dataclass(frozen=True)
class Upgrade:
    """``latency``, ``load``: the factors by which they change with it."""

    at: float
    version: str
    latency: float = 1.0
    load: float = 1.0


@dataclass(frozen=True)
class Story:
    began: float
    until: float
    faults: tuple[Fault, ...] = ()
    upgrades: tuple[Upgrade, ...] = ()
    first_version: str = "3.5.19"

    def version_at(self, at: float, member: int = 0) -> str:
        done = [one.version for one in self.upgrades if one.at + member * STEP_SECONDS <= at]
        return done[-1] if done else self.first_version


def troubled_year(until: float, days: int = 397) -> Story:
    """Return a story with a fault every eight hours, and an upgrade every two weeks."""
    dice, began = random.Random(1), until - days * DAY
    lengths: dict[Kind, tuple[int, int]] = {
        "quorum": (10, 120),
        "frozen": (6, 9),
        "apiservers": (10, 120),
        "disk": (60, 900),
        "gap": (5, 600),
    }
    faults = []
    for third in range(3 * days):
        kind = dice.choice([*lengths])
        at = began + (third + dice.uniform(0.1, 0.8)) * DAY / 3
        faults.append(Fault(kind, round(at), dice.randint(*lengths[kind])))
    upgrades = (Upgrade(began + day * DAY, f"3.5.{20 + day // 14}") for day in range(7, days, 14))
    return Story(began, until, tuple(faults), tuple(upgrades))
