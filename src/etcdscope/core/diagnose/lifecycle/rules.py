"""The inputs that all rules share, and how a list of rules is applied."""

from collections.abc import Callable, Iterable, Mapping
from math import inf
from typing import Final, TypeVar

from msgspec import Struct, field

from etcdscope.core.detect.detector import Detector
from etcdscope.core.diagnose.causes import ABSENT, CRASHED
from etcdscope.core.diagnose.description import Context
from etcdscope.core.diagnose.lifecycle.state import OpenIncident
from etcdscope.core.diagnose.tracks import NO_DETECTOR, Group, Key, Track
from etcdscope.model.decision import Decision
from etcdscope.model.finding import Finding
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace

T = TypeVar("T")

# A finding that outlasts a cause by more than this has a cause of its own.
RECOVERY_SECONDS: Final = 30.0
# After a short cut, TCP's next retry comes within this time.
RECONNECT_SECONDS: Final = 5.0
# Members whose failures are found within this time have failed together, as in one zone.
SIMULTANEOUS_FAILURE_SECONDS: Final = 3.0


class RuleInputs(Struct, frozen=True):
    """The state that the rules read during one evaluation.

    ``tracks`` holds the history of each finding, and ``catalog`` the detectors by id. ``closed``
    lists recently closed incidents, and ``ended`` maps their findings to the closing time.
    ``recovering`` has the effect that remains of each cause that is over.
    """

    now: float
    tracks: Mapping[Key, Track]
    catalog: Mapping[str, Detector]
    context: Context
    ended: Mapping[Key, float]
    closed: tuple[Incident, ...]
    recovering: Mapping[Key, str] = field(default_factory=dict)

    def detector(self, cause: str) -> Detector:
        return self.catalog.get(cause, NO_DETECTOR)

    def tracks_of(self, keys: Iterable[Key]) -> list[Track]:
        return [self.tracks[key] for key in keys if key in self.tracks]

    def failed_with(self, cause: Track) -> tuple[str, ...]:
        """Return the other members that are still missing, and have failed together with it.

        They went down at the same moment, or were reported together when the quorum was lost.
        """
        if cause.finding.detector not in ABSENT:
            return ()
        return tuple(
            subject.name
            for (detector, subject), other in self.tracks.items()
            if detector == cause.finding.detector
            and subject != cause.finding.subject
            and other.present(self.now)
            and (_crashed_together(cause, other) or _share_an_outage(cause, other))
        )

    def missing_otherwise(self, cause: Track) -> list[Track]:
        """Return the members that were missing in one outage with it, but in another way."""
        if cause.finding.detector not in ABSENT:
            return []
        return [
            other
            for (detector, subject), other in self.tracks.items()
            if detector in ABSENT
            and detector != cause.finding.detector
            and subject != cause.finding.subject
            and max(cause.first_outage_at, other.first_outage_at) <= min(cause.last, other.last)
        ]


def _crashed_together(first: Track, second: Track) -> bool:
    is_near = abs(first.since - second.since) <= SIMULTANEOUS_FAILURE_SECONDS + first.interval
    return is_near and first.finding.detector in CRASHED


def _share_an_outage(first: Track, second: Track) -> bool:
    return max(first.first_outage_at, second.first_outage_at) < inf and first.last == second.last


class Case(Struct, frozen=True):
    """A group of findings, and the open incident that it may belong to."""

    group: Group
    open: OpenIncident
    inputs: RuleInputs

    @property
    def finding(self) -> Finding:
        """Return the finding that explains the others of the group."""
        return self.group.root.finding

    @property
    def incident(self) -> Incident:
        return self.open.incident

    @property
    def planned(self) -> bool:
        """Return whether the incident is planned work."""
        return self.inputs.detector(self.incident.cause).planned


def decide(rules: Iterable[Callable[[T], Decision | None]], case: T) -> Decision:
    """Return the decision of the first rule that applies. The last rule must always apply."""
    for rule in rules:
        if decision := rule(case):
            return replace(decision, rule=rule.__name__.replace("_", "-"))
    raise AssertionError("the last rule did not decide")
