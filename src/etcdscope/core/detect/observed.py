"""One view of a member for all detectors: its status, its silence and its measurements.

A detector asks this view. It does not itself allow for counter resets, the scrape interval, the
agent's own lag, or the time that a member needs to catch up.
"""

from etcdscope.core.detect.facts.agent_lag import may_poll_less, timing_error
from etcdscope.core.detect.facts.liveness import host_is_silent, silence_duration
from etcdscope.core.detect.status.members import status
from etcdscope.model.source import SourceName
from etcdscope.model.status import MemberStatus
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Window


class ObservedMember(Measurements, frozen=True, gc=False):
    """A member as the window shows it."""

    @property
    def status(self) -> MemberStatus:
        return status(self.window, self.id)

    @property
    def is_catching_up(self) -> bool:
        """Return whether it is back, and may be slow, behind or leaderless for that reason."""
        return self.status.absence.catches_up

    @property
    def is_settled(self) -> bool:
        return self.status.responds and not self.is_catching_up

    @property
    def silent_for(self) -> float:
        """Return the seconds since its last response, without the agent's lag and the distance."""
        return silence_duration(self.window, self.id)

    @property
    def host_is_silent(self) -> bool:
        return host_is_silent(self.window, self.id)

    @property
    def is_scraped_rarely(self) -> bool:
        return may_poll_less(self.window)

    def has_rate_after(self, at: float) -> bool:
        """Return whether two scrapes have completed after that time."""
        return sum(scraped_at > at for scraped_at in self.scrape_times) >= 2

    def is_timed_within(self, seconds: float) -> bool:
        """Return whether the measured response times are too long by at most this much."""
        return timing_error(self.window, self.id) <= seconds

    def awaits_scrape(self, since: float) -> bool:
        """Return whether its scrapes work, but none has completed after that time."""
        poll = self.window.targets_of(self.id).get(SourceName.METRICS)
        oldest = self.window.now - (STALE_AFTER_SCRAPES + 0.4) * self.scrape_interval
        return poll is not None and not poll.failure and oldest < poll.at <= since


def observed(window: Window, member: str) -> ObservedMember:
    return ObservedMember(window, member)
