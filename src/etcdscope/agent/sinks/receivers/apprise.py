"""Apprise, an optional library that notifies Telegram, Discord, Matrix and many other services."""

import logging
import re
from collections.abc import Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, unquote

from etcdscope.agent.sinks.alert_keys import ReplacedAlerts
from etcdscope.agent.sinks.chat_text import fitting_lines, heading_of
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import (
    RejectedError,
    numbered,
    urls_in,
)
from etcdscope.agent.sinks.notification import Message, Notification
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.extras import missing_extra
from etcdscope.inputs.urls import without_invisible
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind
from etcdscope.model.protocols import Clock
from etcdscope.model.text.printable import MAX_LINE_CHARS, one_line
from etcdscope.model.text.redact import without_secrets
from etcdscope.runtime.threads import in_thread

if TYPE_CHECKING:
    import apprise

TIMEOUT_SECONDS: Final = 60.0
MAX_TITLE_CHARACTERS: Final = 250
# Apprise joins title and body, and may add markup for the service.
_RESERVED_CHARACTERS: Final = 16
_TYPES: Final = {None: "success", Severity.WARNING: "warning", Severity.CRITICAL: "failure"}
# The service is unknown, so a space breaks all usual forms of mentions, tags and hidden links.
_MARKUP: Final = re.compile(r"@(?=\w)|<(?=[\w!@#/])|\](?=\()")
# What the plugins for pagers call the key of an alert in a URL, and other names for the same.
_KEY_PARAMETERS: Final = ("dedup", "entity_id", "alias")
_KEY_SYNONYMS: Final = ("external_id", "id")
# With this action, a plugin opens an alert for a warning or a failure, and resolves it on success.
_MAP: Final = "action=map"


@receiver
@dataclass(frozen=True, kw_only=True)
class AppriseOptions:
    """Incidents as notifications of any service that Apprise supports."""

    apprise: tuple[str, ...] = field(
        default=(),
        metadata={
            "help": "Apprise URL of another service, such as tgram://TOKEN/CHAT; repeatable."
        },
    )
    apprise_file: Path | None = field(
        default=None, metadata={"help": "File with URLs for --apprise, one per line."}
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:  # noqa: ARG002
        urls = (
            *map(without_invisible, self.apprise),
            *urls_in("--apprise-file", self.apprise_file),
        )
        for number, url in enumerate(urls, 1):
            service, name = _service(url, number), numbered("apprise", number)
            chat = AppriseSink(service, url, name)
            parameter = _key_parameter(service, url)
            sink = ApprisePager(chat, url, parameter) if parameter else chat
            yield ReceiverQueue(
                sink, timeout=TIMEOUT_SECONDS, pages=True, summarizes=not parameter, destination=url
            )


class _Collector(logging.Handler):
    """Keeps the warnings of the current delivery: Apprise logs why it failed, with secrets."""

    def emit(self, record: logging.LogRecord) -> None:
        _warnings.get([]).append(record.getMessage())


_warnings: Final = ContextVar[list[str]]("warnings")
_collector: Final = _Collector(logging.WARNING)


def _service(url: str, number: int) -> "apprise.Apprise":
    try:
        import apprise  # noqa: PLC0415  # an extra
    except ImportError:
        raise missing_extra("apprise", "--apprise") from None
    for name in ("apprise", "urllib3"):
        logging.getLogger(name).propagate = False
        logging.getLogger(name).addHandler(_collector)
    service = apprise.Apprise(asset=apprise.AppriseAsset(app_id="etcdscope", async_mode=False))
    if not service.add(url):
        raise SettingsError(f"--apprise: URL number {number} is not a valid Apprise URL.")
    return service


def _key_parameter(service: "apprise.Apprise", url: str) -> str:
    """Return the parameter for the key of an alert; empty for a chat, or with a fixed action."""
    arguments: dict[str, Any] = service[0].template_args
    actions = [word for word in _parameters(url) if word.startswith("action=")]
    if "map" not in arguments.get("action", {}).get("values", ()) or {*actions} - {_MAP}:
        return ""
    return next((name for name in _KEY_PARAMETERS if name in arguments), "")


def _parameters(url: str) -> list[str]:
    return [word for word in url.partition("?")[2].split("&") if word]


class AppriseSink:
    """Sends each message by itself, as to a chat."""

    def __init__(self, service: "apprise.Apprise", url: str, name: str) -> None:
        self.name = name
        self._service = service
        parts = re.split(r"[/:@?&=]", url.partition("://")[2])
        self._secrets = [form for part in parts if len(part) > 3 for form in (part, unquote(part))]

    async def deliver(self, messages: Sequence[Message]) -> None:
        await in_thread(lambda: self._notify(messages))

    def _notify(self, messages: Sequence[Message]) -> None:
        for message in messages:
            self.send(self._service, message, heading_of(message).severity)

    def send(self, service: "apprise.Apprise", message: Message, severity: Severity | None) -> None:
        """Send a message; without a severity, as a success. It blocks."""
        _warnings.set(["the service did not accept it"])
        title, body = self._title_and_body(message)
        if not service.notify(
            title=title, body=body, notify_type=_TYPES[severity], body_format="text"
        ):
            redacted = one_line(without_secrets(_warnings.get()[-1], self._secrets), 200)
            # Apprise does not say whether the message or the service is at fault.
            raise RejectedError(f"{self.name} failed: {redacted}")

    def _title_and_body(self, message: Message) -> tuple[str, str]:
        """Return title and body within the limit of the service, which may count both together."""
        heading, plugin = heading_of(message), self._service[0]
        max_length = plugin.body_maxlen - _RESERVED_CHARACTERS
        if plugin.overflow_mode == "split":  # the URL asks for several messages instead
            max_length = max(max_length, MAX_LINE_CHARS)
        max_title = min(plugin.title_maxlen or max_length, max_length * 2 // 3)
        title = one_line(_defuse_markup(heading.title), max_title)
        max_length -= len(title)
        url = heading.url if len(heading.url) <= max_length // 2 else ""

        def body(lines: Sequence[str]) -> str:
            return "\n".join(line for line in (url, *map(_defuse_markup, lines)) if line)

        fitting = body(fitting_lines(message, lambda lines: len(body(lines)) <= max_length))
        return title, fitting or one_line(
            _defuse_markup(heading.title), max_length
        )  # Apprise needs a body


class ApprisePager:
    """Opens and resolves alerts under their keys. Apprise takes a key only as a part of the URL."""

    def __init__(self, sender: AppriseSink, url: str, key_parameter: str) -> None:
        self.name = sender.name
        self._sender = sender
        self._url = url
        self._key_parameter = key_parameter
        self._replaced = ReplacedAlerts()
        # By key. The plugins for Opsgenie and Jira close only alerts that they have opened.
        self._services: dict[str, apprise.Apprise] = {}

    async def deliver(self, messages: Sequence[Notification]) -> None:
        for message in messages:
            thread, keys = message.thread.key, message.keys
            if message.kind is not EventKind.CLOSED:
                await self._send(keys.current, message, message.about.severity)
            for replaced in self._replaced.unresolved(thread, keys):
                await self._send(replaced, message, None)
                self._replaced.mark_resolved(thread, replaced)
            if message.kind is EventKind.CLOSED:
                await self._send(keys.current, message, None)
                self._replaced.forget(thread)

    async def _send(self, key: str, message: Notification, severity: Severity | None) -> None:
        if key not in self._services:
            self._services[key] = _service(self._url_with(key), 1)
        service = self._services[key]
        await in_thread(lambda: self._sender.send(service, message, severity))
        if severity is None:
            del self._services[key]

    def _url_with(self, key: str) -> str:
        """With an empty key, the alert has that of the URL, or one that the plugin chooses."""
        parameters = [*_parameters(self._url), _MAP]
        if key:
            names = (self._key_parameter, *_KEY_SYNONYMS)
            parameters = [word for word in parameters if word.partition("=")[0] not in names]
            parameters.append(f"{self._key_parameter}={quote(key, safe='')}")
        return f"{self._url.partition('?')[0]}?{'&'.join(parameters)}"


def _defuse_markup(text: str) -> str:
    return _MARKUP.sub(r"\g<0> ", text)
