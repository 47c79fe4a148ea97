"""Slack: a message for each event of an incident.

https://docs.slack.dev/messaging/sending-messages-using-incoming-webhooks
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import msgspec

from etcdscope.agent.sinks.chat_text import fitting_lines, heading_of
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import Post, Receiver, numbered, receivers_at
from etcdscope.agent.sinks.notification import Message
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.model.finding import Severity
from etcdscope.model.protocols import Clock

# Slack advises texts of at most 4,000 characters.
MAX_CHARACTERS: Final = 4_000
_COLOURS: Final = {None: "good", Severity.WARNING: "warning", Severity.CRITICAL: "danger"}
# <!channel> notifies everybody, <URL|text> hides where a link goes. Members choose their names.
_ESCAPES: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;"})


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
            yield ReceiverQueue(sink, pages=True, summarizes=True).using_post(sink.post)


class SlackSink:
    """Posts warnings and critical incidents."""

    def __init__(self, channel: Receiver, name: str, clock: Clock) -> None:
        self.post = Post(channel)
        self.name = name
        self.clock = clock

    async def deliver(self, messages: Sequence[Message]) -> None:
        """Post a message for each event. Errors: ``DeliveryError``."""
        for event in messages:
            body = msgspec.json.encode(message(event))
            await self.post.send(body, {}, self.clock.now())


def message(event: Message) -> dict[str, Any]:
    """Return the message: a title, which phones show, and below it a coloured bar with details.

    Slack folds the text in the bar at five line breaks or 700 characters, but never its title.
    """
    heading = heading_of(event)

    def text(lines: Sequence[str]) -> str:
        return "\n".join(line for line in lines if line).translate(_ESCAPES)

    details = text(fitting_lines(event, lambda lines: len(text(lines)) <= MAX_CHARACTERS, "`{}`"))
    link = {"title": "Open in etcdscope", "title_link": heading.url} if heading.url else {}
    return {
        "text": f"*{heading.title}*".translate(_ESCAPES),
        "attachments": [
            {"color": _COLOURS[heading.severity], **link, "text": details, "mrkdwn_in": ["text"]}
        ],
    }
