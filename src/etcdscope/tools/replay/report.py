"""Gathers what happened in a cluster, and compares the user's alerts with it."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Final

from etcdscope.core.reference import alerts as known_alerts
from etcdscope.core.reference import rules
from etcdscope.model.finding import BlindSpot, Severity
from etcdscope.model.incident import Event, EventKind, Incident, Verdict, warnings_and_critical
from etcdscope.model.records import replace
from etcdscope.model.values.alert import FiredAlert
from etcdscope.tools.rules.alerting import alert_name

# Rules wait before they fire, most of them up to ten minutes: an alert may come after its cause.
HOLDS: Final = 900.0


@dataclass(frozen=True, slots=True)
class MatchedAlert:
    """An alert and its incident. ``names_cause``: it named the cause, not a symptom."""

    alert: FiredAlert
    incident: Incident | None = None
    names_cause: bool = False


@dataclass
class ClusterReport:
    """What happened in one cluster between two times. ``members``: how the cluster was recognised.

    ``interval``: seconds between two scrapes. Incidents are as they were at their worst.
    """

    name: str
    members: str
    since: float
    until: float
    interval: float = 0.0
    verdict: Verdict | None = None
    alerts: Sequence[FiredAlert] = ()
    blind_spots: dict[tuple[str, str], BlindSpot] = field(default_factory=dict)
    _incidents: dict[str, Incident] = field(default_factory=dict)

    def take(self, events: Iterable[Event]) -> None:
        """Add the events of one evaluation."""
        for event in events:
            if event.blind_spot and event.kind is EventKind.BLIND_SPOT:
                spot = event.blind_spot
                self.blind_spots[spot.source, spot.subject.key()] = spot
            if event.incident is None:
                continue
            began = event.incident.outage_began_at
            # Members that fail together go missing one by one, as their scrapes come up.
            is_later = began and began - event.incident.opened_at > self.interval
            if began and is_later and event.incident.id in self._incidents:
                self._take_outage(event.incident, began)
            else:
                self._incidents[event.incident.id] = self._worst(event.incident)

    def _take_outage(self, new: Incident, began: float) -> None:
        """List an outage with its own times, after the warning that turned into it."""
        warning = self._incidents[new.id]
        self._incidents[new.id] = replace(warning, closed_at=new.closed_at, note=new.note)
        outage = replace(
            new,
            id=f"{new.id.rpartition('/')[0]}/{round(began * 1000)}",
            since=began,
            opened_at=began,
            closed_at=new.outage_ended_at or new.closed_at,
            effects=tuple(effect for effect in new.effects if effect != warning.cause),
            note="",
        )
        self._incidents[outage.id] = self._worst(outage)

    def _worst(self, new: Incident) -> Incident:
        """Return the incident with its end, and its text from when it was worst."""
        old = self._incidents.get(new.id)
        if old is None or (new.severity >= old.severity and new.closed_at is None):
            return new
        return replace(old, closed_at=new.closed_at, note=new.note)

    @property
    def incidents(self) -> list[Incident]:
        """Return the incidents that deserved attention, the earliest first."""
        return warnings_and_critical(self._in_order)

    @property
    def notes(self) -> list[Incident]:
        """Return the incidents of severity info, such as planned work."""
        return [i for i in self._in_order if i.severity is Severity.INFO]

    @property
    def _in_order(self) -> list[Incident]:
        return sorted(self._incidents.values(), key=lambda i: i.since)

    @property
    def eventful(self) -> bool:
        """Return whether anything happened, or an alert fired."""
        return bool(self._incidents or self.alerts)

    @property
    def rank(self) -> tuple[int, int]:
        """Return what reports are sorted by: the worst severity, then the number of incidents."""
        return max((i.severity for i in self.incidents), default=0), len(self.incidents)

    def seen(self) -> list[MatchedAlert]:
        """Return each alert with the incident that it was about, if there was one."""
        return [self._judged(alert) for alert in self.alerts]

    def unchecked(self, alert: FiredAlert) -> list[str]:
        """Return the causes of an alert that could not be looked for: it may have been right."""
        hidden = {cause for spot in self.blind_spots.values() for cause in spot.hides}
        return sorted(_causes(alert.name) & hidden)

    def _judged(self, alert: FiredAlert) -> MatchedAlert:
        during = [
            i
            for i in self.incidents
            if alert.fired(i.since, (i.closed_at or self.until) + HOLDS)
            and alert.since >= i.since - self.interval * 2
        ]
        causes = _causes(alert.name)
        named = [i for i in during if i.cause in causes]
        # Alerts that hold long fire after their incident; few fire before it is found.
        best = max(
            named or during,
            key=lambda i: (
                i.since <= alert.since,
                i.closed_at is None or i.closed_at >= alert.since,
                i.severity,
                i.since,
            ),
            default=None,
        )
        return MatchedAlert(alert, best, names_cause=bool(named))


@cache
def _causes(name: str) -> frozenset[str]:
    """Return the causes that an alert stands for, by its name in the rules that ship."""
    for known, entry in known_alerts().items():
        if name in (known, *entry.also):
            return frozenset(entry.causes)
    return frozenset(cause for cause in rules() if alert_name(cause) == name)
