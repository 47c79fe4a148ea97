"""The open incidents, and what else the lifecycle remembers between evaluations."""

from collections.abc import Mapping
from functools import cached_property
from math import inf
from typing import Self

from msgspec import Struct, field

from etcdscope.core.diagnose.lifecycle import wording
from etcdscope.core.diagnose.lifecycle.outage import Outage
from etcdscope.core.diagnose.lifecycle.phases import TRANSITIONS, Phase, Trigger
from etcdscope.core.diagnose.load import loudest_writers
from etcdscope.core.diagnose.tracks import Key, Track
from etcdscope.core.diagnose.urgency import by_urgency
from etcdscope.model.decision import Decision
from etcdscope.model.finding import Finding, Limits
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace

# After a restart of etcdscope, restored incidents stay open at least this long.
RESTORED_HOLD_SECONDS = 10.0


class OpenIncident(Struct, frozen=True):
    """An open incident, its phase, and the findings that belong to it."""

    incident: Incident
    keys: frozenset[Key]
    phase: Phase = Phase.ACTIVE
    remaining_effect: str = ""  # what has not recovered yet, for people to read
    remaining_outage: Finding | None = (
        None  # the present finding that says that clients are not served
    )
    hold_until: float = 0.0  # the incident does not close before this time
    cause_seen_at: float = 0.0  # when its cause was last found, or when it was restored
    severe_at: float = 0.0  # when a finding was last as severe as the incident
    reported_causes: tuple[Key, ...] = ()  # causes that receivers were notified of, oldest first
    outage: Outage | None = None
    elections: int = 0  # recent leader changes, if the cause triggers repeated elections
    worst: Incident | None = None  # the last notification that had the highest severity
    thresholds: Mapping[str, Limits] = field(default_factory=dict)  # that last found its cause
    earlier_writers: frozenset[str] = frozenset()  # those that its evidence has named before
    restored_at: float = -inf

    @classmethod
    def restored(cls, incident: Incident, now: float) -> Self:
        """Resume an incident of the previous run. Its id begins with its first cause."""
        causes = (incident.cause, incident.id.split("/", 1)[0])
        keys = frozenset((cause, incident.subject) for cause in causes)
        if incident.recovering and incident.cause_summary:
            incident = replace(incident, summary=incident.cause_summary, recovering=False)
        if not incident.clients_get:
            incident = replace(incident, clients_get=wording.stored_clients_get(incident.summary))
        if incident.episode:
            incident = replace(incident, episode=replace(incident.episode, ongoing=False))
        until = now + RESTORED_HOLD_SECONDS
        return cls(
            incident,
            keys,
            Phase.RESTORED,
            hold_until=until,
            cause_seen_at=now,
            worst=incident,
            restored_at=now,
        )

    @property
    def cause(self) -> Key:
        return self.incident.cause, self.incident.subject

    @property
    def named_writers(self) -> frozenset[str]:
        return self.earlier_writers | loudest_writers(self.incident.evidence)

    @property
    def cause_is_over(self) -> bool:
        return self.phase in (Phase.RECOVERING, Phase.FLAPPING, Phase.DORMANT)

    def after(self, trigger: Trigger, remaining_effect: str = "") -> Self:
        """Return the incident in its next phase. Nothing else changes the phase."""
        phase = TRANSITIONS[self.phase][trigger]
        return replace(self, phase=phase, remaining_effect=remaining_effect)

    @property
    def shown(self) -> Incident:
        """Return the incident for display, with a summary that reflects its phase."""
        if self.phase in (Phase.FLAPPING, Phase.DORMANT):
            shown = wording.as_flapping(self.incident)
        elif self.remaining_effect and self.remaining_outage:
            shown = wording.as_continuing(self.incident, self.remaining_outage)
        elif self.remaining_effect:
            shown = wording.as_recovering(self.incident, self.remaining_effect)
        else:
            shown = replace(self.incident, recovering=False)
        return wording.with_elections(shown, self.elections)


class Tracking(Struct, frozen=True, dict=True):
    """What the lifecycle remembers from one evaluation to the next."""

    tracks: Mapping[Key, Track] = field(default_factory=dict)
    open: tuple[OpenIncident, ...] = ()
    ended: Mapping[Key, float] = field(default_factory=dict)  # closing time, by finding
    at: float = float("-inf")  # when the detectors last ran
    # Incidents that have recently closed, or that go on with a milder cause, oldest first.
    closed: tuple[Incident, ...] = ()
    decisions: tuple[Decision, ...] = ()  # the rule decisions of the last evaluation

    @cached_property
    def shown(self) -> tuple[Incident, ...]:
        """Return the open incidents for display, the most urgent first."""
        return tuple(by_urgency(tracked.shown for tracked in self.open))
