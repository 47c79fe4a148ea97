"""What a seed draws: the cluster, its faults, and the moment of `check`."""

import random
from typing import Final

from msgspec import Struct

from etcdscope_lab.injection import Option
from etcdscope_lab.spec import Rights

# Each fault of the lab, with the options that it may get.
FAULTS: Final[dict[str, tuple[dict[str, Option], ...]]] = {
    "kill": ({},),
    "freeze": ({},),
    "host-cut": ({},),
    "isolate": ({},),
    "one-way": ({},),
    "cut-pair": ({},),
    "loss": ({"p": 0.2}, {"p": 0.3}),
    "slow-disk": ({"delay_s": 0.15}, {"delay_s": 0.3}),
    "disk-hang": ({},),
    "cpu-quota": ({"fraction": 0.015},),
}
LINK_FAULTS: Final = frozenset({"one-way", "cut-pair"})
VERSIONS: Final = ("3.4", "3.5.16", "3.5")
# Heartbeat and election timeout in milliseconds: etcd's defaults, k3s's and Kubespray's.
TIMEOUTS: Final = {(100, 1_000): 4, (500, 5_000): 1, (250, 5_000): 1}
# None: authentication is off.
RIGHTS: Final[dict[Rights | None, int]] = {None: 4, "root": 2, "read-only": 3, "no-role": 1}
# The weights of one, two and three faults, by the number of members.
FAULT_COUNTS: Final = {3: (3, 6, 1), 5: (1, 4, 4)}
BUSY_CORE_SHARE: Final = 0.15
MAX_GAP_SECONDS: Final = 5.0
CHECK_AFTER_SECONDS: Final = (10.0, 30.0)


class PlannedFault(Struct, frozen=True):
    """``positions``: 0 is the leader before the first fault, and the others are its followers."""

    kind: str
    positions: tuple[int, ...]
    options: dict[str, Option]
    seconds_after_previous: float


class Plan(Struct, frozen=True):
    """One run. `check` starts ``check_after_seconds`` after the last fault."""

    seed: int
    members: int
    etcd: str
    heartbeat_ms: int
    election_ms: int
    rights: Rights | None
    busy_core: bool
    check_after_seconds: float
    faults: tuple[PlannedFault, ...]


def draw(seed: int, etcd: str | None = None) -> Plan:
    """Return the plan of a seed. ``etcd`` replaces the drawn version, and changes nothing else."""
    dice = random.Random(f"overlap/{seed}")
    members = dice.choice((3, 3, 3, 5, 5))
    version = dice.choice(VERSIONS)
    ((heartbeat_ms, election_ms),) = dice.choices([*TIMEOUTS], [*TIMEOUTS.values()])
    (rights,) = dice.choices([*RIGHTS], [*RIGHTS.values()])
    return Plan(
        seed=seed,
        members=members,
        etcd=etcd or version,
        heartbeat_ms=heartbeat_ms,
        election_ms=election_ms,
        rights=rights,
        busy_core=dice.random() < BUSY_CORE_SHARE,
        check_after_seconds=round(dice.uniform(*CHECK_AFTER_SECONDS), 1),
        faults=_draw_faults(dice, members),
    )


def _draw_faults(dice: random.Random, members: int) -> tuple[PlannedFault, ...]:
    """Draw faults that share no member; a link takes both of its ends."""
    (count,) = dice.choices((1, 2, 3), FAULT_COUNTS[members])
    unharmed = dice.sample(range(members), members)
    faults = []
    for number in range(count):
        spare = len(unharmed) - (count - number)
        kind = dice.choice([kind for kind in FAULTS if spare or kind not in LINK_FAULTS])
        positions = tuple(unharmed.pop() for _ in range(2 if kind in LINK_FAULTS else 1))
        gap = round(dice.uniform(0.0, MAX_GAP_SECONDS), 1)
        faults.append(PlannedFault(kind, positions, dice.choice(FAULTS[kind]), gap))
    return tuple(faults)
