"""Alertmanager: incidents as alerts, which are sent again until they are resolved.

Alertmanager identifies an alert by its labels. They describe the fault and its subject, not the
agent, so that several agents that watch one cluster create one alert. ``cluster`` is etcd's cluster
id. ``cluster_name`` is the user's name for it; all agents must use the same names. A failure of the
agent itself has the label ``agent`` instead. One outage keeps its labels, and
``alert_identity.py`` says when they change. One request then resolves the old alert and creates the
new one, and the annotations ``became`` and ``was`` link them.

An alert expires four resend intervals after it was last sent. It therefore survives a restart of
the agent, and resolves by itself if the agent is gone. Alertmanager forgets alerts when it
restarts; the next resend restores them.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

import msgspec

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import Post, Receiver, RefusedError, named_by_host, receivers_at
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind, Incident
from etcdscope.model.protocols import Clock
from etcdscope.model.public.contract import subject_object
from etcdscope.model.public.reshaping import moment
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import numbered_steps, share
from etcdscope.model.text.incident_body import Topic, incident_body
from etcdscope.model.text.labels import prometheus_labels
from etcdscope.model.text.printable import one_line

API: Final = "/api/v2/alerts"
EXPIRY_RESENDS: Final = 4
# One request covers this many events; it contains all open incidents in any case.
_BATCH_SIZE: Final = 1_000

Labels = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class AlertmanagerSettings:
    """The Alertmanagers of one HA group, and what to send them."""

    receivers: tuple[Receiver, ...]
    resend_seconds: float = 60.0
    min_severity: Severity = Severity.WARNING
    timeout_seconds: float = 10.0


@receiver
@dataclass(frozen=True, kw_only=True)
class AlertmanagerOptions:
    """Incidents as alerts."""

    alertmanager: tuple[str, ...] = field(
        default=(), metadata={"help": "URL of an Alertmanager; repeatable."}
    )

    def queues(self, clock: Clock) -> tuple[ReceiverQueue, ...]:
        return queues_for(
            AlertmanagerSettings(receivers_at("--alertmanager", self.alertmanager)), clock
        )


class Alert(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """One alert in Alertmanager's API."""

    labels: dict[str, str]
    annotations: dict[str, str]
    starts_at: str
    ends_at: str
    generator_url: str = msgspec.field(default="", name="generatorURL")


def queues_for(settings: AlertmanagerSettings, clock: Clock) -> tuple[ReceiverQueue, ...]:
    return tuple(
        _queue(AlertmanagerSink(one, settings, clock, name), settings)
        for name, one in named_by_host("alertmanager", settings.receivers)
    )


def _queue(sink: "AlertmanagerSink", settings: AlertmanagerSettings) -> ReceiverQueue:
    return ReceiverQueue(
        sink,
        batch=_BATCH_SIZE,
        timeout=settings.timeout_seconds,
        resend_seconds=settings.resend_seconds,
        resume=sink.resume,
        min_severity=settings.min_severity,
        alerts=True,
    ).using_post(sink.post)


class AlertmanagerSink:
    """Keeps the alerts of one Alertmanager in line with the open incidents.

    Every request contains all open incidents. ``deliver`` first updates that set, so that a retry
    is harmless, and after an outage Alertmanager gets the current state instead of every event.
    """

    def __init__(
        self, receiver: Receiver, settings: AlertmanagerSettings, clock: Clock, name: str = ""
    ) -> None:
        receiver = receiver.without_userinfo()
        url = receiver.url.rstrip("/").removesuffix(API) + API
        self.post = Post(replace(receiver, url=url))
        self.name = name or f"alertmanager {self.post.origin}"
        self.settings = settings
        self.clock = clock
        self._open: dict[str, Incident] = {}
        self._ended: dict[str, Incident] = {}
        self._latest: dict[str, Notification] = {}
        self._previous_names: dict[str, str] = {}
        self._sent: dict[Labels, Incident] = {}

    def resume(self, sent: Sequence[Notification]) -> None:
        """Continue with these incidents."""
        incidents = [last.about for last in sent]
        self._latest |= {last.about.id: last for last in sent}
        self._open |= {i.id: i for i in incidents if i.severity >= self.settings.min_severity}
        self._sent |= {self._labels(i): i for i in self._open.values()}

    async def deliver(self, messages: Sequence[Notification]) -> None:
        """Send open and resolved alerts. Errors: ``DeliveryError``."""
        for event in messages:
            if event.incident is not None:
                self._update(event, event.incident)
        firing = {self._labels(i): i for i in reversed(list(self._open.values()))}
        alerts = self._alerts(firing)
        self._sent |= firing  # a request that fails may have arrived all the same
        try:
            if alerts:
                await self.post.send(msgspec.json.encode(alerts), {}, self.clock.now())
        except RefusedError:  # Alertmanager has accepted the valid ones
            self._mark_sent(firing)
            raise
        self._mark_sent(firing)

    def _update(self, event: Notification, incident: Incident) -> None:
        self._latest[incident.id] = event
        if event.kind is EventKind.CLOSED or incident.severity < self.settings.min_severity:
            self._open.pop(incident.id, None)
            self._ended[incident.id] = incident
        else:
            self._open[incident.id] = incident

    def _alerts(self, firing: Mapping[Labels, Incident]) -> list[Alert]:
        """Return resolved alerts, then open ones, each set of labels once."""
        now = self.clock.now()
        previous_labels = {i.id: labels for labels, i in self._sent.items()}
        alerts: dict[Labels, Alert] = {}
        for labels, incident in self._sent.items():
            ended = self._ended.get(incident.id, incident)
            current_labels = self._labels(self._open.get(incident.id, ended))
            became = _alert_name(current_labels) if current_labels != labels else ""
            ends_at = min(ended.closed_at or now, now)
            alerts[labels] = self._alert(labels, ended, ends_at, became=became)
        for incident in self._ended.values():  # alerts of the previous run, or never sent
            labels = self._labels(incident)
            if labels not in alerts and incident.severity >= self.settings.min_severity:
                alerts[labels] = self._alert(labels, incident, min(incident.closed_at or now, now))
        lifetime = EXPIRY_RESENDS * self.settings.resend_seconds
        for labels, incident in firing.items():
            if previous_labels.get(incident.id, labels) != labels:
                self._previous_names[incident.id] = _alert_name(previous_labels[incident.id])
            was = self._previous_names.get(incident.id, "")
            alerts[labels] = self._alert(labels, incident, now + lifetime, was=was)
        return list(alerts.values())

    def _mark_sent(self, firing: Mapping[Labels, Incident]) -> None:
        """Remember which alerts Alertmanager has now."""
        self._sent = dict(firing)
        self._previous_names = {k: v for k, v in self._previous_names.items() if k in self._open}
        self._latest = {k: v for k, v in self._latest.items() if k in self._open}
        self._ended.clear()

    def _labels(self, incident: Incident) -> Labels:
        """Return the labels. All agents use the same ones for the same fault."""
        latest = self._latest[incident.id]
        thread, alert = latest.thread, latest.alert
        assert alert is not None
        subject = msgspec.to_builtins(subject_object(alert.subject, incident.names))
        cluster = {
            "cluster": incident.cluster,
            "cluster_name": incident.cluster_name or thread.name,
        }
        labels = {
            **prometheus_labels(thread.labels),
            "alertname": alert.cause,
            "job": "etcdscope",
            "severity": str(incident.severity),
            "damage": ",".join(alert.damage),
            **({"agent": thread.agent} if thread.agent else cluster),
            "subject": subject.pop("kind"),
            **subject,
        }
        return tuple(sorted((k, one_line(v)) for k, v in labels.items() if v))

    def _alert(
        self, labels: Labels, incident: Incident, ends_at: float, *, was: str = "", became: str = ""
    ) -> Alert:
        # Alertmanager compares with its own clock. If that differs from ours, an open alert must
        # not look resolved, nor a resolved one open.
        firing = ends_at > self.clock.now()
        ends_at += max(self.post.clock_offset, 0.0) if firing else min(self.post.clock_offset, 0.0)
        return Alert(
            labels=dict(labels),
            annotations=annotations(incident, was=was, became=became),
            starts_at=moment(min(incident.since, ends_at)),
            ends_at=moment(ends_at),
            generator_url=self._latest[incident.id].thread.url,
        )


def annotations(incident: Incident, *, was: str = "", became: str = "") -> dict[str, str]:
    """Return the texts for humans, which do not identify the alert."""
    body = incident_body(incident)
    texts = {
        "summary": incident.title,
        "description": incident.summary,
        "cause": incident.cause,
        "why": "; ".join(body.texts(Topic.EVIDENCE)),
        "ruled_out": "; ".join(body.texts(Topic.RULED_OUT)),
        "alternatives": "; ".join(body.texts(Topic.OTHER_CAUSES)),
        "effects": "; ".join(body.texts(Topic.EFFECTS)),
        "impact": incident.impact,
        "next_test": incident.next_test,
        "confidence": share(incident.confidence, 1),
        "incident": incident.id,
        "was": was,
        "became": became,
        "note": incident.note,
    }
    # Alertmanager's templates do not escape them.
    sanitized = {k: one_line(v) for k, v in texts.items() if v}
    runbook = "\n".join(map(one_line, numbered_steps(incident.runbook)))
    return {**sanitized, "runbook": runbook} if runbook else sanitized


def _alert_name(labels: Labels) -> str:
    named = dict(labels)
    return f"{named['alertname']}, {named['severity']}"
