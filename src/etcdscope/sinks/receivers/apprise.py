"""Apprise, an optional library that notifies Telegram, Discord, Matrix and many other services."""

import logging
import re
from collections.abc import Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import unquote

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.extras import missing_extra
from etcdscope.inputs.urls import without_invisible
from etcdscope.model.finding import Severity
from etcdscope.model.protocols import Clock
from etcdscope.model.text.printable import MAX_LINE_CHARS, one_line
from etcdscope.model.text.redact import without_secrets
from etcdscope.runtime.threads import in_thread
from etcdscope.sinks.chat_text import fitting_lines, heading_of
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.http import (
    RejectedError,
    numbered,
    urls_in,
)
from etcdscope.sinks.notification import Message
from etcdscope.sinks.receivers import receiver

if TYPE_CHECKING:
    import apprise

TIMEOUT_SECONDS: Final = 60.0
MAX_TITLE_CHARACTERS: Final = 250
# Apprise joins title and body, and may add markup for the service.
_RESERVED_CHARACTERS: Final = 16
_TYPES: Final = {None: "success", Severity.WARNING: "warning", Severity.CRITICAL: "failure"}
# The service is unknown, so a space breaks all usual forms of mentions, tags and hidden links.
_MARKUP: Final = re.compile(r"@(?=\w)|<(?=[\w!@#/])|\](?=\()")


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
            sink = AppriseSink(_service(url, number), url, numbered("apprise", number))
            yield ReceiverQueue(
                sink, timeout=TIMEOUT_SECONDS, pages=True, summarizes=True, destination=url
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


class AppriseSink:
    def __init__(self, service: "apprise.Apprise", url: str, name: str) -> None:
        self.name = name
        self._service = service
        parts = re.split(r"[/:@?&=]", url.partition("://")[2])
        self._secrets = [form for part in parts if len(part) > 3 for form in (part, unquote(part))]

    async def deliver(self, messages: Sequence[Message]) -> None:
        await in_thread(lambda: self._notify(messages))

    def _notify(self, messages: Sequence[Message]) -> None:
        _warnings.set(["the service did not accept it"])
        for message in messages:
            title, body = self._title_and_body(message)
            sent = self._service.notify(
                title=title,
                body=body,
                notify_type=_TYPES[heading_of(message).severity],
                body_format="text",
            )
            if not sent:
                reason = _warnings.get()[-1]
                redacted = one_line(without_secrets(reason, self._secrets), 200)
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
            return "\n".join(line for line in (*map(_defuse_markup, lines), url) if line)

        fitting = body(fitting_lines(message, lambda lines: len(body(lines)) <= max_length))
        return title, fitting or one_line(
            _defuse_markup(heading.title), max_length
        )  # Apprise needs a body


def _defuse_markup(text: str) -> str:
    return _MARKUP.sub(r"\g<0> ", text)
