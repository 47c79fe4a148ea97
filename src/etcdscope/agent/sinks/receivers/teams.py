"""Microsoft Teams: an Adaptive Card for each event, posted to a webhook of the Workflows app."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import msgspec

from etcdscope.agent.sinks.chat_text import Heading, fitting_lines, heading_of
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import (
    Post,
    Receiver,
    numbered,
    receivers_at,
)
from etcdscope.agent.sinks.notification import Message
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.model.finding import Severity
from etcdscope.model.protocols import Clock

# Teams refuses messages of more than 28 KB, which it counts in UTF-16.
MAX_BYTES: Final = 26_000
_COLOURS: Final = {None: "good", Severity.WARNING: "warning", Severity.CRITICAL: "attention"}
# Text runs have no Markdown. That leaves <at>mentions</at> and {{DATE(…)}}.
_MARKUP: Final = re.compile(r"<(?=/?at\b)|\{(?=\{(?:DATE|TIME))", re.IGNORECASE)


@receiver
@dataclass(frozen=True, kw_only=True)
class TeamsOptions:
    """Incidents as cards in channels of Microsoft Teams."""

    teams: tuple[str, ...] = field(
        default=(), metadata={"help": "Webhook URL of a Microsoft Teams workflow; repeatable."}
    )
    teams_file: Path | None = field(
        default=None, metadata={"help": "File with URLs for --teams, one per line."}
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        for number, workflow in enumerate(receivers_at("--teams", self.teams, self.teams_file), 1):
            sink = TeamsSink(workflow, numbered("teams", number), clock)
            yield ReceiverQueue(sink, pages=True, summarizes=True).using_post(sink.post)


class TeamsSink:
    def __init__(self, workflow: Receiver, name: str, clock: Clock) -> None:
        self.post = Post(workflow)
        self.name = name
        self._clock = clock

    async def deliver(self, messages: Sequence[Message]) -> None:
        for message in messages:
            await self.post.send(_request_body(message), {}, self._clock.now())


def _request_body(message: Message) -> bytes:
    """Return the request, with as many lines as Teams accepts."""
    heading = heading_of(message)

    def fits(lines: Sequence[str]) -> bool:
        body = msgspec.json.encode(_request(heading, lines))
        return max(len(body), len(body.decode().encode("utf-16"))) <= MAX_BYTES

    return msgspec.json.encode(_request(heading, fitting_lines(message, fits, "$ {}")))


def _request(heading: Heading, lines: Sequence[str]) -> dict[str, Any]:
    colour = _COLOURS[heading.severity]
    link = {"type": "Action.OpenUrl", "title": "Open in etcdscope", "url": heading.url}
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.4",
        "msteams": {"width": "Full"},
        "body": [
            _text(heading.title, weight="bolder", size="medium", color=colour),
            *(_text(one, fontType="monospace" if one[0] == "$" else "default") for one in lines),
        ],
        "actions": [link] if heading.url else [],
    }
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None}
    return {"type": "message", "attachments": [{**attachment, "content": card}]}


def _text(text: str, **style: str) -> dict[str, Any]:
    run = {"type": "TextRun", "text": _MARKUP.sub(r"\g<0> ", text), **style}
    return {"type": "RichTextBlock", "spacing": "small", "inlines": [run]}
