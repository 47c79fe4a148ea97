"""What the clients of the API servers got, from their own log. It uses no code of etcdscope."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from etcdscope_lab.control_plane.writers import Write

# A shorter pause is an ordinary election, or the gap between two batches on a slow disk.
OUTAGE_S: Final = 2.0
# A write takes about 10 ms.
SLOW_S: Final = 0.1


@dataclass(frozen=True, slots=True)
class Span:
    """A period, in Unix seconds."""

    start: float
    end: float

    @property
    def seconds(self) -> float:
        return self.end - self.start

    def overlaps(self, other: "Span") -> bool:
        return self.start <= other.end and other.start <= self.end

    def covers(self, other: "Span") -> bool:
        return self.start <= other.start and other.end <= self.end


@dataclass(frozen=True, slots=True)
class ClientLog:
    writes: Sequence[Write]

    def through(self, nodes: Collection[str]) -> "ClientLog":
        return ClientLog([one for one in self.writes if one.node in nodes])

    def during(self, span: Span) -> list[Write]:
        """Return the writes that were under way at some time of the span."""
        return [one for one in self.writes if span.overlaps(Span(one.start, one.end))]

    def failed(self, span: Span) -> list[Write]:
        return [one for one in self.during(span) if one.error]

    def slow(self, span: Span) -> list[Write]:
        """Return the writes that took long, whatever their result."""
        return [one for one in self.during(span) if one.end - one.start >= SLOW_S]

    def outages(self, at_least_s: float = OUTAGE_S) -> list[Span]:
        """Return the periods in which no write has completed, although they were sent."""
        if not self.writes:
            return []
        first = min(one.start for one in self.writes)
        last = max(one.end for one in self.writes)
        completed = sorted(one.end for one in self.writes if not one.error)
        gaps = (Span(*pair) for pair in pairwise((first, *completed, last)))
        return [gap for gap in gaps if gap.seconds >= at_least_s]

    def longest_silence(self) -> float:
        """Return the longest time in which no write was sent: the judge itself was held up."""
        starts = sorted(one.start for one in self.writes)
        return max((later - earlier for earlier, later in pairwise(starts)), default=0.0)
