"""ntfy: a push notification for each event of an incident.

https://docs.ntfy.sh/publish/
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from etcdscope.etcd.errors import SettingsError
from etcdscope.model.addresses import split_url
from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind
from etcdscope.model.printable import one_line
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.http import Post, Receiver, checked_secret, numbered, receivers_at
from etcdscope.sinks.notification import Notification
from etcdscope.sinks.receivers import receiver
from etcdscope.sinks.wording import details, header_text, title

# ntfy turns a message of more than 4096 bytes into an attachment.
MOST_BYTES: Final = 4_000
TITLE: Final = 200
# Priorities go from 1 to 5. Phones ring for 4 and 5.
_PRIORITIES: Final = {Severity.WARNING: "4", Severity.CRITICAL: "5"}
_OVER: Final = {"Priority": "3", "Tags": "white_check_mark"}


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
            yield ReceiverQueue(sink, pages=True).through(sink.post)


class NtfySink:
    """Publishes what is at least a warning."""

    def __init__(self, topic: Receiver, name: str, clock: Clock) -> None:
        self.post = Post(topic)
        self.name = name
        self.clock = clock

    async def deliver(self, messages: Sequence[Notification]) -> None:
        """Publish a notification for each event. Errors: ``DeliveryError``."""
        for event in messages:
            if event.incident and event.incident.severity >= Severity.WARNING:
                body = text(event).encode()[:MOST_BYTES]
                headers = headers_for(event)
                # The end may be half a character.
                whole = body.decode(errors="ignore").encode()
                await self.post.send(whole, headers, self.clock.now())


def headers_for(event: Notification) -> dict[str, str]:
    """Return the title, the priority, the emoji and the link."""
    loud = {"Priority": _PRIORITIES[event.about.severity], "Tags": "warning"}
    return {
        "Content-Type": "text/plain; charset=utf-8",
        "Title": header_text(title(event), TITLE),
        **(_OVER if event.kind is EventKind.CLOSED else loud),
        **({"Click": event.thread.url} if event.thread.url else {}),
    }


def text(event: Notification) -> str:
    return "\n".join((one_line(f"cluster {event.cluster_title}"), *details(event)))
