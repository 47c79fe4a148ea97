"""ntfy: a push notification for each event of an incident.

https://docs.ntfy.sh/publish/
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from etcdscope.agent.sinks.chat_text import fitting_lines, heading_of
from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import Post, Receiver, checked_secret, numbered, receivers_at
from etcdscope.agent.sinks.notification import Message
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.agent.sinks.wording import header_text
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.model.finding import Severity
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.model.text.addresses import split_url

# ntfy turns a message of more than 4096 bytes into an attachment.
MAX_BYTES: Final = 4_000
MAX_TITLE_CHARACTERS: Final = 200
# Priorities go from 1 to 5. Phones ring for 4 and 5.
_PRIORITIES: Final = {None: "3", Severity.WARNING: "4", Severity.CRITICAL: "5"}


@receiver
@dataclass(frozen=True, kw_only=True)
class NtfyOptions:
    """Incidents as push notifications of ntfy."""

    ntfy: tuple[str, ...] = field(
        default=(),
        metadata={"help": "URL of a topic of ntfy, such as https://ntfy.sh/TOPIC; repeatable."},
    )
    ntfy_token_file: Path | None = field(
        default=None, metadata={"help": "File with the access token for ntfy."}
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        """Yield a queue for each topic. Many share a host, so they are numbered."""
        token = checked_secret("--ntfy-token-file", self.ntfy_token_file)
        for number, topic in enumerate(receivers_at("--ntfy", self.ntfy), 1):
            if not split_url(topic.url).path.strip("/"):
                raise SettingsError(f"--ntfy: write the topic, too: {topic.origin}/TOPIC.")
            name = numbered("ntfy", number)
            sink = NtfySink(replace(topic, token=token), name, clock)
            yield ReceiverQueue(sink, pages=True, summarizes=True).using_post(sink.post)


class NtfySink:
    """Publishes warnings and critical incidents."""

    def __init__(self, topic: Receiver, name: str, clock: Clock) -> None:
        self.post = Post(topic)
        self.name = name
        self.clock = clock

    async def deliver(self, messages: Sequence[Message]) -> None:
        """Publish a notification for each event. Errors: ``DeliveryError``."""
        for event in messages:
            await self.post.send(text(event).encode(), headers_for(event), self.clock.now())


def headers_for(event: Message) -> dict[str, str]:
    """Return the title, the priority, the emoji and the link."""
    heading = heading_of(event)
    return {
        "Content-Type": "text/plain; charset=utf-8",
        "Title": header_text(heading.title, MAX_TITLE_CHARACTERS),
        "Priority": _PRIORITIES[heading.severity],
        "Tags": "white_check_mark" if heading.severity is None else "warning",
        **({"Click": heading.url} if heading.url else {}),
    }


def text(event: Message) -> str:
    def fits(lines: Sequence[str]) -> bool:
        return len("\n".join(lines).encode()) <= MAX_BYTES

    return "\n".join(fitting_lines(event, fits))
