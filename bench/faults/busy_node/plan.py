"""What a seed draws: the kind of fault and its strength, the cluster, and where the agent runs."""

import random
from typing import Final

from msgspec import Struct

from bench.faults.overlap.plan import Plan, PlannedFault
from etcdscope_lab.injection import Option
from etcdscope_lab.spec import MIB

HARMLESS: Final = "indexer"
PROGRAMS: Final = ("builder", "log-shipper", "backup", "report-job")


class Kind(Struct, frozen=True):
    """A lab fault with its strengths. ``reason``: the right one, as in the name of the evidence."""

    fault: str
    resource: str
    reason: str
    strengths: tuple[dict[str, Option], ...]


KINDS: Final = (
    Kind("disk-hog", "disk", "neighbour", ({"processes": 4}, {"processes": 8})),
    Kind("cpu-hog", "cpu", "neighbour", ({"weight": 300}, {"weight": 1_000})),
    Kind("memory-hog", "memory", "neighbour", ({"spare": 9 * MIB}, {"spare": 7 * MIB})),
    Kind("cpu-limit", "cpu", "own_limit", ({"cores": 0.01}, {"cores": 0.015})),
    Kind("volume-throttled", "disk", "device", ({"writes_per_s": 3}, {"writes_per_s": 6})),
    Kind("volume-throttled", "disk", "own_limit", ({"writes_per_s": 4, "own": True},)),
)


def kind_of(plan: Plan) -> Kind:
    """Consecutive seeds take turns, so that any twenty have each kind at least three times."""
    return KINDS[plan.seed % len(KINDS)]


def draw(seed: int, etcd: str | None = None) -> Plan:
    """``busy_core`` of the plan: the agent and `check` share the member's node."""
    choose, kind = random.Random(seed), KINDS[seed % len(KINDS)]
    options = dict(choose.choice(kind.strengths))
    if kind.reason == "neighbour":
        options |= {"program": choose.choice(PROGRAMS), "unit": choose.random() < 0.5}
    return Plan(
        seed,
        members=choose.choice((1, 3)),
        etcd=etcd or "3.5",
        heartbeat_ms=100,
        election_ms=1_000,
        rights=None,
        busy_core=choose.random() < 0.5,
        check_after_seconds=round(choose.uniform(10.0, 20.0), 1),
        faults=(PlannedFault(kind.fault, (0,), options, 0.0),),
    )
