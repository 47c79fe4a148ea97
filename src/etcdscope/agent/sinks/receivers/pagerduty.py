"""PagerDuty: an alert for each incident, and a new one if it gets worse.

It uses the Events API v2:
https://github.com/PagerDuty/api-schema/blob/main/reference/events-v2/openapiv3.json
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import msgspec

from etcdscope.agent.sinks.alert_keys import ReplacedAlerts
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import (
    Post,
    Receiver,
    RefusedError,
    Secret,
    checked_secret,
    receivers_at,
)
from etcdscope.agent.sinks.notification import Notification
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.agent.sinks.wording import reasons
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.incident import EventKind
from etcdscope.model.protocols import Clock, DeliveryError
from etcdscope.model.public.reshaping import moment
from etcdscope.model.text.formatting import numbered_steps
from etcdscope.model.text.printable import one_line

EVENTS_URL: Final = "https://events.pagerduty.com/v2/enqueue"
KEY_LENGTH: Final = 32
MAX_SUMMARY: Final = 1_024
# An open alert is triggered again, because the other agent of a pair may have resolved it.
RESEND_SECONDS: Final = 60.0
# PagerDuty accepts about 120 events a minute for each key. A pair of agents resends half as many.
RESEND_SPACING_SECONDS: Final = 2.0
# With these, an event stays below PagerDuty's 512 kB even at four bytes a character.
_MAX_ITEMS: Final = 30
_MAX_TEXT: Final = 1_000


@receiver
@dataclass(frozen=True, kw_only=True)
class PagerDutyOptions:
    """Incidents as alerts of a PagerDuty service."""

    pagerduty_key_file: Path | None = field(
        default=None,
        metadata={"help": "File with the integration key of a PagerDuty service (Events API v2)."},
    )
    pagerduty_key: str | None = field(
        default=None, repr=False, metadata={"help": "The integration key itself.", "secret": True}
    )
    pagerduty_url: str | None = field(
        default=None,
        metadata={"help": f"URL of the Events API. Default: {EVENTS_URL}.", "inherited": True},
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        key = checked_secret("--pagerduty-key-file", self.pagerduty_key_file, self.pagerduty_key)
        api, *_ = receivers_at("--pagerduty-url", [self.pagerduty_url or EVENTS_URL])
        if not key:
            return
        if (length := len(key.read())) != KEY_LENGTH:
            option = f"--pagerduty-key-file {key.file}" if key.file else "pagerduty-key"
            raise SettingsError(
                f"{option}: an integration key has {KEY_LENGTH} characters, but this one has"
                f" {length}. Copy it from the service's Events API v2 integration."
            )
        sink = PagerDutySink(api, key, clock)
        yield ReceiverQueue(
            sink,
            pages=True,
            destination=key.read(),
            resume=sink.resume,
            repeat_seconds=RESEND_SECONDS,
            repeat_spacing_seconds=RESEND_SPACING_SECONDS,
        ).using_post(sink.post)


class _WrongKeyError(DeliveryError):
    """PagerDuty does not know the integration key."""


class PagerDutySink:
    """Triggers and resolves alerts. A repeated event has the same key, and opens no other alert.

    The key file may change during an incident. The resolve goes to every key that got a trigger.
    """

    name = "pagerduty"

    def __init__(self, api: Receiver, key: Secret, clock: Clock) -> None:
        self.post = Post(api)
        self._key = key
        self._first_key = key.read()
        self._clock = clock
        self._triggered: dict[str, set[str]] = {}  # integration keys by dedup_key
        self._replaced = ReplacedAlerts()

    def resume(self, sent: Sequence[Notification]) -> None:
        for last in sent:
            self._triggered.setdefault(last.keys.current, {self._first_key})

    async def deliver(self, messages: Sequence[Notification]) -> None:
        for message in messages:
            key, thread = self._key.read(), message.thread.key
            # The new alert comes first, so that there is no moment without one.
            if message.kind is not EventKind.CLOSED:
                # A request that fails may have arrived all the same.
                self._triggered.setdefault(message.keys.current, set()).add(key)
                await self._send(_trigger(message), key)
            for replaced in self._replaced.unresolved(thread, message.keys):
                await self._resolve(replaced, key)
                self._replaced.mark_resolved(thread, replaced)
            if message.kind is EventKind.CLOSED:
                await self._resolve(message.keys.current, key)
                self._replaced.forget(thread)

    async def _resolve(self, dedup_key: str, current_key: str) -> None:
        event = {"event_action": "resolve", "dedup_key": dedup_key}
        for key in sorted(self._triggered.get(dedup_key, {current_key})):
            try:
                await self._send(event, key)
            except _WrongKeyError:
                if key == current_key:
                    raise
                # The former key was revoked, so the new one may belong to the same service.
                await self._send(event, current_key)
        self._triggered.pop(dedup_key, None)

    async def _send(self, event: dict[str, Any], key: str) -> None:
        body = msgspec.json.encode({"routing_key": key, **event})
        try:
            await self.post.send(body, {}, self._clock.now(), secret=key)
        except RefusedError as error:
            # A wrong key is a 400 too, but the page must wait until it is corrected.
            if re.search("routing.key", str(error), re.IGNORECASE):
                raise _WrongKeyError(f"{self.post.origin} rejects the integration key") from None
            raise


def _trigger(message: Notification) -> dict[str, Any]:
    incident, thread = message.about, message.thread
    labels = [*thread.labels.items()][:_MAX_ITEMS]
    return {
        "event_action": "trigger",
        "dedup_key": message.keys.current,
        "client": "etcdscope",
        **({"client_url": thread.url} if thread.url else {}),
        "links": [{"href": thread.url, "text": "Incident in etcdscope"}] if thread.url else [],
        "payload": {
            "summary": one_line(f"{message.cluster_title}: {incident.title}", MAX_SUMMARY),
            "source": one_line(thread.cluster, 255),
            "severity": str(incident.severity),
            "timestamp": moment(incident.since),
            "component": "etcd",
            "class": incident.cause,
            "custom_details": {
                "cause": incident.cause,
                "summary": one_line(incident.summary, _MAX_TEXT),
                "impact": one_line(incident.impact),
                "evidence": _bounded(reasons(incident)),
                "steps": _bounded(numbered_steps(incident.runbook, "$ {}")),
                "labels": {one_line(k, 255): one_line(v, _MAX_TEXT) for k, v in labels},
                "incident": one_line(incident.id, _MAX_TEXT),
            },
        },
    }


def _bounded(lines: Iterator[str]) -> list[str]:
    return [one_line(line, _MAX_TEXT) for line in lines][:_MAX_ITEMS]
