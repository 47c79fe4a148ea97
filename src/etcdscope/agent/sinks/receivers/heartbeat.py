"""Heartbeats for a dead man's switch, which alerts when the agent has stopped working."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.http import (
    Post,
    Receiver,
    numbered,
    receivers_at,
)
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.protocols import Clock
from etcdscope.model.source import STEADY_SCRAPE_SECONDS

DEFAULT_INTERVAL: Final = "1m"
# An older evaluation does not prove that the agent still works.
MAX_EVALUATION_AGE_SECONDS: Final = 60.0
# A steady cluster is evaluated only this often, which must not slow down a shorter interval.
ROUND_SECONDS: Final = STEADY_SCRAPE_SECONDS + 1.0
_BODIES: Final = {"POST": b"{}", "GET": b""}


@receiver
@dataclass(frozen=True, kw_only=True)
class HeartbeatOptions:
    """A regular request, for as long as the agent evaluates clusters."""

    heartbeat: tuple[str, ...] = field(
        default=(),
        metadata={"help": "URL of a dead man's switch, called while evaluation works; repeatable."},
    )
    heartbeat_interval: str | None = field(
        default=None,
        metadata={
            "help": f"Time between two calls of the dead man's switch. Default: {DEFAULT_INTERVAL}."
        },
    )
    heartbeat_method: str | None = field(
        default=None,
        metadata={"help": "HTTP method for the dead man's switch: POST (the default) or GET."},
    )
    heartbeat_file: Path | None = field(
        default=None, metadata={"help": "File with URLs for --heartbeat, one per line."}
    )

    def queues(self, clock: Clock) -> Iterator[ReceiverQueue]:
        interval = parse_duration(
            self.heartbeat_interval or DEFAULT_INTERVAL, "--heartbeat-interval"
        )
        method = (self.heartbeat_method or "POST").strip().upper()
        if method not in _BODIES:
            raise SettingsError("--heartbeat-method must be POST or GET.")
        switches = receivers_at("--heartbeat", self.heartbeat, self.heartbeat_file)
        for number, switch in enumerate(switches, 1):
            sink = HeartbeatSink(switch, numbered("heartbeat", number), interval, clock, method)
            queue = ReceiverQueue(
                sink, resend_seconds=1.0, wants=frozenset(), evaluated=sink.evaluated
            )
            yield queue.using_post(sink.post)


class HeartbeatSink:
    """Calls only after a new or recent evaluation. No call is queued: a late one would be false."""

    def __init__(
        self, switch: Receiver, name: str, interval: float, clock: Clock, method: str
    ) -> None:
        self.post = Post(switch, permanent_errors=frozenset(), method=method)
        self._body = _BODIES[method]
        self.name = name
        self._interval = interval
        self._clock = clock
        self._evaluated_at = self._sent_at = float("-inf")

    def evaluated(self) -> None:
        self._evaluated_at = self._clock.now()

    async def deliver(self, messages: Sequence[object]) -> None:
        """Call if it is time to. Only a test of the receiver has a message, and calls at once."""
        now = self._clock.now()
        since = min(self._sent_at, now - ROUND_SECONDS)
        fresh = self._evaluated_at > max(since, now - MAX_EVALUATION_AGE_SECONDS)
        if messages or (fresh and now - self._sent_at >= self._interval):
            await self.post.send(self._body, {}, now)
            self._sent_at = now
