"""Slack: a message for each event of an incident.

https://docs.slack.dev/messaging/sending-messages-using-incoming-webhooks
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import msgspec

from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind
from etcdscope.model.printable import one_line, shortened
from etcdscope.model.protocols import Clock
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.http import Post, Receiver, numbered, receivers_at
from etcdscope.sinks.notification import Notification
from etcdscope.sinks.receivers import receiver
from etcdscope.sinks.wording import details, title

# Slack advises texts of at most 4,000 characters. Each escaped one takes up to five.
LONGEST: Final = 3_000
_COLOURS: Final = {Severity.WARNING: "warning", Severity.CRITICAL: "danger"}
# <!channel> calls everybody, <URL|text> hides where a link goes. Members choose their names.
_ESCAPED: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;"})


@receiver
@dataclass(frozen=True, kw_only=True)
class SlackOptions:
    """Incidents as messages in channels of Slack."""

    slack: tuple[str, ...] = field(
        default=(),
        metadata={"help": "Incoming webhook URL of a channel in Slack; repeatable."},
    )
    slack_file: Path | None = field(
        default=None, metadata={"help": "File with URLs for --slack, one per line."}
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        """Yield a queue for each channel. All have one host, so they are numbered."""
        for number, channel in enumerate(receivers_at("--slack", self.slack, self.slack_file), 1):
            sink = SlackSink(channel, numbered("slack", number), clock)
            yield ReceiverQueue(sink, pages=True).through(sink.post)


class SlackSink:
    """Posts what is at least a warning."""

    def __init__(self, channel: Receiver, name: str, clock: Clock) -> None:
        self.post = Post(channel)
        self.name = name
        self.clock = clock

    async def deliver(self, messages: Sequence[Notification]) -> None:
        """Post a message for each event. Errors: ``DeliveryError``."""
        for event in messages:
            if event.incident and event.incident.severity >= Severity.WARNING:
                body = msgspec.json.encode(message(event))
                await self.post.send(body, {}, self.clock.now())


def message(event: Notification) -> dict[str, Any]:
    """Return the message: a title, which phones show, and below it a coloured bar with details."""
    colour = "good" if event.kind is EventKind.CLOSED else _COLOURS[event.about.severity]
    text = _text([*details(event, "`{}`"), event.thread.url])
    return {
        "text": f"*{_text([title(event)])}* (cluster {_text([event.cluster_title])})",
        "attachments": [{"color": colour, "text": text, "mrkdwn_in": ["text"]}],
    }


def _text(lines: Sequence[str]) -> str:
    whole = "\n".join(one_line(line) for line in lines if line)
    return shortened(whole, LONGEST).translate(_ESCAPED)
