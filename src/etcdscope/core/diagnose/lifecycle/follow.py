"""Advances all incidents by one evaluation. The rules decide, and this module applies them.

1. Findings are grouped by their common cause (``tracks.py``).
2. Each open incident continues with the group that has its cause (``changing.py``).
3. Each other group joins an incident (``joining.py``), or opens one (``opening.py``).
4. Incidents without findings recover and close (``closing.py``).

Whenever an incident is updated, ``notifying.py`` decides whether that is an event.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.families.consensus.leadership import leader_flapping
from etcdscope.core.diagnose.description import Context, measured
from etcdscope.core.diagnose.lifecycle import (
    changing,
    closing,
    joining,
    notifying,
    opening,
    wording,
)
from etcdscope.core.diagnose.lifecycle.episodes import updated_episode
from etcdscope.core.diagnose.lifecycle.flapping import FLAP_SECONDS, recent
from etcdscope.core.diagnose.lifecycle.outage import present_outage, updated_outage
from etcdscope.core.diagnose.lifecycle.phases import Phase, Trigger
from etcdscope.core.diagnose.lifecycle.rules import Case, RuleInputs, decide
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.tracks import Group, Key, Track, group_by_root_cause, update_tracks
from etcdscope.model.decision import Action, Decision
from etcdscope.model.finding import CLUSTER, Finding, Severity
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.records import replace

_ELECTIONS: Final = (leader_flapping.id, CLUSTER)

_EFFECT: Final = Decision(Action.JOIN, "it is a known effect of that cause", "explained-by-cause")
_MERGED: Final = Decision(Action.CLOSE, "another incident has the same cause", "merged")
_RECOVERED: Final = Decision(Action.CLOSE, "its cause and its effects are over", "recovered")


def follow(
    tracking: Tracking,
    findings: Sequence[Finding],
    now: float,
    catalog: Mapping[str, Detector],
    context: Context,
    unobserved: Sequence[Finding] = (),
    recovering: Mapping[Key, str] | None = None,
) -> tuple[Tracking, list[Event]]:
    """Advance all incidents to ``now``. The last two arguments come from ``holding/rules.py``."""
    tracks = update_tracks(
        tracking.tracks,
        findings,
        now,
        catalog,
        unobserved,
        context.interval,
        tracking.at,
        is_late=context.is_late,
    )
    tracks = _with_start_before_restart(tracks, tracking, now)
    groups = group_by_root_cause(tracks, now, catalog, {tracked.cause for tracked in tracking.open})
    ended = {key: at for key, at in tracking.ended.items() if now - at <= FLAP_SECONDS}
    inputs = RuleInputs(now, tracks, catalog, context, ended, tracking.closed, recovering or {})

    incidents = _Incidents(tracking.open, inputs)
    reported = incidents.continue_with(groups)
    changes = incidents.take_events()
    for group in groups:
        if group not in reported:
            incidents.assign(opening.Candidate(group, reported, inputs))
    additions = incidents.take_events()
    incidents.advance_phases()
    # Events that close incidents are sent before events that open new ones.
    events = incidents.count_elections([*changes, *incidents.take_events(), *additions])
    return incidents.tracking(), events


def _with_start_before_restart(
    tracks: Mapping[Key, Track], tracking: Tracking, now: float
) -> Mapping[Key, Track]:
    """Date the causes of restored incidents back, so that no later fault seems to explain them."""
    dated = {
        tracked.cause: replace(track, since=tracked.incident.since)
        for tracked in tracking.open
        if tracked.phase is Phase.RESTORED
        and (track := tracks.get(tracked.cause))
        and track.since == now
    }
    return {**tracks, **dated} if dated else tracks


class _Incidents:
    """The working copy of the open incidents during one evaluation."""

    def __init__(self, incidents: Sequence[OpenIncident], inputs: RuleInputs) -> None:
        self._inputs = inputs
        self._open = {tracked.incident.id: tracked for tracked in incidents}
        self._with_findings: set[str] = set()
        self._joined: defaultdict[str, set[Key]] = defaultdict(set)
        self._recovered: list[OpenIncident] = []
        self._downgraded: list[Incident] = []  # as they were before a milder cause took over
        self._events: list[Event] = []
        self._decisions: list[Decision] = []

    def continue_with(self, groups: Sequence[Group]) -> list[Group]:
        """Update each incident with its own group, and return the groups that have an incident."""
        owners: dict[Key, str] = {}
        for tracked in self._by_precedence(groups):
            group = changing.matching_group(tracked, groups, self._inputs)
            if group is None:
                continue
            owner = owners.setdefault(group.root.finding.key, tracked.incident.id)
            if owner == tracked.incident.id:
                self._open[owner] = self._change(Case(group, tracked, self._inputs))
                self._with_findings.add(owner)
            else:
                merged = replace(tracked, incident=replace(tracked.incident, merged_into=owner))
                self._close(merged.after(Trigger.ENDED), _MERGED, f"Has the same cause as {owner}.")
        return [group for group in groups if group.root.finding.key in owners]

    def _by_precedence(self, groups: Sequence[Group]) -> list[OpenIncident]:
        """Order the incidents so that, of two with the same cause, the second is merged.

        One that has paged goes first. Of those, the one that has already reported the cause stays,
        so that it does not page again under the other's id.
        """
        incidents, roots = self._open.values(), {group.root.finding.key for group in groups}
        return sorted(
            incidents,
            key=lambda o: (o.incident.severity is Severity.INFO, o.cause not in roots),
        )

    def assign(self, candidate: opening.Candidate) -> None:
        """Let a group without an incident wait, join an incident, or open one."""
        decision = decide(opening.BEFORE_JOINING, candidate)
        if decision.action is Action.WAIT:
            self._record(decision, candidate.group.root.finding.key)
        elif (
            tracked := self._join(candidate.group)
            or self._join_surge(candidate.group)
            or self._open_new(candidate)
        ):
            # Move the incident to the end, so that later groups are matched with the others first.
            self._open.pop(tracked.incident.id, None)
            self._open[tracked.incident.id] = tracked
            self._with_findings.add(tracked.incident.id)
            self._joined[tracked.incident.id] |= candidate.group.keys

    def advance_phases(self) -> None:
        """Move each incident to its next phase, and close those that have recovered."""
        inputs = self._inputs
        for incident_id, before in list(self._open.items()):
            tracks = inputs.tracks_of(before.keys)
            episode = updated_episode(before, self._joined[incident_id], inputs)
            incident = replace(before.incident, episode=episode)
            tracked = replace(
                before,
                remaining_outage=present_outage(
                    inputs.tracks_of(before.keys | self._joined[incident_id]), inputs.now
                ),
                incident=measured(incident, inputs.context),
                outage=updated_outage(before.outage, tracks, inputs.now),
            )
            tracked = closing.advance_phase(
                tracked, inputs, has_findings=incident_id in self._with_findings
            )
            self._open[incident_id] = tracked
            if tracked.phase is Phase.CLOSED:
                self._close(
                    tracked, _RECOVERED, wording.closing_note(tracked.incident, tracks, inputs.now)
                )
                self._recovered.append(tracked)

    def count_elections(self, events: Sequence[Event]) -> list[Event]:
        """Add the count of repeated elections to incidents and events, and notify of it once."""
        notified = {event.incident.id for event in events if event.incident}
        for incident_id, tracked in self._open.items():
            count = _elections(tracked, self._inputs)
            self._open[incident_id] = counted = replace(tracked, elections=count)
            if count and incident_id not in notified:
                self._notify_if_due(tracked, counted, _ELECTIONS)
        return [self._completed(event) for event in (*events, *self.take_events())]

    def take_events(self) -> list[Event]:
        events, self._events = self._events, []
        return events

    def tracking(self) -> Tracking:
        inputs, now = self._inputs, self._inputs.now
        ended, closed = dict(inputs.ended), list(recent(inputs.closed, now))
        for tracked in self._recovered:
            past_events = (key for key in tracked.keys if inputs.detector(key[0]).momentary)
            ended |= dict.fromkeys((tracked.cause, *past_events), now)
            closed.append(replace(tracked.incident, closed_at=now))
        closed += (replace(incident, closed_at=now) for incident in self._downgraded)
        return Tracking(
            tracks=inputs.tracks,
            open=tuple(self._open.values()),
            ended=ended,
            at=now,
            closed=tuple(closed),
            decisions=tuple(self._decisions),
        )

    def _change(self, case: Case) -> OpenIncident:
        decision = decide(changing.RULES, case)
        if decision.action is not Action.CHANGE:
            self._record(decision, case.finding.key, case.open)
            return changing.with_effects(case) if decision.action is Action.JOIN else case.open
        tracked, notification = changing.with_cause(case)
        if tracked.cause != case.open.cause and tracked.incident.severity < case.incident.severity:
            self._downgraded.append(case.incident)
        if notification.action is Action.NOTIFY:
            tracked, report = changing.as_notified(tracked, case)
            self._record(decision, case.finding.key, case.open)
            self._record(notification, case.finding.key, case.open)
            self._emit(EventKind.CHANGED, report)
        self._record_effects(case.group, tracked)
        return tracked

    def _join(self, group: Group) -> OpenIncident | None:
        for tracked in self._open.values():
            case = Case(group, tracked, self._inputs)
            decision = decide(joining.RULES, case)
            if decision.action is Action.SEPARATE:
                former = (decide(joining.RULES, other) for other in _on_former_subjects(case))
                decision = next((d for d in former if d.action is Action.JOIN), decision)
            self._record(decision, case.finding.key, tracked)
            if decision.action is Action.JOIN:
                return self._add_symptom(case)
            if decision.action is Action.CHANGE:
                return self._change(case)
        return None

    def _add_symptom(self, case: Case) -> OpenIncident:
        tracked, finding, now = case.open, case.finding, self._inputs.now
        if finding.detector == tracked.incident.cause and finding.key not in tracked.keys:
            tracked = replace(tracked, keys=tracked.keys | {finding.key})
            self._notify_if_due(case.open, tracked, finding.key)
        cause = self._inputs.tracks.get(tracked.cause)
        if cause and cause.present(now):
            return tracked
        return changing.with_remaining(tracked, case.group.root, self._inputs)

    def _notify_if_due(self, before: OpenIncident, after: OpenIncident, finding: Key) -> None:
        decision = decide(notifying.RULES, notifying.Update(before, after, self._inputs.now))
        if decision.action is Action.NOTIFY:
            self._record(decision, finding, after)
            self._emit(EventKind.CHANGED, after.incident)

    def _join_surge(self, group: Group) -> OpenIncident | None:
        for tracked in self._open.values():
            case = Case(group, tracked, self._inputs)
            decision = decide([joining.surge_after_outage], case)
            if decision.action is Action.JOIN:
                self._record(decision, case.finding.key, tracked)
                until = max(tracked.hold_until, self._inputs.now + FLAP_SECONDS)
                held = replace(tracked, hold_until=until)
                return held.after(Trigger.EFFECTS_REMAIN, case.finding.text)
        return None

    def _open_new(self, candidate: opening.Candidate) -> OpenIncident | None:
        decision = decide(opening.AFTER_JOINING, candidate)
        self._record(decision, candidate.group.root.finding.key)
        if decision.action is Action.WAIT:
            return None
        tracked = opening.new_incident(candidate.group, self._inputs)
        self._emit(EventKind.OPENED, tracked.incident)
        self._record_effects(candidate.group, tracked)
        return tracked

    def _close(self, tracked: OpenIncident, decision: Decision, note: str) -> None:
        del self._open[tracked.incident.id]
        self._record(decision, tracked.cause)
        closed = replace(tracked.incident, closed_at=self._inputs.now, note=note)
        self._emit(EventKind.CLOSED, wording.as_closed(closed, tracked.worst))

    def _completed(self, event: Event) -> Event:
        """Add what is known only at the end of the evaluation."""
        if event.incident and (tracked := self._open.get(event.incident.id)):
            incident = replace(event.incident, episode=tracked.incident.episode)
            return replace(event, incident=wording.with_elections(incident, tracked.elections))
        return event

    def _emit(self, kind: EventKind, incident: Incident) -> None:
        context = self._inputs.context
        names = {**context.names, **incident.names}
        event = Event(kind, self._inputs.now, context.cluster, incident=incident, names=names)
        if event not in self._events:
            self._events.append(event)

    def _record(
        self, decision: Decision, finding: Key, tracked: OpenIncident | None = None
    ) -> None:
        incident = tracked.cause if tracked else None
        self._decisions.append(replace(decision, finding=finding, incident=incident))

    def _record_effects(self, group: Group, tracked: OpenIncident) -> None:
        for key in group.tracks:
            if key != tracked.cause:
                self._record(_EFFECT, key, tracked)


def _on_former_subjects(case: Case) -> Iterator[Case]:
    """Yield a case for each member that had the fault earlier, and may still be recovering."""
    if joining.latent_cause(case):
        return
    for cause, subject in sorted(case.open.keys):
        if cause == case.incident.cause and subject != case.incident.subject:
            former = replace(
                case.open, incident=replace(case.incident, subject=subject), cause_seen_at=0.0
            )
            yield replace(case, open=former)


def _elections(tracked: OpenIncident, inputs: RuleInputs) -> int:
    """Return the number of recent leader changes if they are an effect of the incident, else 0."""
    track = inputs.tracks.get(_ELECTIONS)
    if track is None or not track.present(inputs.now):
        return 0
    if tracked.cause == _ELECTIONS or tracked.incident.severity is Severity.INFO:
        return 0
    if not tracked.elections and _ELECTIONS not in tracked.keys:
        return 0
    return next((int(e.value) for e in track.finding.evidence if e.signal == "leader_changes"), 0)
