"""What the user asks of a load test, and how it reports its progress."""

from collections.abc import Callable

from msgspec import Struct

from etcdscope.tools.bench.results import WorkloadName

# Receives the share of the current step that is done, and a line of text.
OnProgress = Callable[[float, str], None]


class LoadOptions(Struct, frozen=True, kw_only=True):
    """``rate``: None to search for the highest. ``duration``: seconds at each rate.

    ``prefix``: belongs to this run alone. ``max_bytes``: by how much the database may grow.
    ``quota``: of members that do not report theirs.
    """

    prefix: str
    workload: WorkloadName = "put"
    rate: float | None = 100.0
    duration: float = 10.0
    target_p99: float = 0.1
    value_bytes: int = 256
    leader_only: bool = False
    max_bytes: int | None = None
    quota: int | None = None
