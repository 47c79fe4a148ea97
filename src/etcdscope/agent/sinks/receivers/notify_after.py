"""How long a fault must last until a receiver is notified. It has no queue of its own."""

from dataclasses import dataclass, field

from etcdscope.agent.sinks.deliver import ReceiverQueue
from etcdscope.agent.sinks.receivers import receiver
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.episode import DEFAULT_WAITS, Waits
from etcdscope.model.protocols import Clock


@receiver
@dataclass(frozen=True, kw_only=True)
class NotifyAfterOptions:
    """The waits of the notification policy."""

    notify_after: str | int | None = field(
        default=None,
        metadata={
            "help": "How long a fault must last until it is sent: one duration, or one for each"
            " severity. Default: warning=1m,critical=10s, but 0 for webhooks and commands."
        },
    )

    def waits(self) -> Waits | None:
        """Return the waits; None if they are not set. Errors: ``SettingsError``."""
        if self.notify_after is None:
            return None
        text = str(self.notify_after)
        if "=" not in text:
            return Waits(warning=_seconds(text), critical=_seconds(text))
        by_severity: dict[str, float] = {}
        for part in text.split(","):
            severity, _, duration = (word.strip() for word in part.partition("="))
            if severity not in ("warning", "critical") or severity in by_severity:
                raise SettingsError(
                    f"--notify-after {text}: name each severity at most once, as in"
                    " warning=5m,critical=30s."
                )
            by_severity[severity] = _seconds(duration)
        warning = by_severity.get("warning", max(DEFAULT_WAITS.warning, *by_severity.values()))
        critical = by_severity.get("critical", min(DEFAULT_WAITS.critical, warning))
        if critical > warning:
            raise SettingsError(
                f"--notify-after {text}: a critical fault must not wait longer than a warning."
            )
        return Waits(warning=warning, critical=critical)

    def queues(self, clock: Clock) -> tuple[ReceiverQueue, ...]:  # noqa: ARG002
        """Only check the waits; ``queues_of`` applies them. Errors: ``SettingsError``."""
        self.waits()
        return ()


def _seconds(text: str) -> float:
    return parse_duration(text, "--notify-after", allow_zero=True)
