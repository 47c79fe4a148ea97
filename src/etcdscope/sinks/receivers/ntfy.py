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
from etcdscope.model.formatting import numbered_steps
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.printable import one_line
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.sinks.deliver import ReceiverQueue
from etcdscope.sinks.http import Post, Receiver, checked_secret, receivers_at
from etcdscope.sinks.receivers import receiver
from etcdscope.sinks.wording import reasons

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
            name = f"ntfy {number}" if number > 1 else "ntfy"
            sink = NtfySink(replace(topic, token=token), name, clock)
            yield ReceiverQueue(sink, close=sink.post.close, pages=True)


class NtfySink:
    """Publishes what is at least a warning."""

    def __init__(self, topic: Receiver, name: str, clock: Clock) -> None:
        self.post = Post(topic)
        self.name = name
        self.clock = clock

    async def deliver(self, messages: Sequence[Event]) -> None:
        """Publish a notification for each event. Errors: ``DeliveryError``."""
        for event in messages:
            if event.incident and event.incident.severity >= Severity.WARNING:
                body = text(event.kind, event.incident).encode()[:MOST_BYTES]
                headers = headers_for(event.kind, event.incident)
                # The end may be half a character.
                whole = body.decode(errors="ignore").encode()
                await self.post.send(whole, headers, self.clock.now())


def headers_for(kind: EventKind, incident: Incident) -> dict[str, str]:
    """Return the title, the priority and the emoji."""
    over = kind is EventKind.CLOSED
    title = f"{'over' if over else incident.severity}: {incident.summary}"
    loud = {"Priority": _PRIORITIES[incident.severity], "Tags": "warning"}
    return {
        "Content-Type": "text/plain; charset=utf-8",
        "Title": one_line(title, TITLE),
        **(_OVER if over else loud),
    }


def text(kind: EventKind, incident: Incident) -> str:
    """Return the message; only the first one of an incident has all that is known."""
    lines = [f"cluster {incident.cluster_name or incident.cluster}"]
    if kind is EventKind.CLOSED:
        lines.append(incident.note)
    elif kind is EventKind.OPENED:
        lines += [incident.impact, *reasons(incident), *numbered_steps(incident.runbook, "{}")]
    return "\n".join(one_line(line) for line in lines if line)
