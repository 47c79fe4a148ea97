"""The interval at which receivers are reminded of open incidents. It has no queue of its own."""

from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.protocols import Clock

MIN_INTERVAL_SECONDS: Final = 60.0


@receiver
@dataclass(frozen=True, kw_only=True)
class RepeatOptions:
    """Reminders of open incidents."""

    repeat_interval: str | None = field(
        default=None,
        metadata={
            "help": "Repeat open incidents after this time, such as 4h. Default: 0, never.",
            "inherited": True,
        },
    )

    def seconds(self) -> float:
        """Return the interval; 0 for never. Errors: ``SettingsError``."""
        seconds = parse_duration(self.repeat_interval or "0", "--repeat-interval", allow_zero=True)
        if 0 < seconds < MIN_INTERVAL_SECONDS:
            raise SettingsError("--repeat-interval must be at least 1m, or 0 for never.")
        return seconds

    def queues(self, clock: Clock) -> tuple[ReceiverQueue, ...]:  # noqa: ARG002
        """Only check the interval; ``queues_of`` applies it. Errors: ``SettingsError``."""
        self.seconds()
        return ()
