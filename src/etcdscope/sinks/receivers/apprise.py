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
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind
from etcdscope.model.printable import one_line
from etcdscope.model.protocols import Clock, DeliveryError
from etcdscope.model.redact import without_secrets
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.http import (
    numbered,
    urls_in,
)
from etcdscope.sinks.notification import Notification
from etcdscope.sinks.receivers import receiver
from etcdscope.sinks.wording import details, title
from etcdscope.threads import in_thread

if TYPE_CHECKING:
    import apprise

TIMEOUT_SECONDS: Final = 60.0
_TYPES: Final = {Severity.WARNING: "warning", Severity.CRITICAL: "failure"}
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
        urls = (*self.apprise, *urls_in("--apprise-file", self.apprise_file))
        for number, url in enumerate(urls, 1):
            sink = AppriseSink(_service(url, number), url, numbered("apprise", number))
            yield ReceiverQueue(sink, timeout=TIMEOUT_SECONDS, pages=True, destination=url)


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
        raise SettingsError(
            "--apprise needs the apprise package. Install etcdscope with its extra: [apprise]."
        ) from None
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

    async def deliver(self, messages: Sequence[Notification]) -> None:
        await in_thread(lambda: self._notify(messages))

    def _notify(self, messages: Sequence[Notification]) -> None:
        _warnings.set(["the service did not accept it"])
        for message in messages:
            heading = one_line(f"{title(message)} (cluster {message.cluster_title})", 250)
            closed = message.kind is EventKind.CLOSED
            sent = self._service.notify(
                title=_plain(heading),
                body="\n".join((*map(_plain, details(message)), message.thread.url)),
                notify_type="success" if closed else _TYPES[message.about.severity],
                body_format="text",
            )
            if not sent:
                reason = _warnings.get()[-1]
                hidden = one_line(without_secrets(reason, self._secrets), 200)
                raise DeliveryError(f"{self.name} failed: {hidden}")


def _plain(text: str) -> str:
    return _MARKUP.sub(r"\g<0> ", text)
