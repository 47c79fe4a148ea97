"""What the past weeks of a cluster show. Sizes are of the database in use, in bytes."""

from msgspec import Struct

# The window stores the baseline under this endpoint: it describes the cluster, not one member.
BASELINE_ENDPOINT = "history:"


class SlowGrowth(Struct, frozen=True):
    """Growth that has lasted for ``days``. The rates are in bytes per second.

    ``floor``, ``peak``: the range over which the daily and weekly patterns move the size, if it
    stops growing at the time ``at``.
    """

    at: float
    days: int
    rate: float
    slowest: float
    fastest: float
    floor: float
    peak: float


class DiskLatency(Struct, frozen=True):
    """The p99 of a member's WAL fsyncs in the last hours, and in the same hours ``days`` before.

    ``member``: its id, or the instance under which Prometheus scrapes it.
    """

    member: str
    recent: float
    before: float
    days: int


class Baseline(Struct, frozen=True):
    """``usual_peak``: the size that a burst like those of earlier days reaches; 0 if unknown.

    ``problem``: why the latest hours could not be read.
    """

    growth: SlowGrowth | None = None
    usual_peak: float = 0.0
    disks: tuple[DiskLatency, ...] = ()
    problem: str = ""
