"""The stage in front of the queue of a receiver that waits. It applies ``core/diagnose/policy/``.

A thread is the entry in ``sent`` of the incident that *owns* it. It passes to another incident when
the problem continues there, and a closed incident is kept for as long as it owns one.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Protocol

from etcdscope.agent.sinks import withheld
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.episode_log import EpisodeLog
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.tracking import TrackedIncident
from etcdscope.core.diagnose.causes import SYMPTOMS
from etcdscope.core.diagnose.lifecycle.rules import decide
from etcdscope.core.diagnose.policy import ending, starting, updating
from etcdscope.core.diagnose.policy.kinds import is_part_of_outage
from etcdscope.core.diagnose.policy.repair import is_part_of_repair
from etcdscope.core.diagnose.policy.thread import (
    Thread,
    is_no_longer_critical,
    last_message,
    next_message,
    precedence,
    with_count,
    with_replacement,
)
from etcdscope.model.decision import Action, Decision
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind, Incident, Verdict
from etcdscope.model.public.retrospect import with_final_impact
from etcdscope.model.records import replace
from etcdscope.model.thread_state import ThreadState


class Routes(Protocol):
    """What the stage needs of the router. ``name`` is that of a receiver."""

    episodes: EpisodeLog

    def wants(self, receiver: ReceiverQueue, tracked: TrackedIncident) -> bool: ...
    def is_silenced(self, tracked: TrackedIncident) -> bool: ...
    def group_was_sent(self, tracked: TrackedIncident, name: str) -> bool: ...
    def first_message(self, tracked: TrackedIncident, name: str, at: float) -> Notification: ...
    def url_of(self, tracked: TrackedIncident) -> str: ...
    def verdict_of(self, tracked: TrackedIncident) -> Verdict | None: ...
    def send(self, tracked: TrackedIncident, name: str, message: Notification) -> None: ...
    def send_end(self, tracked: TrackedIncident, name: str, message: Notification) -> None: ...
    def withhold(
        self, tracked: TrackedIncident, name: str, reason: withheld.Withheld | None
    ) -> None: ...
    def save(self, tracked: TrackedIncident) -> None: ...


@dataclass(frozen=True, slots=True)
class PolicyStage:
    """One pass over the incidents of one cluster, for one receiver."""

    routes: Routes
    name: str
    receiver: ReceiverQueue
    incidents: Sequence[TrackedIncident]
    now: float

    def run(self) -> None:
        for tracked in self.incidents:
            if self.name in tracked.sent:
                self._remember_restore(tracked)
        for tracked in sorted(self.incidents, key=lambda one: precedence(one.incident)):
            if tracked.needs_attention and self.name in tracked.sent:
                self._set_quiet_since(tracked, None)
            if not tracked.held_until and not self.receiver.retired:
                self._evaluate(tracked)
        for tracked in self.incidents:
            if self.name in tracked.sent and not tracked.needs_attention:
                self._end_if_over(tracked)

    def _evaluate(self, tracked: TrackedIncident) -> None:
        incident = tracked.incident
        if incident.accepted:
            return
        severity = starting.present_severity(incident)
        recurrence = self.routes.episodes.of(
            tracked.cluster, incident, self.name, critical=severity is Severity.CRITICAL
        )
        decision = decide(
            starting.RULES, starting.OpenFault(incident, self.receiver.waits, recurrence)
        )
        if decision.action not in (Action.SEND, Action.SEND_COUNT):
            self._record_withheld(tracked, decision)
        elif tracked.needs_attention:
            due, brief = replace(incident, severity=severity), decision.action is Action.SEND_COUNT
            self._start_or_join_thread(
                tracked, with_count(due, recurrence) if brief else due, brief=brief
            )

    def _record_withheld(self, tracked: TrackedIncident, decision: Decision) -> None:
        # An incident that has become a note was a warning while it waited.
        severity = max(tracked.incident.severity, Severity.WARNING)
        routed = self._is_routed(
            tracked.with_incident(replace(tracked.incident, severity=severity))
        )
        reason = withheld.by_policy(decision, tracked.incident, self.receiver.waits)
        self.routes.withhold(tracked, self.name, reason if routed else None)

    def _start_or_join_thread(
        self, tracked: TrackedIncident, due: Incident, *, brief: bool
    ) -> None:
        """Start a thread for a fault that is due, or add it to the thread of its problem."""
        candidate = tracked.with_incident(due)
        self.routes.withhold(tracked, self.name, None)  # it no longer waits
        owner = self._owner_for(candidate)
        has_improved = owner is not None and is_no_longer_critical(self._thread(owner).told, due)
        if self.routes.is_silenced(candidate) and not has_improved:
            return
        if owner:
            self._update(owner, tracked, due, brief=brief)
        elif self._is_routed(candidate) and not self.routes.group_was_sent(tracked, self.name):
            others = self._rest_of_outage(candidate)
            content, state = next_message(None, due, others, self.now, brief=brief)
            first = self.routes.first_message(tracked.with_incident(content), self.name, self.now)
            self._send(tracked, self._with_unused_id(first), state, others)

    def _with_unused_id(self, first: Notification) -> Notification:
        """An incident that has passed its thread on, with its id, may need another thread."""
        used = {one.sent[self.name].about.id for one in self.incidents if self.name in one.sent}
        if first.about.id not in used:
            return first
        start, _, _ = first.about.id.rpartition("/")
        return replace(first, incident=replace(first.about, id=f"{start}/{round(self.now * 1000)}"))

    def _update(
        self, owner: TrackedIncident, tracked: TrackedIncident, due: Incident, *, brief: bool
    ) -> None:
        thread, others = self._thread(owner), self._rest_of_outage(tracked.with_incident(due))
        update = updating.ThreadUpdate(
            thread=thread,
            due=due,
            brief=brief,
            in_chat=self.receiver.summarizes,
            beside_another=owner is not tracked and owner.incident.fault_is_present,
            by_repair=self._is_part_of_repair(thread, due),
            changed_at=tracked.event.at,
            has_news=self.name in tracked.behind,
            others=others,
        )
        action = decide(updating.RULES, update).action
        if owner is not tracked:
            self.routes.withhold(tracked, self.name, withheld.in_thread_of(thread.told))
            if action is Action.SEND or (action is Action.WITHHOLD and not owner.needs_attention):
                self._hand_over(owner, tracked)
        if action is Action.WITHHOLD:
            tracked.behind.discard(self.name)
        elif action is Action.SEND:
            content, state = next_message(thread, due, others, self.now, brief=brief)
            self._send(
                tracked, self._next_in_thread(tracked, EventKind.CHANGED, content), state, others
            )

    def _send(
        self,
        tracked: TrackedIncident,
        message: Notification,
        state: ThreadState,
        others: Sequence[Incident],
    ) -> None:
        self.routes.send(tracked, self.name, replace(message, state=state))
        if state.brief:
            self.routes.episodes.mark_counted(tracked.cluster, tracked.incident, self.name)
        for other in self.incidents:
            if other.incident in others:
                self.routes.withhold(other, self.name, withheld.in_thread_of(message.about))

    def _end_if_over(self, owner: TrackedIncident) -> None:
        thread = self._thread(owner)
        unresolved = [one for one in self.incidents if one.needs_attention]
        goes_on = any(
            self.name not in one.sent and self._belongs_to(thread, one) for one in unresolved
        )
        self._set_quiet_since(owner, None if goes_on else thread.state.quiet_since or self.now)
        reported = {one.incident.id for one in unresolved if self.name in one.sent}
        verdict = self.routes.verdict_of(owner)
        end = ending.ThreadEnd(
            thread=self._thread(owner),
            recurrence=self.routes.episodes.of(
                owner.cluster, thread.told, self.name, critical=False
            ),
            merged=owner.incident.merged_into in reported,
            goes_on=goes_on,
            half_replaced=self.receiver.summarizes and self._is_half_replaced(owner),
            two_voters=self.receiver.summarizes and verdict is not None and verdict.voters == 2,
            in_chat=self.receiver.summarizes,
            now=self.now,
        )
        if decide(ending.RULES, end).action is Action.SEND:
            content = last_message(end.thread, self.now, merged=end.merged)
            content = with_replacement(content, verdict, self.now)
            self.routes.send_end(
                owner, self.name, self._next_in_thread(owner, EventKind.CLOSED, content)
            )

    def _is_half_replaced(self, owner: TrackedIncident) -> bool:
        """Return whether a member has just been removed, and no other one votes in its place."""
        verdict = self.routes.verdict_of(owner)
        causes = {one.incident.cause for one in self.incidents if one.incident.open}
        return "membership-changing" in causes and verdict is not None and verdict.voters % 2 == 0

    def _owner_for(self, tracked: TrackedIncident) -> TrackedIncident | None:
        owners = {one.incident.id: one for one in self.incidents if self.name in one.sent}
        related = (one for one in owners.values() if self._belongs_to(self._thread(one), tracked))
        return owners.get(tracked.incident.id) or next(related, None)

    def _belongs_to(self, thread: Thread, tracked: TrackedIncident) -> bool:
        incident = tracked.incident
        if incident.id == thread.latest.merged_into or incident.fault == thread.told.fault:
            return thread.has_same_fault(incident)
        joins = self._joins_outages(thread.told, incident)
        in_outage = joins and thread.has_same_outage(incident, self.now)
        follows = in_outage or self._is_part_of_repair(thread, incident)
        return (follows or thread.has_same_fault(incident)) and self._is_routed(tracked)

    def _is_part_of_repair(self, thread: Thread, incident: Incident) -> bool:
        """Other receivers update their alert in place, which disturbs nobody."""
        others = [one.incident for one in self.incidents]
        return self.receiver.summarizes and is_part_of_repair(
            incident, thread.told, others, restored=thread.ended_by_restore
        )

    def _joins_outages(self, *incidents: Incident) -> bool:
        """A chat gets all lost members in one thread, and a pager as soon as clients suffer."""
        is_critical = any(one.severity is Severity.CRITICAL for one in incidents)
        return self.receiver.summarizes or (self.receiver.has_alerts and is_critical)

    def _rest_of_outage(self, tracked: TrackedIncident) -> tuple[Incident, ...]:
        """Return the other present causes of an outage, which go into the same message."""
        if not (self._joins_outages(tracked.incident) and is_part_of_outage(tracked.incident)):
            return ()
        return tuple(
            one.incident
            for one in self.incidents
            if one.incident.id != tracked.incident.id
            and one.incident.fault_is_present
            and one.incident.cause not in SYMPTOMS
            and is_part_of_outage(one.incident)
            and self._is_routed(one)
        )

    def _is_routed(self, tracked: TrackedIncident) -> bool:
        return self.routes.wants(self.receiver, tracked) and not self.routes.is_silenced(tracked)

    def _thread(self, owner: TrackedIncident) -> Thread:
        last = owner.sent[self.name]
        return Thread(last.about, last.state, owner.incident)

    def _next_in_thread(
        self, owner: TrackedIncident, kind: EventKind, content: Incident
    ) -> Notification:
        """Return the next message of a thread. It links to the incident that owns the thread."""
        last = owner.sent[self.name]
        thread = replace(last.thread, url=self.routes.url_of(owner))
        return Notification.of(
            replace(owner.event, kind=kind, at=self.now, incident=content), thread
        )

    def _hand_over(self, owner: TrackedIncident, successor: TrackedIncident) -> None:
        last = owner.sent.pop(self.name)
        told = with_final_impact(last.about, owner.incident)  # the thread's end is to cover both
        successor.sent[self.name] = replace(last, incident=told)
        self._set_quiet_since(successor, None)
        self.routes.save(owner)
        self.routes.save(successor)

    def _remember_restore(self, owner: TrackedIncident) -> None:
        """Only one event has the loss, and the thread may pass to another incident later."""
        last, loss = owner.sent[self.name], self._thread(owner).restore_loss
        if loss and loss != last.about.note:
            owner.sent[self.name] = replace(last, incident=replace(last.about, note=loss))
            self.routes.save(owner)

    def _set_quiet_since(self, owner: TrackedIncident, since: float | None) -> None:
        last = owner.sent[self.name]
        if last.state.quiet_since != since:
            owner.sent[self.name] = replace(last, state=replace(last.state, quiet_since=since))
            self.routes.save(owner)
