"""Google Chat: a message for each event of an incident, all of one incident in one thread.

https://developers.google.com/workspace/chat/quickstart/webhooks
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import msgspec

from etcdscope.agent.sinks.chat_text import fitting_lines, heading_of
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import Post, Receiver, numbered, receivers_at
from etcdscope.agent.sinks.notification import Message, Notification
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import split_url

# Google Chat refuses a text of more than 4096 characters.
MAX_CHARACTERS: Final = 4_000
# Without it, Google Chat ignores the thread.
_THREAD_PARAMETER: Final = "messageReplyOption=REPLY_MESSAGE_FALLBACK_TO_NEW_THREAD"
# <users/all> notifies everybody, <URL|text> hides where a link goes. Members choose their names.
_MARKUP: Final = re.compile(r"<(?=\w)")


@receiver
@dataclass(frozen=True, kw_only=True)
class GoogleChatOptions:
    """Incidents as messages in spaces of Google Chat."""

    google_chat: tuple[str, ...] = field(
        default=(),
        metadata={"help": "Webhook URL of a space in Google Chat; repeatable."},
    )
    google_chat_file: Path | None = field(
        default=None, metadata={"help": "File with URLs for --google-chat, one per line."}
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        """Yield a queue for each space. All have one host, so they are numbered."""
        for number, space in enumerate(
            receivers_at("--google-chat", self.google_chat, self.google_chat_file), 1
        ):
            name = numbered("google-chat", number)
            sink = GoogleChatSink(space, name, clock)
            yield ReceiverQueue(sink, pages=True, summarizes=True).using_post(sink.post)


class GoogleChatSink:
    """Posts warnings and critical incidents."""

    def __init__(self, space: Receiver, name: str, clock: Clock) -> None:
        url = split_url(space.url)
        query = "&".join(filter(None, (url.query, _THREAD_PARAMETER)))
        self.post = Post(replace(space, url=url._replace(query=query).geturl()))
        self.name = name
        self.clock = clock

    async def deliver(self, messages: Sequence[Message]) -> None:
        """Post a message for each event. Errors: ``DeliveryError``."""
        for event in messages:
            message: dict[str, object] = {"text": text(event)}
            if isinstance(event, Notification):
                message["thread"] = {"threadKey": event.about.id}
            await self.post.send(msgspec.json.encode(message), {}, self.clock.now())


def text(event: Message) -> str:
    heading = heading_of(event)

    def render(details: Sequence[str]) -> str:
        lines = (f"*{heading.title}*", heading.url, *details)
        return _MARKUP.sub("< ", "\n".join(line for line in lines if line))

    return render(fitting_lines(event, lambda lines: len(render(lines)) <= MAX_CHARACTERS, "`{}`"))
