"""What an evaluation depends on besides its readings. Both parts are recorded with it."""

from collections.abc import Mapping
from enum import StrEnum

from msgspec import Struct, field

from etcdscope.model.finding import Limits, Severity
from etcdscope.model.source import SourceName

TargetKey = tuple[SourceName, str]  # source, endpoint


class Depth(StrEnum):
    """How much of the diagnosis an evaluation renews."""

    READINGS = "readings"  # only adds the readings to the window
    VERDICT = "verdict"  # also renews the numbers of the verdict
    AVAILABILITY = "availability"  # runs the detectors of liveness, of quorum and of open findings
    AFFECTED = "affected"  # also those that are due: by a new input, a period or a deadline
    ALL = "all"

    @property
    def runs_detectors(self) -> bool:
        return self not in (Depth.READINGS, Depth.VERDICT)


class EvaluationScope(Struct, frozen=True):
    """What the scheduler has decided about one evaluation.

    ``sparse``: the cluster has lacked fast polling for so long that a brief fault may be missed.
    ``dropped``: the targets that were given up since the previous evaluation.
    ``first``: the state is new, because the agent or this cluster's engine has just started.
    ``keeps_blind_spots``: that state has inherited the blind spots of the previous engine.
    """

    depth: Depth = Depth.ALL
    sparse: bool = False
    dropped: tuple[TargetKey, ...] = ()
    first: bool = False
    keeps_blind_spots: bool = False


class RecordedAcceptance(Struct, frozen=True):
    """An ``Acceptance`` with its matchers as text."""

    causes: tuple[str, ...]
    reason: str
    severity: Severity
    matchers: tuple[str, ...]
    until: float | None


class Criteria(Struct, frozen=True):
    """The configuration by which an evaluation was judged.

    ``name``: of the cluster until its id is known. ``limits``: those that the user has changed.
    ``skipped``: the detectors that run with another cluster of the agent.
    ``cluster_name`` and ``labels``: what acceptances are matched with.
    ``runs_in``: the platform that the user has named.
    """

    name: str = "unknown"
    limits: Mapping[str, Limits] = field(default_factory=dict)
    skipped: tuple[str, ...] = ()
    acceptances: tuple[RecordedAcceptance, ...] = ()
    cluster_name: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    runs_in: str = ""
