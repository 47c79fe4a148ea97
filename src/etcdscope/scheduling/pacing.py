"""Decides when the next poll of each target of one cluster is due."""

from collections.abc import Callable
from math import floor, inf
from typing import Final

from etcdscope.model.protocols import Clock, Schedule, Source
from etcdscope.model.source import (
    DEFAULT_SCRAPE_SECONDS,
    FAST_POLL_SOURCES,
    FLEET_SCRAPE_SECONDS,
    SourceName,
)
from etcdscope.runtime.clock import TimedEvent

# A response is overdue this long after the target's usual response time.
OVERDUE_SECONDS: Final = 0.25
# Within this time the other members have applied what made one member fail, such as its removal.
APPLY_SECONDS: Final = 0.1
# A failed or overdue poll keeps fast polling on for this long, even if no trigger follows.
SUSPICION_SECONDS: Final = 1.0
# A poll that a failure brought forward by at most this much replaces the one that is due.
EARLY_POLL_SECONDS: Final = 1.0
# The polls that run together for each scrape take about this long.
ROUND_SECONDS: Final = 0.3
# Timers may fire this much too early.
TIMER_TOLERANCE_SECONDS: Final = 0.002

# An agent whose event loop lags for this share of the time polls less often.
OVERLOAD_LAG_RATIO: Final = 0.3
# The lag must last this long, because every agent lags for a second or two when it starts.
OVERLOAD_AFTER_SECONDS: Final = 3.0
# The clock measures its lag ten times a second, so a shorter span would show none.
MIN_LAG_SPAN_SECONDS: Final = 0.2
MAX_SLOWDOWN_FACTOR: Final = 6.0
# During a fault, the slowdown applies to at most this interval. A source that is rarely polled,
# such as the certificates, may explain the fault.
MAX_FAULT_INTERVAL_SECONDS: Final = 5.0

# For this long after a member stops responding, a rationed cluster collects evidence of the cause.
TRIAGE_SECONDS: Final = 5.0
# The shortest intervals at which a rationed cluster polls an unresponsive member. Each attempt
# opens a connection. Detectors need a recent port probe, and the raft status shows the return.
UNRESPONSIVE_INTERVAL_SECONDS: Final = {
    SourceName.PORTS: 1.0,
    SourceName.RAFTVARS: 4.0,
    SourceName.STATUS: 10.0,
}
OTHER_UNRESPONSIVE_INTERVAL_SECONDS: Final = 30.0
# A rationed poll that failed with its member is repeated this long after the member's return.
RETRY_SECONDS: Final = 3.0

# Most late heartbeats are single ones. For this long after one, a rationed cluster polls only what
# shows liveness and quorum.
FALSE_ALARM_SECONDS: Final = 2.0
# A late heartbeat is a single one if no other was late within this time.
SINGLE_ALARM_SECONDS: Final = 30.0


class Pacer:
    """The polling rates of one cluster: healthy, fast, or rationed by the process budget.

    A member that a heartbeat covers is polled once for each scrape, whatever the cluster's rate.

    ``phase``: seconds by which polls are shifted, so that clusters are not all polled at once.
    ``in_fleet``: returns whether the agent has so many clusters that fleet intervals apply.
    """

    def __init__(self, clock: Clock, phase: float, in_fleet: Callable[[], bool]) -> None:
        self.rationed = False
        self.slowdown = 1.0  # the factor by which an overloaded agent lengthens its intervals
        self.unresponsive: dict[str, float] = {}  # by endpoint: when its triage began
        self.availability_changed_at = -inf
        self.covered: set[str] = set()  # endpoints
        self.woken_at = -inf  # when a heartbeat last stopped covering a member
        self.woken_by_single_delay = False
        self._clock = clock
        self._phase = phase
        self._in_fleet = in_fleet
        self._fast = TimedEvent(clock)
        self._suspected = TimedEvent(clock)
        self._rations_changed = TimedEvent(clock)
        self._timer = TimedEvent(clock)  # never set
        self._suspected_at = -inf
        self.refused_at = -inf
        self._needs_metrics = self._needs_peer_metrics = self._in_triage = False
        self._overloaded_seconds = 0.0
        self._last_lag = -inf, 0.0  # when the total lag was last measured, and its value

    @property
    def fast(self) -> bool:
        """Return whether a fault is suspected. A rationed cluster still does not poll fast."""
        return self._fast.is_set

    def suspect_fault(self) -> None:
        """Poll all targets now, to learn what else has failed."""
        self._suspected_at = self._clock.now()
        self._fast.set()
        self._suspected.set()

    def after_evaluation(
        self, *, fast_polling: bool, unexplained: bool, needs_peer_metrics: bool, in_triage: bool
    ) -> None:
        """Apply the rates that the last evaluation asks for."""
        suspected = self._clock.now() - self._suspected_at < SUSPICION_SECONDS
        if fast_polling or suspected:
            self._fast.set()
        else:
            self._fast.clear()
        if not suspected:
            self._suspected.clear()
        # An unresponsive member is explained by its ports or its peers, not by more scrapes.
        needs_metrics = unexplained and not self.unresponsive
        needs = needs_metrics, needs_peer_metrics, in_triage
        if needs != (self._needs_metrics, self._needs_peer_metrics, self._in_triage):
            self._needs_metrics, self._needs_peer_metrics, self._in_triage = needs
            self._reschedule()

    def set_rationed(self, *, rationed: bool) -> None:
        if rationed != self.rationed:
            self.rationed = rationed
            self._reschedule()

    def mark_unresponsive(self, endpoint: str, *, refused: bool = False) -> None:
        if endpoint not in self.unresponsive:
            now = self.unresponsive[endpoint] = self.availability_changed_at = self._clock.now()
            self._in_triage = True
            if refused:
                self.refused_at = now
            self._reschedule()

    def restart_triage(self, endpoint: str) -> None:
        """Poll an unresponsive member closely again, because the state of its port has changed."""
        if self.unresponsive.pop(endpoint, None) is not None:
            self.mark_unresponsive(endpoint)

    def mark_responsive(self, endpoint: str) -> None:
        if self.unresponsive.pop(endpoint, None) is not None:
            self.availability_changed_at = self._clock.now()
            self._reschedule()

    def cover(self, endpoint: str) -> None:
        self.covered.add(endpoint)

    def uncover(self, endpoint: str, *, overdue: bool = False) -> None:
        if endpoint in self.covered:
            self.covered.remove(endpoint)
            now = self._clock.now()
            if now - self.woken_at > APPLY_SECONDS:  # else it is the same alarm
                self.woken_by_single_delay = overdue and now - self.woken_at > SINGLE_ALARM_SECONDS
            self.woken_at = now
            self._reschedule()

    def _reschedule(self) -> None:
        """Make the polls that are rationed or covered compute their due times again."""
        self._rations_changed.set()
        self._rations_changed.clear()

    def shed_load(self, total_lag_seconds: float) -> None:
        """Adjust the slowdown to the lag that the event loop has had since the last call."""
        now, (measured_at, lag_before) = self._clock.now(), self._last_lag
        if (elapsed_seconds := now - measured_at) < MIN_LAG_SPAN_SECONDS:
            return
        self._last_lag = now, total_lag_seconds
        lag_ratio = (total_lag_seconds - lag_before) / elapsed_seconds
        overloaded = lag_ratio > OVERLOAD_LAG_RATIO
        self._overloaded_seconds = self._overloaded_seconds + elapsed_seconds if overloaded else 0.0
        if self._overloaded_seconds > OVERLOAD_AFTER_SECONDS:
            self.slowdown = min(2 * self.slowdown, MAX_SLOWDOWN_FACTOR)
        elif lag_ratio < OVERLOAD_LAG_RATIO / 2:
            self.slowdown = max(0.8 * self.slowdown, 1.0)

    async def wait(
        self, source: Source, endpoint: str, started: float, offset: float, *, failed: bool = False
    ) -> None:
        """Wait for the next poll.

        ``started``: when the last one began. ``offset``: its stagger. ``failed``: it had no reply.
        """
        while True:
            if self.rationed or endpoint in self.covered:
                due = self._rationed_due(source, endpoint, started, offset)
                if failed and started < self.availability_changed_at and not self.unresponsive:
                    due = min(due, self.availability_changed_at + RETRY_SECONDS)
                await self._rations_changed.wait(due)
                if self._clock.now() >= due - TIMER_TOLERANCE_SECONDS:
                    return
            elif await self._wait_unrationed(source, started, offset):
                return

    async def _wait_unrationed(self, source: Source, started: float, offset: float) -> bool:
        """Wait for the next poll, but return False early if the cluster is rationed meanwhile."""
        schedule = source.schedule
        interval, fast_interval = self._healthy_interval(schedule), schedule.fast_interval
        while self.slowdown > 1.0 and source.name not in FAST_POLL_SOURCES and not self.rationed:
            urgent = fast_interval and self.fast
            base = min(interval, MAX_FAULT_INTERVAL_SECONDS) if urgent else schedule.interval
            remaining = started + self.slowdown * base - self._clock.now()
            # Even without the CPU for fast polling, a failure needs one poll of the other targets.
            if remaining < APPLY_SECONDS or (fast_interval and started < self._suspected_at):
                break
            event = self._timer if self._suspected.is_set else self._suspected
            await event.wait(self._clock.now() + min(remaining, 1.0))  # the overload may end
        due = self._aligned(started, interval) + offset
        if fast_interval is None or due <= self._clock.now():
            await self._timer.wait(due)
        elif await self._fast.wait(due) and not self.rationed:
            due = started + min(fast_interval, interval)
            if started < self._suspected_at:  # a poll from before a failure says nothing about it
                due = self._suspected_at + APPLY_SECONDS
            await self._clock.sleep(due - self._clock.now())
        return not self.rationed

    def _rationed_due(self, source: Source, endpoint: str, started: float, offset: float) -> float:
        """Return when a poll is due: at the healthy rate, unless it shows a member's liveness."""
        name, schedule = source.name, source.schedule
        if (since := self.unresponsive.get(endpoint)) is not None and name is not SourceName.HOST:
            return self._unresponsive_due(source, started, since)
        if name is SourceName.METRICS and self._needs_peer_metrics:
            return started + (schedule.fast_interval or schedule.interval)
        if name in (SourceName.MEMBERS, SourceName.HOST) and started < self.refused_at:
            # They show whether a member exited because it was removed, or killed for its memory.
            return self.refused_at + APPLY_SECONDS
        interval = self._responsive_interval(source, endpoint, started)
        if self.slowdown > 1.0 and name not in FAST_POLL_SOURCES:
            return started + max(self.slowdown * schedule.interval, interval)
        due = self._aligned(started, interval) + offset
        return self._postponed(due, interval) if interval and not self._shows_quorum(name) else due

    def _postponed(self, due: float, interval: float) -> float:
        """Return when a routine poll is due, which gives way to more urgent work."""
        if self._in_triage and self.unresponsive:
            # In a failed zone, routine polls give way to the reports of the missing members.
            return max(due, min(min(self.unresponsive.values()) + TRIAGE_SECONDS, due + interval))
        return max(due, self.woken_at + FALSE_ALARM_SECONDS) if self.woken_by_single_delay else due

    def _unresponsive_due(self, source: Source, started: float, since: float) -> float:
        name, schedule = source.name, source.schedule
        interval = self._healthy_interval(schedule)
        shortest = UNRESPONSIVE_INTERVAL_SECONDS.get(name, OTHER_UNRESPONSIVE_INTERVAL_SECONDS)
        in_triage = started < since or (self._in_triage and started < since + TRIAGE_SECONDS)
        if self.refused_at >= since:  # that is conclusive, and the port shows the return
            in_triage = started < since and name is not SourceName.STATUS
        if name is SourceName.PORTS:
            fast_interval = schedule.fast_interval or interval
            due = started + (fast_interval if in_triage else max(fast_interval, shortest))
            # A member that only waits for its leader responds to the raft poll meanwhile.
            return max(due, since + APPLY_SECONDS)
        if in_triage and name in FAST_POLL_SOURCES:
            return self._aligned(started, interval)
        return max(started + max(interval, shortest), since + APPLY_SECONDS)

    def _responsive_interval(self, source: Source, endpoint: str, started: float) -> float:
        name, schedule = source.name, source.schedule
        if name is SourceName.METRICS and self._needs_metrics:
            return min(self._healthy_interval(schedule), MAX_FAULT_INTERVAL_SECONDS)
        # The raft status shows what has become of an unresponsive peer.
        if name is SourceName.RAFTVARS and started < self.availability_changed_at + APPLY_SECONDS:
            return schedule.interval
        explained_by_peer = self.unresponsive and not self._shows_quorum(name)
        if endpoint in self.covered or explained_by_peer:
            return self._covered_interval(schedule)
        return self._healthy_interval(schedule)

    @staticmethod
    def _shows_quorum(name: SourceName) -> bool:
        return name in FAST_POLL_SOURCES or name is SourceName.PROBE or name.auxiliary

    def _healthy_interval(self, schedule: Schedule) -> float:
        if schedule.fleet_interval and self._in_fleet():
            return schedule.fleet_interval
        return schedule.interval

    def _covered_interval(self, schedule: Schedule) -> float:
        usual = self._healthy_interval(schedule)
        if not usual or schedule.covered_interval == 0:
            return usual
        return max(usual, self._round_interval, schedule.covered_interval or 0.0)

    @property
    def _round_interval(self) -> float:
        return FLEET_SCRAPE_SECONDS if self._in_fleet() else DEFAULT_SCRAPE_SECONDS

    def end_of_round(self, after: float) -> float:
        """Return when the next polls of the covered members will usually have ended."""
        interval = self._round_interval
        return after + interval - (after - self._phase - ROUND_SECONDS) % interval

    def _aligned(self, started: float, interval: float) -> float:
        """Return the next due time on a grid that all sources share.

        One evaluation then gets new readings from all of them.
        """
        if not interval:
            return started
        early_ratio = min(EARLY_POLL_SECONDS / interval, 0.5)
        return self._phase + floor((started - self._phase) / interval + early_ratio + 1) * interval
