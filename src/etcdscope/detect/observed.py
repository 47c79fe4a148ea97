"""One view of a member for all detectors: its phase, its silence and its measurements.

A detector asks this view. It does not itself allow for counter resets, the scrape interval, the
agent's own lag, or the time that a member needs to catch up.
"""

from enum import Enum
from typing import Final

from etcdscope.detect.facts.liveness import (
    SILENCE_THRESHOLD_SECONDS,
    PortState,
    agent_lag,
    has_never_started,
    is_joining,
    is_silent_despite_lag,
    is_starting,
    is_up,
    port_state,
    silence_duration,
)
from etcdscope.detect.facts.out_of_reach import is_out_of_reach
from etcdscope.detect.facts.recovery import is_catching_up
from etcdscope.detect.facts.shutdown import graceful_shutdown_age
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Window, cached_per_window


class MemberPhase(Enum):
    """Where a member is in its life."""

    NEVER_STARTED = "never started"
    OUT_OF_REACH = "out of reach"  # it has no address that etcdscope could poll
    JOINING = "joining"  # it is new, and has not responded yet
    STOPPED = "stopped"  # it shut down gracefully, and its grace has not ended
    STARTING = "starting"  # its port has opened again, but it does not respond yet
    UNRESPONSIVE = "unresponsive"
    CATCHING_UP = "catching up"  # it is back, and may be slow or behind for that reason
    SERVING = "serving"


# The member should respond, but does not.
FAILING: Final = (MemberPhase.STARTING, MemberPhase.UNRESPONSIVE)


class ObservedMember(Measurements, frozen=True, gc=False):
    """A member as the window shows it."""

    @property
    def phase(self) -> MemberPhase:
        return _phase(self.window, self.id)

    @property
    def silent_for(self) -> float:
        """Return the seconds since its last response, without the agent's lag and the distance."""
        return silence_duration(self.window, self.id)

    @property
    def host_is_silent(self) -> bool:
        """Return whether neither the process nor the kernel responds on the client port."""
        return is_silent_despite_lag(self.window, self.id) or (
            port_state(self.window, self.id) is PortState.SILENT
            and self.silent_for > SILENCE_THRESHOLD_SECONDS
        )

    def is_timed_within(self, seconds: float) -> bool:
        """Return whether the measured response times are too long by at most this much."""
        return agent_lag(self.window) <= seconds

    def missed_one_pod_poll(self, margin: float) -> bool:
        """Return whether it is polled through its pod, and at most one such poll is overdue."""
        interval = self.window.pod_poll_interval(self.id)
        return interval > 0 and self.silent_for <= interval + margin

    def awaits_scrape(self, since: float) -> bool:
        """Return whether its scrapes work, but none has completed after that time."""
        poll = self.window.targets_of(self.id).get(SourceName.METRICS)
        oldest = self.window.now - (STALE_AFTER_SCRAPES + 0.4) * self.scrape_interval
        return poll is not None and not poll.failure and oldest < poll.at <= since


def observed(window: Window, member: str) -> ObservedMember:
    return ObservedMember(window, member)


@cached_per_window
def _phase(window: Window, member: str) -> MemberPhase:
    if has_never_started(window, member):
        return MemberPhase.NEVER_STARTED
    if is_out_of_reach(window, member):
        return MemberPhase.OUT_OF_REACH
    if is_joining(window, member):
        return MemberPhase.JOINING
    if _responds(window, member):
        return MemberPhase.CATCHING_UP if is_catching_up(window, member) else MemberPhase.SERVING
    if graceful_shutdown_age(window, member) is not None:
        return MemberPhase.STOPPED
    return MemberPhase.STARTING if is_starting(window, member) else MemberPhase.UNRESPONSIVE


def _responds(window: Window, member: str) -> bool:
    return (
        is_up(window, member)
        and silence_duration(window, member) < SILENCE_THRESHOLD_SECONDS
        and port_state(window, member) is not PortState.REFUSED
        and not is_silent_despite_lag(window, member)
    )
