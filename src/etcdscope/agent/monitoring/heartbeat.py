"""Sends the heartbeats of one cluster, and reports the first reply that is not the expected one.

A member is *covered* from its first expected reply on. Its other sources are then polled once for
each scrape. A changed, late or missing reply ends that.

Every reply proves the quorum, so the members of a fleet's cluster are asked in turn.
"""

import asyncio
from collections.abc import Callable, Collection, Sequence
from enum import Enum, auto
from functools import partial
from math import ceil, floor, inf
from statistics import median
from typing import Final, Self

from msgspec import Struct

from etcdscope.agent.monitoring.own_lag import lower_end, with_ranges
from etcdscope.agent.monitoring.timers import Timers
from etcdscope.agent.monitoring.unanswered import Unanswered
from etcdscope.agent.sources.heartbeat import ExpectedReply, HeartbeatSource, RepeatedRequest
from etcdscope.clients.etcd.answers import ResponseHeader
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.detect.facts.agent_lag import upper_ends
from etcdscope.core.detect.facts.responses import VERY_LATE_RESPONSE_SECONDS
from etcdscope.core.scheduling.profile import FLEET, Profile
from etcdscope.core.scheduling.state import OVERDUE_SECONDS, MemberEvent, MemberPace
from etcdscope.model.knowledge.thresholds import SLOW_STEP_SECONDS
from etcdscope.model.protocols import LoopClock
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.signal import LINEARIZABLE_SECONDS, STATUS_SECONDS
from etcdscope.model.source import FLEET_HEARTBEAT_SECONDS, HEARTBEAT_SECONDS
from etcdscope.model.timeseries.window import Window

# Response times are compared with those of this period before the first heartbeat.
BASELINE_SECONDS: Final = 10.0
# A reply must be overdue before the next heartbeat is due, so a slower member is not covered.
MAX_USUAL_SECONDS: Final = 0.35
# A busy machine delays one reply in ten.
SLOW_REPLIES_IN_A_ROW: Final = 3
# The clusters of a process share this many moments a second, so that the event loop wakes less.
SLOTS_PER_BEAT: Final = 4


class Surprise(Enum):
    """Why a member is no longer covered."""

    DISCONNECTED = auto()
    CHANGED = auto()  # an error, or another term, member or cluster
    SLOW = auto()
    OVERDUE = auto()


class DelayThresholds(Struct, frozen=True):
    """A member is slow after one reply over ``single`` seconds, or several over ``lasting``."""

    usual: float
    single: float
    lasting: float

    @classmethod
    def after(cls, samples: Collection[float], profile: Profile) -> Self:
        """In a fleet, the evaluations of other clusters delay single replies."""
        usual = median(samples) if samples else 0.0
        jitter = 2 * (usual - min(samples, default=0.0))
        single = inf if profile is FLEET else 2 * usual + SLOW_STEP_SECONDS
        return cls(usual, single, usual + jitter + VERY_LATE_RESPONSE_SECONDS)


class _Beat(Struct):
    """The heartbeat of one member. ``sent_at`` is None unless a reply is awaited."""

    expected: ExpectedReply
    request: RepeatedRequest
    thresholds: DelayThresholds
    sent_at: float | None = None
    last_sent_at: float = -inf
    slow_replies: int = 0


class Heartbeats:
    """``on_reading`` gets each expected reply; ``on_surprise`` covered endpoints without one."""

    def __init__(
        self,
        source: HeartbeatSource | None,
        clock: LoopClock,
        timers: Timers,
        unanswered: Unanswered,
        on_reading: Callable[[Reading], None],
        on_surprise: Callable[[Collection[str], Surprise], None],
    ) -> None:
        self._source, self._clock, self._timers = source, clock, timers
        self._unanswered = unanswered
        self._on_reading, self._on_surprise = on_reading, on_surprise
        # Half a beat after the scrapes, which would delay the replies.
        slot = floor(timers.schedule.phase * SLOTS_PER_BEAT)
        self._phase = slot / SLOTS_PER_BEAT + HEARTBEAT_SECONDS / 2
        self._beats: dict[str, _Beat] = {}
        self._next_beat: asyncio.TimerHandle | None = None
        self._deadline: asyncio.TimerHandle | None = None
        self._held_when_sent = 0.0

    def send_to(self, endpoints: Collection[str], window: Window) -> None:
        """Send heartbeats to those of the endpoints that allow it, and to no other."""
        if (source := self._source) is None:
            return
        wanted = {endpoint: source.expected(window, endpoint) for endpoint in endpoints}
        self.keep_only([e for e, beat in self._beats.items() if wanted.get(e) == beat.expected])
        for endpoint, expected in wanted.items():
            if expected and endpoint not in self._beats:
                self._start(source, expected, window)
        if self._beats and self._next_beat is None:
            self._schedule(self._clock.now())

    def keep_only(self, endpoints: Collection[str]) -> None:
        for endpoint in self._beats.keys() - endpoints:
            self._stop(endpoint)

    def close(self) -> None:
        self.keep_only(())

    def _start(self, source: HeartbeatSource, expected: ExpectedReply, window: Window) -> None:
        member, profile = window.endpoints[expected.endpoint], self._timers.schedule.profile
        # A fleet's lag must not count, since only the heartbeats can end it.
        times = Window.numbers if profile is FLEET else upper_ends
        reads, statuses = (
            times(window, member, signal, over=BASELINE_SECONDS)
            for signal in (LINEARIZABLE_SECONDS, STATUS_SECONDS)
        )
        thresholds = DelayThresholds.after(reads or statuses, profile)
        if thresholds.usual > MAX_USUAL_SECONDS:
            return
        if request := source.request(expected, partial(self._on_reply, expected.endpoint)):
            self._beats[expected.endpoint] = _Beat(expected, request, thresholds)

    def _stop(self, endpoint: str, *, overdue: bool = False) -> None:
        beat = self._beats.pop(endpoint)
        beat.request.cancel()
        if overdue:
            self._unanswered.missed(endpoint, beat.last_sent_at)
        event = MemberEvent.HEARTBEAT_OVERDUE if overdue else MemberEvent.HEARTBEAT_ENDED
        self._timers.report(endpoint, event)
        if not self._beats and self._next_beat:
            self._next_beat.cancel()
            self._next_beat = None

    def _schedule(self, after: float) -> None:
        due = after + HEARTBEAT_SECONDS - (after - self._phase) % HEARTBEAT_SECONDS
        delay = due - self._clock.now()
        self._next_beat = asyncio.get_running_loop().call_later(delay, self._send)

    def _send(self) -> None:
        now = self._clock.now()
        self._schedule(now + HEARTBEAT_SECONDS / 10)  # a timer may fire early
        if self._deadline:  # the agent was late, and has not checked the last replies yet
            return
        self._held_when_sent = self._clock.held_up()
        due = self._in_turn()
        if len(due) < len(self._beats):
            delay = max(self._beats[endpoint].thresholds.lasting for endpoint in due)
            self._deadline = asyncio.get_running_loop().call_later(delay, self._ask_all)
            self._ask(due)
        else:
            self._ask_all()

    def _in_turn(self) -> Sequence[str]:
        """Return the endpoints that get this heartbeat. Those of a fleet have waited longest."""
        schedule, beats = self._timers.schedule, self._beats
        in_doubt = not schedule.is_covered or any(beat.slow_replies for beat in beats.values())
        if schedule.profile is not FLEET or in_doubt:
            return [*beats]
        share = ceil(len(beats) * HEARTBEAT_SECONDS / FLEET_HEARTBEAT_SECONDS)
        return sorted(beats, key=lambda endpoint: beats[endpoint].last_sent_at)[:share]

    def _ask_all(self) -> None:
        """Once the member in turn is slow, the others show whether the fault is only its own."""
        slowest = max((beat.thresholds.usual for beat in self._beats.values()), default=0.0)
        delay = OVERDUE_SECONDS + 2 * slowest
        self._deadline = asyncio.get_running_loop().call_later(delay, self._on_deadline)
        self._ask([endpoint for endpoint, beat in self._beats.items() if beat.sent_at is None])

    def _ask(self, endpoints: Sequence[str]) -> None:
        for endpoint in endpoints:
            if beat := self._beats.get(endpoint):  # the failure of one can stop the others
                beat.sent_at = beat.last_sent_at = self._clock.now()
                beat.request.send()

    def _on_reply(self, endpoint: str, reply: ResponseHeader | EtcdError) -> None:
        beat = self._beats[endpoint]
        sent_at, beat.sent_at = beat.sent_at or 0.0, None
        if self._deadline and all(other.sent_at is None for other in self._beats.values()):
            self._deadline.cancel()
            self._deadline = None
        if isinstance(reply, EtcdError):
            if self._source:
                self._source.rejected(reply)
            closed = reply.failure is Failure.CLOSED
            self._end([endpoint], Surprise.DISCONNECTED if closed else Surprise.CHANGED)
            return
        if not beat.expected.matches(reply):
            self._end([endpoint], Surprise.CHANGED)
            return
        measured, lag = self._clock.now() - sent_at, self._clock.held_up() - self._held_when_sent
        self._unanswered.responded(endpoint, sent_at + measured)
        self._on_reading(with_ranges(beat.expected.reading(sent_at, measured), lag))
        # In a fleet even a short lag is deducted: it would end the heartbeats of many clusters.
        in_fleet, thresholds = self._timers.schedule.profile is FLEET, beat.thresholds
        took = measured - lag if in_fleet else lower_end(measured, lag)
        beat.slow_replies = beat.slow_replies + 1 if took > thresholds.lasting else 0
        if took > thresholds.single or beat.slow_replies >= SLOW_REPLIES_IN_A_ROW:
            self._end([endpoint], Surprise.SLOW)
        elif not beat.slow_replies:
            self._timers.report(endpoint, MemberEvent.HEARTBEAT_REPLIED)

    def _on_deadline(self, *, is_final: bool = False) -> None:
        """The event loop reads its sockets before it runs timers, so the lag delays no reply.

        A pause may have held back the requests. In a fleet, that would alarm many clusters at once.
        """
        self._deadline = None
        was_paused = self._clock.held_up() - self._held_when_sent > OVERDUE_SECONDS
        if was_paused and not is_final and self._timers.schedule.profile is FLEET:
            again = partial(self._on_deadline, is_final=True)
            self._deadline = asyncio.get_running_loop().call_later(OVERDUE_SECONDS, again)
            return
        self._end([e for e, b in self._beats.items() if b.sent_at is not None], Surprise.OVERDUE)

    def _end(self, endpoints: Collection[str], surprise: Surprise) -> None:
        covered = [e for e in endpoints if self._timers.schedule.member(e) is MemberPace.COVERED]
        for endpoint in endpoints:
            self._stop(endpoint, overdue=surprise is Surprise.OVERDUE)
        if covered:
            self._on_surprise(covered, surprise)
