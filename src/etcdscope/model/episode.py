"""How long a fault itself lasts, and how long it must last until people are notified."""

from typing import Final

from msgspec import Struct


class Waits(Struct, frozen=True):
    """The setting ``notify-after``: seconds by severity."""

    warning: float
    critical: float


# An election takes a few seconds, and clouds pause a virtual machine for up to 30 s.
DEFAULT_WAITS: Final = Waits(warning=60.0, critical=10.0)
NO_WAITS: Final = Waits(warning=0.0, critical=0.0)
# Sources report one episode at different moments, so only a longer gap starts a new episode.
EPISODE_GAP_SECONDS: Final = 5.0


class SeenSpan(Struct, frozen=True):
    """When something began, and when it was last seen, in Unix seconds."""

    since: float
    seen_at: float

    @property
    def seconds(self) -> float:
        return self.seen_at - self.since


class FaultEpisode(Struct, frozen=True):
    """One period in which a fault is present. Its incident stays open for longer.

    ``critical``: the latest part of it that was critical. ``ongoing``: the last evaluation has
    found the fault. ``short``: it has not outlasted the default waits. ``short_before``: how many
    earlier episodes of the incident did not.
    """

    span: SeenSpan
    critical: SeenSpan | None = None
    ongoing: bool = True
    short: bool = True
    short_before: int = 0

    @property
    def ongoing_critical(self) -> SeenSpan | None:
        """Return the critical part, if the fault is critical now."""
        is_latest = self.critical is not None and self.critical.seen_at == self.span.seen_at
        return self.critical if self.ongoing and is_latest else None

    def seconds_left(self, waits: Waits) -> float:
        """Return how much longer it must last at its present severity."""
        if critical := self.ongoing_critical:
            return waits.critical - critical.seconds
        return waits.warning - self.span.seconds
