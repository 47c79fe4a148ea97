"""Webhooks: each event is one POST, a line of ``watch --json`` in an envelope."""

import hashlib
import hmac
import os
import socket
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from etcdscope.agent.sinks.deliver import INCIDENT_EVENTS, ReceiverQueue
from etcdscope.agent.sinks.http import (
    NO_SECRET,
    Post,
    Receiver,
    Secret,
    checked_secret,
    named_by_host,
    receivers_at,
)
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.model.incident import Event, EventKind
from etcdscope.model.protocols import Clock
from etcdscope.model.public import contract
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.public.reshaping import Moment, moment

VERSION: Final = 1
ID_HEADER: Final = "Idempotency-Key"
SIGNATURE_HEADER: Final = "X-Etcdscope-Signature-256"
SECRET_VARIABLE: Final = "ETCDSCOPE_WEBHOOK_SECRET"  # noqa: S105  # its name


@dataclass(frozen=True, slots=True)
class WebhookSettings:
    """One webhook. ``name``: tells webhooks on one host apart. ``secret``: signs the body."""

    receiver: Receiver
    name: str = ""
    secret: Secret = NO_SECRET
    events: frozenset[EventKind] = INCIDENT_EVENTS
    agent: str = field(default_factory=socket.gethostname)
    timeout_seconds: float = 10.0


@receiver
@dataclass(frozen=True, kw_only=True)
class WebhookOptions:
    """Incidents as JSON, posted to a URL."""

    webhook: tuple[str, ...] = field(
        default=(), metadata={"help": "URL that receives every incident as JSON; repeatable."}
    )
    webhook_secret_file: Path | None = field(
        default=None,
        metadata={
            "help": f"File with the secret that signs the requests; default: {SECRET_VARIABLE}."
        },
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        """Yield a queue for each URL. Webhooks on one host are numbered."""
        secret = checked_secret("--webhook-secret-file", self.webhook_secret_file)
        if not secret and os.environ.get(SECRET_VARIABLE):
            secret = Secret(env=SECRET_VARIABLE)
        for name, url in named_by_host("webhook", receivers_at("--webhook", self.webhook)):
            yield queue_for(WebhookSettings(url, name=name, secret=secret), clock)


class Envelope(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The body of a request. A retry sends exactly the same bytes."""

    version: Literal[1]
    id: str
    at: Moment
    agent: str
    event: msgspec.Raw
    labels: dict[str, str] | None = None
    url: str | None = None
    alert_key: str | None = None
    replaced_alert_keys: tuple[str, ...] | None = None


def queue_for(settings: WebhookSettings, clock: Clock) -> ReceiverQueue:
    """Return the queue of one webhook; one event a delivery, so that a retry repeats no other."""
    sink = WebhookSink(settings, clock)
    return ReceiverQueue(
        sink,
        batch=1,
        timeout=settings.timeout_seconds,
        wants=settings.events,
    ).using_post(sink.post)


class WebhookSink:
    """Posts each event at least once. Receivers recognise a repeated event by its id."""

    def __init__(self, settings: WebhookSettings, clock: Clock) -> None:
        self.settings = settings
        self.clock = clock
        self.post = Post(settings.receiver)
        self.name = settings.name or f"webhook {self.post.origin}"

    async def deliver(self, messages: Sequence[Notification]) -> None:
        """Post the events in order. Errors: ``DeliveryError``."""
        for event in messages:
            body, headers = request(event, self.settings)
            await self.post.send(body, headers, self.clock.now())


def request(event: Notification, settings: WebhookSettings) -> tuple[bytes, dict[str, str]]:
    """Return body and headers. Errors: ``DeliveryError`` if the secret cannot be read."""
    event_id = identity(event, settings.agent)
    body = msgspec.json.encode(
        Envelope(
            version=VERSION,
            id=event_id,
            at=moment(event.at),
            agent=settings.agent,
            event=msgspec.Raw(contract.line(event, event.cluster_name)),
            labels=dict(event.thread.labels) or None,
            url=event.thread.url or None,
            alert_key=event.keys.current or None,
            replaced_alert_keys=event.keys.replaced or None,
        )
    )
    headers = {ID_HEADER: event_id}
    if settings.secret:
        key = settings.secret.read().encode()
        headers[SIGNATURE_HEADER] = "sha256=" + hmac.new(key, body, hashlib.sha256).hexdigest()
    return body, headers


def identity(event: Event, agent: str) -> str:
    """Return an id that is unique to this event and agent, also after a restart."""
    subject: object = event.cluster
    if event.incident:
        subject = event.incident.id
    elif event.blind_spot:
        subject = (event.blind_spot.source, event.blind_spot.subject)
    key = msgspec.json.encode((agent, event.cluster, event.kind, event.at, subject))
    return hashlib.sha256(key).hexdigest()[:32]


def schema() -> dict[str, Any]:
    lines = contract.schema()["watch-line.schema.json"]
    envelope = schema_of("webhook", "What etcdscope posts to a webhook", Envelope)
    definition = envelope["$defs"]["Envelope"]
    definition["properties"]["event"] = {"oneOf": lines["oneOf"]}
    return {**envelope, "$defs": {"Envelope": definition, **lines["$defs"]}}
