"""Holds a cluster's schedule, and sleeps until the times that its rules give."""

from typing import Final

from etcdscope.core.scheduling.evaluations import NextEvaluation
from etcdscope.core.scheduling.polls import (
    OVERLOAD_REVIEW_SECONDS,
    LastPoll,
    NextPoll,
    Review,
    next_poll,
    reviews,
)
from etcdscope.core.scheduling.state import ClusterPace, ClusterSchedule, MemberEvent
from etcdscope.model.protocols import Clock, Source
from etcdscope.model.records import replace
from etcdscope.runtime.clock import TimedEvent

# Timers may fire this much too early.
TIMER_TOLERANCE_SECONDS: Final = 0.002


class Timers:
    """``state_changed``: set it to bring the next evaluation forward."""

    def __init__(self, clock: Clock, schedule: ClusterSchedule) -> None:
        self.state_changed = TimedEvent(clock)
        self._clock = clock
        self._schedule = schedule
        self._reviews = {review: TimedEvent(clock) for review in Review}

    @property
    def schedule(self) -> ClusterSchedule:
        return self._schedule

    def update(self, schedule: ClusterSchedule) -> None:
        """Use a new schedule, and wake the polls that it concerns."""
        before, self._schedule = self._schedule, schedule
        if schedule is not before:
            for review in reviews(before, schedule):
                self._reviews[review].set()
                self._reviews[review].clear()
            if (
                before.is_steady and not schedule.is_steady
            ):  # the evaluation waits for a steady round
                self.state_changed.set()

    def report(self, endpoint: str, event: MemberEvent) -> None:
        self.update(self._schedule.after_event(endpoint, event, self._clock.now()))

    async def wait_for_poll(self, source: Source, last: LastPoll) -> None:
        while True:
            due = next_poll(self._schedule, last, now := self._clock.now())
            if due.review is Review.ON_FAILURE:  # the overload may end
                await self._reviews[due.review].wait(min(due.at, now + OVERLOAD_REVIEW_SECONDS))
                continue
            if due.alone:
                await self._clock.sleep(due.at - now)
            else:
                await self._reviews[due.review].wait(due.at)
            if self._still_holds(due):
                return
            last = replace(last, intervals=source.schedule)  # those of Status can change

    def _still_holds(self, due: NextPoll) -> bool:
        if due.review is Review.ON_CHANGE:
            return self._clock.now() >= due.at - TIMER_TOLERANCE_SECONDS
        if due.review is Review.ON_FAST_PACE:
            return self._schedule.pace is ClusterPace.ROUTINE
        return self._schedule.pace is not ClusterPace.RATIONED

    async def wait_for_evaluation(self, due: NextEvaluation) -> None:
        if due.at <= due.earliest:
            await self._clock.sleep(due.at - self._clock.now())
        elif await self.state_changed.wait(due.at):
            now = self._clock.now()
            at = due.after_state_change(now, awaits_silence=self._schedule.awaits_silence(now))
            await self._reviews[Review.NEVER].wait(at)
        self.state_changed.clear()
