"""The result of `etcdscope bench`, which is also its public JSON. Times are in seconds."""

from typing import Final, Literal

from msgspec import UNSET, Struct, UnsetType

from etcdscope.model.values.bench import BenchVerdict, UnixTime

BottleneckKind = Literal["disk", "network", "cpu", "client", "none"]
WorkloadName = Literal["put", "read", "watch", "kubernetes"]

EXIT_CODES: Final = {"pass": 0, "fail": 2, "inconclusive": 3}
# The writes per second that etcd's README advertises.
ADVERTISED_WRITES_PER_SECOND: Final = 10_000


class LatencySummary(Struct, frozen=True):
    """Latency quantiles, accurate to 1 %. All values are 0 if there were no samples."""

    count: int = 0
    mean: float = 0.0
    p50: float = 0.0
    p90: float = 0.0
    p99: float = 0.0
    max: float = 0.0


class Bottleneck(Struct, frozen=True):
    """What contributes most to the latency.

    ``member``, ``peer``: names; a link has both. ``cause``: the id of a detector that agrees.
    """

    kind: BottleneckKind = "none"
    member: str = ""
    summary: str = ""
    peer: str = ""
    cause: str = ""


class BenchInterval(Struct, frozen=True):
    """The requests that were due in one interval. ``at``: its start, from the start of the step."""

    at: float
    latency: LatencySummary


class BenchStep(Struct, frozen=True, kw_only=True):
    """The measurements at one rate.

    ``requests``, ``rate``: successful requests only.
    ``unsent``: requests that were due but still queued when the step ended.
    ``client_lag``: how late the load generator noticed due requests (p99).
    ``client_cpu``: the fraction of a core that the load generator used.
    """

    verdict: BenchVerdict = "inconclusive"
    target_rate: float = 0.0
    rate: float = 0.0
    duration: float = 0.0
    requests: int = 0
    errors: int = 0
    unsent: int = 0
    error_messages: dict[str, int] = {}
    latency: LatencySummary = LatencySummary()
    operations: dict[str, LatencySummary] = {}
    bottleneck: Bottleneck = Bottleneck()
    client_lag: float = 0.0
    client_cpu: float = 0.0
    timeline: tuple[BenchInterval, ...] = ()


class BenchBaseline(Struct, frozen=True):
    """An earlier result. ``differences``: settings that make it less comparable."""

    at: float
    rate: float
    latency: LatencySummary
    differences: tuple[str, ...]


class BenchResult(BenchStep, frozen=True, kw_only=True):
    """A whole run, with the measurements of the step that decides the verdict.

    ``writes``: all acknowledged changes, including setup and cleanup; each is one revision.
    ``stopped``: why the run was refused or ended early. ``reaches_10000``: whether the cluster
    handles 10,000 writes per second, if the run shows that.
    """

    at: UnixTime
    workload: WorkloadName | Literal["disk"]
    summary: str = ""
    target_p99: float
    value_bytes: int
    find_max: bool = False
    cluster_id: str = ""
    version: str = ""
    members: tuple[str, ...] = ()
    writes: int = 0
    estimated_bytes: int = 0
    stopped: str = ""
    notices: tuple[str, ...] = ()
    reaches_10000: bool | UnsetType = UNSET
    steps: tuple[BenchStep, ...] = ()
    baseline: BenchBaseline | UnsetType = UNSET


def unit_of(workload: str) -> str:
    """Return what the rate of a workload counts."""
    return {"read": "reads", "kubernetes": "requests", "disk": "syncs"}.get(workload, "writes")
