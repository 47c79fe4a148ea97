"""What the HTTP server needs of the agent as a whole, beside its clusters."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.ui.web.certificate import ServerCertificate
from etcdscope.ui.web.generated_token import GeneratedToken

# Takes the read token and the write token.
UseTokens = Callable[[str, str], None]


@dataclass(slots=True)
class ReloadStatus:
    """The outcome of the last reload. The start counts as one."""

    succeeded_at: float
    successful: bool = True


@dataclass(frozen=True, slots=True)
class AgentControl:
    """``outbox``: has the silences, if this process notifies. ``reload``: if it has a file.

    ``follow_tokens``: registers a function that gets the tokens of each reload. ``generated``: the
    write token while none is configured. ``certificate``: if the agent serves TLS.
    """

    write_token: str = field(default="", repr=False)
    outbox: Outbox | None = None
    reload: ReloadStatus | None = None
    follow_tokens: Callable[[UseTokens], None] | None = None
    generated: GeneratedToken | None = None
    certificate: ServerCertificate | None = None

    def metrics(self) -> str:
        """Return gauges in a form that is valid both as Prometheus text and as OpenMetrics."""
        return "".join(
            f"# HELP {name} {meaning}\n# TYPE {name} gauge\n{name} {float(value)}\n"
            for name, meaning, value in self._gauges()
        )

    def _gauges(self) -> Iterator[tuple[str, str, float]]:
        if self.outbox:
            active = len(self.outbox.router.silences.active())
            yield "etcdscope_silences_active", "Number of silences in effect.", active
        if self.reload:
            yield (
                "etcdscope_config_last_reload_successful",
                "1 if the last attempt to load the configuration succeeded.",
                self.reload.successful,
            )
            yield (
                "etcdscope_config_last_reload_success_timestamp_seconds",
                "When the configuration in use was loaded.",
                self.reload.succeeded_at,
            )


NO_CONTROL: Final = AgentControl()
