"""The state of a cluster as the benchmark reads it, to prove that a fault is really there."""

import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from bench.impact.trial import Stand
from etcdscope_lab import queries
from etcdscope_lab.cluster import Lab
from etcdscope_lab.control_plane.component import CONTROLLERS
from etcdscope_lab.load_process import TIMEOUT_S

PERIOD: Final = timedelta(seconds=60)


@dataclass(frozen=True, slots=True)
class State:
    """What the members report in Status, and what the clients felt during the last minute.

    Sizes are the least among the members. ``slow_seconds`` is the 98th percentile of the
    requests' latency, where a failed request counts with its timeout.

    Under Kubernetes, ``lost_lease`` has the program of each process that has so far exited because
    it lost its Lease, and ``leading`` has the controllers that hold theirs.
    """

    at: float
    answering: int = 0
    with_leader: int = 0
    term: int = 0
    db_bytes: int = 0
    in_use_bytes: int = 0
    no_space: bool = False
    slow_seconds: float = 0.0
    lost_lease: tuple[str, ...] = ()
    leading: tuple[str, ...] = ()


async def read_state(lab: Lab, stand: Stand | None = None) -> State:
    """``stand``: the control plane that uses this cluster, in place of the lab's load."""
    answers = [one for one in (await queries.statuses(lab.gateway, lab.members)).values() if one]

    def numbers(name: str) -> list[int]:
        return [int(answer.get(name, 0)) for answer in answers]

    latencies = sorted(_of_writers(stand) if stand else _of_load(lab)) or [TIMEOUT_S]
    exits = stand.plane.exits if stand else ()
    return State(
        at=time.time(),
        answering=len(answers),
        with_leader=sum(map(bool, numbers("leader"))),
        term=max(numbers("raftTerm"), default=0),
        db_bytes=min(numbers("dbSize"), default=0),
        in_use_bytes=min(numbers("dbSizeInUse"), default=0),
        no_space=any("NOSPACE" in error for one in answers for error in one.get("errors", ())),
        slow_seconds=latencies[int(0.98 * len(latencies))],
        lost_lease=tuple(one.program for one in exits if one.lost_lease),
        leading=tuple(filter(stand.plane.leading, CONTROLLERS)) if stand else (),
    )


def _of_load(lab: Lab) -> list[float]:
    assert lab.load
    load = lab.load.report(datetime.now(UTC) - PERIOD)
    return [*load.latencies, *load.failed * [TIMEOUT_S]]


def _of_writers(stand: Stand) -> list[float]:
    since = time.time() - PERIOD.total_seconds()
    recent = (write for write in stand.writes if write.end >= since)
    return [TIMEOUT_S if write.error else write.end - write.start for write in recent]
