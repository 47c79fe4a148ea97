"""The state of a cluster as the benchmark reads it, to prove that a fault is really there."""

import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from etcdscope_lab import queries
from etcdscope_lab.cluster import Lab
from etcdscope_lab.load_process import TIMEOUT_S

PERIOD: Final = timedelta(seconds=60)


@dataclass(frozen=True, slots=True)
class State:
    """What the members report in Status, and what the load felt during the last minute.

    Sizes are the least among the members. ``slow_seconds`` is the 98th percentile of the
    requests' latency, where a failed request counts with its timeout.
    """

    at: float
    answering: int = 0
    with_leader: int = 0
    term: int = 0
    db_bytes: int = 0
    in_use_bytes: int = 0
    no_space: bool = False
    slow_seconds: float = 0.0


async def read_state(lab: Lab) -> State:
    answers = [one for one in (await queries.statuses(lab.gateway, lab.members)).values() if one]

    def numbers(name: str) -> list[int]:
        return [int(answer.get(name, 0)) for answer in answers]

    assert lab.load
    load = lab.load.report(datetime.now(UTC) - PERIOD)
    latencies = [*load.latencies, *load.failed * [TIMEOUT_S]] or [TIMEOUT_S]
    return State(
        at=time.time(),
        answering=len(answers),
        with_leader=sum(map(bool, numbers("leader"))),
        term=max(numbers("raftTerm"), default=0),
        db_bytes=min(numbers("dbSize"), default=0),
        in_use_bytes=min(numbers("dbSizeInUse"), default=0),
        no_space=any("NOSPACE" in error for one in answers for error in one.get("errors", ())),
        slow_seconds=latencies[int(0.98 * len(latencies))],
    )
