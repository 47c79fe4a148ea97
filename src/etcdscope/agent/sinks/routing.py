"""Decides which receiver is notified of which incident, and when.

Matchers and silences decide whether a receiver gets the start of an incident. A receiver that got
the start gets the end, whatever has changed since. The record of that is written in the same
transaction as the queued message, so that the two agree after a crash.

A receiver without waits gets each event as it comes. For the others, ``policy_stage.py`` decides.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from etcdscope.agent.alias import alias_of
from etcdscope.agent.sinks import withheld
from etcdscope.agent.sinks.agent_routes import agent_routes
from etcdscope.agent.sinks.alert_identity import AlertIdentity, is_same_alert
from etcdscope.agent.sinks.alert_keys import AlertKeys, unused_key
from etcdscope.agent.sinks.deliver import ReceiverQueue, encode_event
from etcdscope.agent.sinks.episode_log import EpisodeLog
from etcdscope.agent.sinks.location import location_of
from etcdscope.agent.sinks.matchers import all_match, selects_cluster
from etcdscope.agent.sinks.notification import (
    Notification,
    NotificationThread,
    closing_event,
    incident_url,
)
from etcdscope.agent.sinks.policy_stage import PolicyStage
from etcdscope.agent.sinks.present import present_at_end, present_during
from etcdscope.agent.sinks.queue import Queue
from etcdscope.agent.sinks.receipts import ReceiptStore
from etcdscope.agent.sinks.reminders import due_reminders, persists
from etcdscope.agent.sinks.silences import Silence, SilenceStore
from etcdscope.agent.sinks.tracking import ClusterLabels, TrackedIncident
from etcdscope.core.diagnose.policy.kinds import is_worse
from etcdscope.core.diagnose.policy.thread import accepted_end, is_no_longer_critical
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind, Incident, MemberState, Verdict
from etcdscope.model.incident_labels import GAP_CAUSE, UNNAMED
from etcdscope.model.records import replace
from etcdscope.model.text.printable import truncate_middle

# Clusters that are unobserved for one reason report it within this time of each other.
GROUP_WAIT_SECONDS: Final = 5.0
# An incident that may be over already closes within this time, and is then not worth a start.
SETTLE_SECONDS: Final = 30.0
_RECORD: Final = "incident"


class Router:
    """Queues the notifications of each receiver."""

    def __init__(self, queue: Queue, receipts: ReceiptStore) -> None:
        self.episodes = EpisodeLog(queue)
        self.silences = SilenceStore(queue)
        self.external_url = ""
        self._queue = queue
        self._receipts = receipts
        self._receivers: Mapping[str, ReceiverQueue] = {}
        self._tracked = queue.load_records(_RECORD, TrackedIncident)
        self._labels: dict[str, Mapping[str, str]] = {}
        self._verdicts: dict[str, Verdict] = {}
        self._contexts: dict[str, str] = {}
        self._only_cluster = ""
        self._without_quorum: set[str] = set()
        self._applied_silences: list[Silence] = []
        self._outdated = False
        self._start_was_queued = False
        for tracked in self._tracked.values():
            tracked.held_until = queue.clock.now() + SETTLE_SECONDS

    def configure(self, receivers: Mapping[str, ReceiverQueue], renamed: Mapping[str, str]) -> None:
        """Route to these receivers from now on. ``renamed``: new queue names by old ones."""
        self._receivers, self._outdated = receivers, True
        for tracked in self._tracked.values():
            sent = {renamed.get(name, name): last for name, last in tracked.sent.items()}
            tracked.sent = {name: last for name, last in sent.items() if name in receivers}
            tracked.behind = {renamed.get(name, name) for name in tracked.behind}
            self.save(tracked)

    def describe(self, cluster: ClusterLabels) -> None:
        self._labels[cluster.name], self._outdated = cluster.labels, True
        if cluster.context:
            self._contexts[cluster.name] = cluster.context
        if cluster.alone:
            self._only_cluster = cluster.name
        for name in cluster.former_names:
            self._rename(name, cluster.name)

    def _rename(self, old: str, new: str) -> None:
        """Continue the incidents of a renamed cluster, in the threads that receivers know."""
        self._labels.pop(old, None)
        self._verdicts.pop(old, None)
        self.episodes.rename(old, new)
        if old in self._without_quorum:
            self._without_quorum = self._without_quorum - {old} | {new}
        for tracked in [one for one in self._tracked.values() if one.cluster == old]:
            del self._tracked[tracked.record_key]
            self._queue.save_record(_RECORD, tracked.record_key, None)
            tracked.cluster = new
            self._tracked[tracked.record_key] = tracked
            self.save(tracked)

    @property
    def is_idle(self) -> bool:
        """Return whether ``catch_up`` has nothing to send, however much time passes."""
        return not self._tracked

    @property
    def _open(self) -> list[TrackedIncident]:
        return [tracked for tracked in self._tracked.values() if tracked.incident.open]

    def open_incidents(self) -> dict[str, tuple[Incident, ...]]:
        """Return the incidents that have not ended, by the configured name of their cluster."""
        by_cluster: dict[str, tuple[Incident, ...]] = {}
        for tracked in self._open:
            by_cluster[tracked.cluster] = (*by_cluster.get(tracked.cluster, ()), tracked.incident)
        return by_cluster

    def sent_to(self, name: str) -> list[Notification]:
        """Return the last notification of each incident whose end this receiver is owed."""
        return [tracked.sent[name] for tracked in self._tracked.values() if name in tracked.sent]

    def lasting(self, name: str) -> list[TrackedIncident]:
        """Return the faults that were sent to this receiver, go on, and are not silenced."""
        sent = (one for one in self._open if name in one.sent and one.incident.fault_is_present)
        return [one for one in sent if persists(one) and not self.is_silenced(one)]

    def matched_by(self, silence: Silence) -> Iterator[tuple[TrackedIncident, set[str]]]:
        """Yield the open incidents that match, each with the causes for which it passes."""
        for tracked in self._open:
            if all_match(silence.matchers, self._labels_of(tracked)):
                yield tracked, silence.unnamed_causes(self._protected(tracked))

    def selects_any_cluster(self, silence: Silence) -> bool:
        return any(
            selects_cluster(silence.matchers, name or UNNAMED, labels)
            for name, labels in self._labels.items()
        )

    def resume(self, incidents: Sequence[Incident], *, complete: bool) -> None:
        """Continue with the incidents of the previous run. ``complete``: there are no others."""
        known = {tracked.record_key for tracked in self._open}
        resumed = {one.record_key: one for one in map(self._refreshed, incidents)}
        if not self._queue.has_records:  # nothing says who was notified, so assume everybody
            for key in resumed.keys() - known:
                self._assume_sent(resumed[key])
        for key in known - resumed.keys() if complete else ():
            tracked = self._tracked[key]
            self._advance(tracked, closing_event(tracked.incident, self._queue.clock.now()))

    def refresh(self, incidents: Iterable[Incident]) -> None:
        """Take the durations, numbers and effects of open incidents, which no event announces."""
        clusters = set()
        for tracked in map(self._refreshed, incidents):
            episode = tracked.incident.episode
            if tracked.held_until and episode and episode.ongoing and not tracked.group:
                tracked.held_until = self._queue.clock.now()  # it was found again after a restart
            clusters.add(tracked.cluster)
        self._apply_policy(clusters)

    def note_verdict(self, event: Event) -> None:
        if event.verdict:
            self._verdicts[event.cluster_name or self._only_cluster] = event.verdict

    def verdict_of(self, tracked: TrackedIncident) -> Verdict | None:
        return self._verdicts.get(tracked.cluster)

    def _members_of(self, tracked: TrackedIncident) -> Sequence[MemberState]:
        return verdict.members if (verdict := self.verdict_of(tracked)) else ()

    def follow(self, event: Event) -> None:
        """Queue an event for the receivers that are to get it now."""
        cluster = event.cluster_name or self._only_cluster
        if event.incident:
            new = TrackedIncident(cluster, event)
            if new.group and len(self._labels) > 1:
                new.held_until = self._queue.clock.now() + GROUP_WAIT_SECONDS
            if event.kind is EventKind.CLOSED and new.record_key not in self._tracked:
                self._assume_sent(new)
            self._advance(self._tracked.setdefault(new.record_key, new), event)
            return
        if event.verdict and (event.verdict.margin or 0) < 0:
            self._without_quorum.add(cluster)
            self._outdated = True
        elif event.verdict:
            self._without_quorum.discard(cluster)
        for name, receiver in self._receivers.items():
            if event.kind in receiver.wants:
                self._queue.put(name, encode_event(event))

    def catch_up(self) -> None:
        """Send reminders, and what the policy, a silence or the old configuration has kept back."""
        now, silences = self._queue.clock.now(), self.silences.active()
        recheck_all = self._outdated or silences != self._applied_silences
        self._outdated, self._applied_silences = False, silences
        started, self._start_was_queued = self._start_was_queued, False
        clusters = set()
        for tracked in self._tracked.values():
            released = 0 < tracked.held_until <= now
            if released:
                tracked.held_until = 0.0
            # A failing receiver affects more clusters as their messages get stuck.
            if recheck_all or released or (started and tracked.agent):
                self._notify(tracked, now)
                clusters.add(tracked.cluster)
            elif any(last.state.quiet_since for last in tracked.sent.values()):
                clusters.add(tracked.cluster)
        self._apply_policy(clusters)
        for name, receiver in self._receivers.items():
            # Reminders must not pile up while a receiver is down.
            if receiver.repeat_seconds and not (receiver.retired or self._queue[name].entries):
                for tracked in due_reminders(
                    receiver, self._tracked.values(), now, self.is_silenced
                ):
                    self.remind(tracked, name, now)

    def _apply_policy(self, clusters: Iterable[str]) -> None:
        by_cluster: dict[str, list[TrackedIncident]] = {name: [] for name in sorted(clusters)}
        for tracked in self._tracked.values() if by_cluster else ():
            if tracked.cluster in by_cluster:
                by_cluster[tracked.cluster].append(tracked)
        waiting = {name: one for name, one in self._receivers.items() if one.follows_policy}
        for incidents in by_cluster.values():
            for name, receiver in waiting.items():
                PolicyStage(self, name, receiver, incidents, self._queue.clock.now()).run()
            for tracked in incidents:
                if not (tracked.incident.open or tracked.sent):
                    del self._tracked[tracked.record_key]
                    self._queue.save_record(_RECORD, tracked.record_key, None)

    def remind(self, tracked: TrackedIncident, name: str, at: float) -> None:
        last = tracked.sent[name]
        message = _in_thread_of(last, tracked.event)
        differs = _diagnosis(message.about) != _diagnosis(last.about)
        is_milder = message.about.severity < last.about.severity
        if differs and not is_milder and self._receivers[name].follows_policy:
            message = last  # the policy has not passed the change
        self.send(tracked, name, replace(message, kind=EventKind.CHANGED, at=at, reminder=True))

    def _refreshed(self, incident: Incident) -> TrackedIncident:
        now, name = self._queue.clock.now(), incident.cluster_name
        event = Event(EventKind.CHANGED, now, incident.cluster, incident, cluster_name=name)
        new = TrackedIncident(name or self._only_cluster, event, held_until=now + SETTLE_SECONDS)
        tracked = self._tracked.setdefault(new.record_key, new)
        before = tracked.incident
        self._outdated |= (incident.cause, incident.effects) != (before.cause, before.effects)
        tracked.event = replace(tracked.event, incident=incident, cluster_name=name)
        self.episodes.record(tracked.cluster, incident)
        if _stage_of_episode(incident) != _stage_of_episode(before):
            self.episodes.save(tracked.cluster)
            self.save(tracked)
        return tracked

    def _assume_sent(self, tracked: TrackedIncident) -> None:
        for name, receiver in self._receivers.items():
            episode = tracked.incident.episode
            still_waited = receiver.follows_policy and episode and episode.short
            if self.wants(receiver, tracked) and not still_waited:
                first = self.first_message(tracked, name, tracked.incident.opened_at)
                alert, keys = AlertIdentity.of(first.about), self._alert_keys(tracked, name, first)
                tracked.sent[name] = replace(first, alert=alert, keys=keys)
        self.save(tracked)

    def _advance(self, tracked: TrackedIncident, event: Event) -> None:
        tracked.event = event
        if tracked.incident.episode:
            self.episodes.record(tracked.cluster, tracked.incident)
            self.episodes.save(tracked.cluster)
        if not tracked.group:
            tracked.held_until = 0.0
        tracked.behind = set(tracked.sent)
        # A silence may begin and end between two calls of ``catch_up``.
        self._outdated |= self.silences.active() != self._applied_silences
        self._notify(tracked, event.at)
        self.save(tracked)
        self._apply_policy([tracked.cluster])

    def _notify(self, tracked: TrackedIncident, at: float) -> None:
        """Send the start, the latest change or the end to the receivers without waits."""
        incident, silenced = tracked.incident, self.is_silenced(tracked)
        if incident.open and incident.severity > Severity.INFO:
            self.withhold(
                tracked,
                withheld.ALL_RECEIVERS,
                self._reason_to_withhold(tracked, silenced=silenced),
            )
        is_over = not incident.open or bool(incident.accepted)
        for name, receiver in self._receivers.items():
            if receiver.follows_policy:
                continue
            last = tracked.sent.get(name)
            muted = silenced and not (last and is_no_longer_critical(last.about, incident))
            if is_over or incident.severity < receiver.effective_min_severity:
                self._end(tracked, name)
            elif not (tracked.held_until or muted or receiver.retired):
                self._start_or_update(tracked, name, at)

    def _start_or_update(self, tracked: TrackedIncident, name: str, at: float) -> None:
        receiver, last = self._receivers[name], tracked.sent.get(name)
        if last is None:
            if self.wants(receiver, tracked) and not self.group_was_sent(tracked, name):
                self.send(tracked, name, self.first_message(tracked, name, at))
        # New damage to the data may be only an effect, which no event announces.
        elif name in tracked.behind or (
            receiver.has_alerts and is_worse(last.about, tracked.incident)
        ):
            change = replace(tracked.event, kind=EventKind.CHANGED, at=at)
            self.send(tracked, name, _in_thread_of(last, change))

    def _reason_to_withhold(
        self, tracked: TrackedIncident, *, silenced: bool
    ) -> withheld.Withheld | None:
        """Return what keeps an incident from all receivers."""
        if tracked.incident.accepted:
            return withheld.accepted(tracked.incident)
        if not any(self.wants(receiver, tracked) for receiver in self._receivers.values()):
            return None if tracked.sent else withheld.UNROUTED
        return withheld.SILENCED if silenced else None

    def withhold(
        self, tracked: TrackedIncident, name: str, reason: withheld.Withheld | None
    ) -> None:
        if name not in tracked.sent:
            self._receipts.withhold(tracked.event.cluster_name, tracked.incident.id, name, reason)

    def send(self, tracked: TrackedIncident, name: str, message: Notification) -> None:
        message = _with_alert_identity(message, tracked.sent.get(name))
        message = replace(
            message,
            keys=self._alert_keys(tracked, name, message),
            present=present_during(message.about, self.verdict_of(tracked)),
        )
        self._queue.put(name, encode_event(message))
        self._start_was_queued |= message.kind is EventKind.OPENED
        tracked.sent[name] = message
        tracked.behind.discard(name)
        self.save(tracked)

    def _alert_keys(self, tracked: TrackedIncident, name: str, message: Notification) -> AlertKeys:
        """Return the keys of a thread's next message, with a new one if the problem is worse."""
        last = tracked.sent.get(name)
        if last and not is_worse(last.about, message.about):
            return last.keys
        used = {key for sent in self.sent_to(name) for key in sent.all_alert_keys}
        told, waits = tracked.with_incident(message.about), self._receivers[name].follows_policy
        key = unused_key(told.alert_key(joins_outages=waits), used)
        return last.keys.followed_by(key) if last else AlertKeys(key)

    def first_message(self, tracked: TrackedIncident, name: str, at: float) -> Notification:
        incident, key = self._with_group(tracked, self._receivers[name]), tracked.fault_key()
        # Another open incident may have begun with this cause and subject.
        if any(last.thread.key == key for last in self.sent_to(name)):
            key += f"-{round(incident.opened_at * 1000)}"
        thread = NotificationThread(
            key=key,
            cluster=tracked.cluster or incident.cluster,
            summary=incident.title,
            at=at,
            labels=self._labels.get(tracked.cluster, {}),
            url=self.url_of(tracked),
            name=tracked.cluster,
            location=location_of(incident, self._members_of(tracked)),
        )
        if not (tracked.cluster or tracked.agent):
            members = ((one.name, one.endpoint) for one in self._members_of(tracked))
            alias = self._contexts.get(tracked.cluster) or alias_of(members)
            thread = replace(thread, alias=alias)
        if host := tracked.agent:
            thread = replace(thread, cluster=f"agent {host}", agent=host, name="", labels={})
        event = replace(tracked.event, kind=EventKind.OPENED, at=at, incident=incident)
        return Notification.of(event, thread)

    def url_of(self, tracked: TrackedIncident) -> str:
        return incident_url(self.external_url, tracked.cluster, tracked.incident.id)

    def _end(self, tracked: TrackedIncident, name: str) -> None:
        last, event, current = tracked.sent.get(name), tracked.event, tracked.incident
        if last is None:
            return
        if current.accepted:
            end = accepted_end(last.about, current)
            event = closing_event(end, event.at, end.note)
        # A note may stay for days, so for people the incident is over when only a note is left.
        elif self._receivers[name].pages and current.severity is Severity.INFO:
            note = current.note or f"Only a note is left: {current.summary}."
            event = closing_event(replace(last.about, ended_by=current.ended_by), event.at, note)
        self.send_end(tracked, name, _in_thread_of(last, event))

    def send_end(self, tracked: TrackedIncident, name: str, message: Notification) -> None:
        last = tracked.sent[name]
        message = replace(message, alert=last.alert, keys=last.keys)
        if not (tracked.agent or message.about.merged_into):
            of_cluster = (one for one in self._open if one.cluster == tracked.cluster)
            others = [one.incident for one in of_cluster if one is not tracked and not one.agent]
            message = replace(message, present=present_at_end(self.verdict_of(tracked), others))
        # Of what was over when it was reported, only a receiver with alerts needs the end.
        was_over = message.about.cause == GAP_CAUSE or last.state.past
        if not (was_over and self._receivers[name].summarizes):
            self._queue.put(name, encode_event(message))
        del tracked.sent[name]
        self.save(tracked)
        for other in self._rest_of_group(tracked):
            other.held_until = self._queue.clock.now() + SETTLE_SECONDS

    def wants(self, receiver: ReceiverQueue, tracked: TrackedIncident) -> bool:
        return (
            EventKind.OPENED in receiver.wants
            and not receiver.retired
            and not tracked.incident.accepted
            and tracked.incident.severity >= receiver.effective_min_severity
            and self._matches(receiver, tracked)
        )

    def _matches(self, receiver: ReceiverQueue, tracked: TrackedIncident) -> bool:
        if not tracked.agent:
            return all_match(receiver.matchers, self._labels_of(tracked))
        routes = agent_routes(tracked, self._receivers, self._labels, self._tracked.values())
        return any(all_match(receiver.matchers, labels) for labels in routes)

    def is_silenced(self, tracked: TrackedIncident) -> bool:
        labels, protected = self._labels_of(tracked), self._protected(tracked)
        return any(
            all_match(silence.matchers, labels) and not silence.unnamed_causes(protected)
            for silence in self.silences.active()
        )

    def _labels_of(self, tracked: TrackedIncident) -> dict[str, str]:
        return {**self._labels.get(tracked.cluster, {}), **tracked.built_in_labels()}

    def _protected(self, tracked: TrackedIncident) -> frozenset[str]:
        return tracked.protected_causes(quorum_lost=tracked.cluster in self._without_quorum)

    def _rest_of_group(self, tracked: TrackedIncident) -> Iterator[TrackedIncident]:
        if group := tracked.group:
            others = (one for one in self._open if one.record_key != tracked.record_key)
            yield from (one for one in others if one.group == group)

    def group_was_sent(self, tracked: TrackedIncident, name: str) -> bool:
        return any(name in other.sent for other in self._rest_of_group(tracked))

    def _with_group(self, tracked: TrackedIncident, receiver: ReceiverQueue) -> Incident:
        """Return the incident; its summary lists the other clusters that it stands for."""
        others = sorted(o.cluster for o in self._rest_of_group(tracked) if self.wants(receiver, o))
        if not others:
            return tracked.incident
        also = f"{len(others) + 1} clusters in all, also {truncate_middle(', '.join(others), 200)}"
        return replace(tracked.incident, summary=f"{tracked.incident.summary} ({also})")

    def save(self, tracked: TrackedIncident) -> None:
        self._queue.save_record(_RECORD, tracked.record_key, tracked)


def _in_thread_of(last: Notification, event: Event) -> Notification:
    """Return the event under the id that the receiver knows, which may be an earlier incident's."""
    message = Notification.of(event, last.thread)
    incident = replace(message.about, id=last.about.id, since=last.about.since)
    return replace(message, incident=incident, state=last.state)


def _with_alert_identity(message: Notification, last: Notification | None) -> Notification:
    kept = last and is_same_alert(last.about, message.about) and last.alert
    return replace(message, alert=kept or AlertIdentity.of(message.about))


def _diagnosis(incident: Incident) -> tuple[object, ...]:
    return incident.fault, incident.severity


def _stage_of_episode(incident: Incident) -> tuple[object, ...]:
    """Return what a restarted agent must know. That the episode grows is not worth a write."""
    if (episode := incident.episode) is None:
        return ()
    return episode.span.since, episode.critical and episode.critical.since, episode.ongoing
