"""Reads HashKV of all members at one revision, to compare their data."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from datetime import UTC, datetime
from typing import Protocol

from msgspec import Struct, field

from etcdscope.detect.facts.hashes import under_corrupt_alarm
from etcdscope.etcd.answers import HashKV
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.identity import MemberIdentity
from etcdscope.inputs.recurring import RecurringTime
from etcdscope.model.cluster import Hashed
from etcdscope.model.protocols import Clock, Schedule
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import (
    AUTH_ON,
    CLUSTER_ID,
    DB_BYTES,
    DB_IN_USE_BYTES,
    HASH_SECONDS,
    HASHED,
    PROCESS_START,
    REVISION,
)
from etcdscope.model.source import FLEET_SCRAPE_SECONDS, SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.sources.poll import Poll

# While etcd computes a hash, it holds the lock of its read transaction and commits nothing
# (HashByRev in mvcc/kvstore.go). Members are therefore hashed one at a time, and for at most this
# fraction of the time.
MAX_HASHING_TIME_RATIO = 0.001
ROUND_INTERVAL_SECONDS, MAX_ROUND_INTERVAL_SECONDS = 60.0, 3600.0
# By then every member has reported its revision, and `check --for 10s` can still use the hashes.
FIRST_ROUND_DELAY_SECONDS = 3.0
# A round is retried early if the hashes differ, a request fails or a compaction intervenes.
RETRY_DELAY_SECONDS, MAX_RETRIES = 1.5, 3
# A restart triggers a round, because the member's data may have changed. This minimum interval
# limits the rounds during a crash loop.
RESTART_INTERVAL_SECONDS = 10.0
MIN_SLEEP_SECONDS, MAX_SLEEP_SECONDS = 0.25, 2.0
# Measured on etcd 3.5.30 and 3.4.23 with 100,000 keys in 63 MiB: 32 to 41 ms; meanwhile the slowest
# put took 35 to 40 ms instead of 3 to 5. A larger database would block for more than half a second.
MAX_DB_BYTES = 1 << 30
LARGE_HASH_TIMEOUT_SECONDS = 120.0
# etcd's errors if the revision is compacted or does not exist yet (mvcc/kvstore.go).
REVISION_UNAVAILABLE_ERRORS = (
    "required revision has been compacted",
    "required revision is a future revision",
)
AUTH_FAILURES = frozenset({Failure.PERMISSION_DENIED, Failure.UNAUTHENTICATED})


class HashReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def hash_kv(self, revision: int = 0, of: MemberIdentity | None = None) -> HashKV: ...


class LargeHashes(Struct, frozen=True):
    """When databases above MAX_DB_BYTES are hashed, and what opens a client that waits for it."""

    at: RecurringTime
    open_client: Callable[[str], AbstractAsyncContextManager[HashReader]]


class HashTargets(Struct, frozen=True):
    """The cluster state that is needed to plan a round of hashes.

    ``revision``: the newest revision that all members have, or 0 if unknown.
    ``starts``: the start times of the etcd processes.
    ``bytes``: the database size in use, by endpoint.
    ``members``: the member that is expected to respond, by endpoint.
    ``corrupt``: whether a CORRUPT alarm is active.
    """

    revision: int = 0
    starts: frozenset[float] = frozenset()
    bytes: dict[str, float] = field(default_factory=dict)
    members: dict[str, MemberIdentity] = field(default_factory=dict)
    corrupt: bool = False


def hash_targets(window: Window) -> HashTargets:
    """Return the newest revision that all members have, and their sizes."""
    revisions = [window.number(m.id, REVISION) for m in window.members]
    known_revisions = [revision for revision in revisions if revision is not None]
    sizes = {
        window.polled_url(m.id): window.number(m.id, DB_IN_USE_BYTES, within=60.0)
        or window.number(m.id, DB_BYTES, within=60.0)
        or 0.0
        for m in window.members
    }
    starts = (window.number(m.id, PROCESS_START) for m in window.members)
    members = {
        window.polled_url(m.id): MemberIdentity(cluster_id, m.id)
        for m in window.members
        if (cluster_id := window.string(m.id, CLUSTER_ID))
    }
    revision = int(min(known_revisions, default=0.0))
    return HashTargets(
        revision, frozenset(s for s in starts if s), sizes, members, under_corrupt_alarm(window)
    )


class _Round(Struct):
    """One comparison: its revision, the endpoints polled so far, and their hashes."""

    started_at: float
    revision: int
    starts: frozenset[float]
    retries: int  # consecutive early retries up to this round
    delay_seconds: float  # extra delay before the next round
    corrupt: bool  # whether the round began during a CORRUPT alarm
    includes_large: bool
    polled: set[str] = field(default_factory=set)
    hashes: set[tuple[int, int]] = field(default_factory=set)  # compact revision and hash
    slowest_seconds: float = 0.0

    @property
    def next_round_at(self) -> float:
        """Return when the next round is due, keeping within MAX_HASHING_TIME_RATIO."""
        seconds = min(self.slowest_seconds / MAX_HASHING_TIME_RATIO, MAX_ROUND_INTERVAL_SECONDS)
        return self.started_at + max(ROUND_INTERVAL_SECONDS, seconds) + self.delay_seconds


class HashesSource:
    """Reads the members' hashes one at a time, at a revision that all members have.

    The polls of all endpoints share a round, and the first poll chooses the revision. A round runs
    every minute, or less often if hashing takes more than 60 ms.

    ``anonymous``: whether etcdscope sends neither a user name nor a certificate.
    ``phase``: the offset of this cluster's polls, in seconds.
    ``turn``: the offset of all rounds after the first, as a fraction of a minute.
    ``in_fleet``: whether to look for restarts and alarms only once for each scrape of a fleet.

    Returns: the hash with its revision and compact revision.
    Errors: never raised; the reading fails with PERMISSION_DENIED if authentication is enabled and
        etcdscope is not root.
    """

    name = SourceName.HASHES
    schedule = Schedule(interval=0.0, timeout=7200.0)  # read() waits for the next round

    def __init__(
        self,
        client: Callable[[str], HashReader],
        clock: Clock,
        targets: Callable[[], HashTargets],
        *,
        anonymous: bool = False,
        phase: float = 0.0,
        turn: float = 0.0,
        in_fleet: bool = False,
        large: LargeHashes | None = None,
    ) -> None:
        self._client = client
        self._clock = clock
        self._targets = targets
        self._anonymous = anonymous
        self._phase = phase
        self._large = large
        self._large_due = large.at.next_after(clock.now()) if large else float("inf")
        self._max_sleep = FLEET_SCRAPE_SECONDS if in_fleet else MAX_SLEEP_SECONDS
        self._delay_seconds = turn * ROUND_INTERVAL_SECONDS
        self._round: _Round | None = None
        self._due = clock.now() + FIRST_ROUND_DELAY_SECONDS
        self._hashing_endpoint = ""
        self._revision_unavailable = False  # since the last regularly scheduled round

    async def read(self, endpoint: str, at: float) -> Reading:  # noqa: ARG002 - it waits first
        """Wait for the next round, then read the hash."""
        while True:
            round_ = await self._wait_for_round(endpoint)
            started_at = self._clock.now()
            poll = Poll(self.name, endpoint, started_at)
            targets = self._targets()
            is_large = targets.bytes.get(endpoint, 0.0) > MAX_DB_BYTES
            if is_large and not round_.includes_large:
                self._hashing_endpoint = ""
                return poll.failure(Failure.TOO_LARGE, f"{endpoint} {self._why_not_hashed()}")
            try:
                # Before etcd 3.5.10 the compact revision itself cannot be requested.
                revision = (
                    0
                    if self._revision_unavailable and round_.retries == MAX_RETRIES
                    else round_.revision
                )
                member = targets.members.get(endpoint)
                if is_large and self._large:
                    async with self._large.open_client(endpoint) as client:
                        response = await client.hash_kv(revision, member)
                else:
                    response = await self._client(endpoint).hash_kv(revision, member)
            except EtcdError as error:
                denied = error.failure in AUTH_FAILURES
                unavailable = any(message in error.code for message in REVISION_UNAVAILABLE_ERRORS)
                self._revision_unavailable = self._revision_unavailable or unavailable
                if not denied and self._schedule_retry(round_) and unavailable:
                    continue
                return poll.failed(error, [Observation(AUTH_ON, 1.0)] if denied else ())
            finally:
                self._hashing_endpoint = ""
                seconds = self._clock.now() - started_at
                round_.slowest_seconds = max(round_.slowest_seconds, seconds)
            round_.hashes.add((response.compact_revision, response.hash))
            if len(round_.hashes) > 1:
                self._schedule_retry(round_)
            return poll.result(self._parse(response, revision, seconds), response.header.member_id)

    def _parse(self, response: HashKV, revision: int, seconds: float) -> list[Observation]:
        revision = revision or response.header.revision
        hashed = Hashed(response.hash, revision, response.compact_revision)
        observations = [Observation(HASHED, hashed), Observation(HASH_SECONDS, seconds)]
        return [*observations, Observation(AUTH_ON, 0.0)] if self._anonymous else observations

    async def _wait_for_round(self, endpoint: str) -> _Round:
        """Wait until a round needs this endpoint's hash and no other member is hashing."""
        while True:
            round_ = self._current_round()
            if round_ and endpoint not in round_.polled and not self._hashing_endpoint:
                round_.polled.add(endpoint)
                self._hashing_endpoint = endpoint
                return round_
            previous = self._round
            due = self._due if previous is None else min(self._due, previous.next_round_at)
            now = self._clock.now()
            wait_seconds = MIN_SLEEP_SECONDS if self._hashing_endpoint else due - now
            # All endpoints wake at the same moments, so that none is late for a round.
            await self._clock.sleep(
                max(
                    min(wait_seconds, self._max_sleep - (now - self._phase) % self._max_sleep),
                    MIN_SLEEP_SECONDS,
                )
            )

    def _current_round(self) -> _Round | None:
        """Return the current round, starting a new one if it is due."""
        now, previous, targets = self._clock.now(), self._round, self._targets()
        due = self._due if previous is None else min(self._due, previous.next_round_at)
        if previous and targets.starts - previous.starts:
            due = min(due, previous.started_at + RESTART_INTERVAL_SECONDS)
        if targets.corrupt and not (previous and previous.corrupt):
            due = now  # only new hashes show which member is damaged
        if now >= min(due, self._large_due) and targets.revision:
            retries = previous.retries + 1 if previous and self._due < previous.next_round_at else 0
            self._revision_unavailable = self._revision_unavailable and retries > 0
            self._round = _Round(
                now,
                targets.revision,
                targets.starts,
                retries,
                self._delay_seconds,
                targets.corrupt,
                self._includes_large(now),
            )
            self._due, self._delay_seconds = float("inf"), 0.0
            if self._large:
                self._large_due = self._large.at.next_after(now)
        return self._round

    def _includes_large(self, now: float) -> bool:
        """After its time, a comparison is repeated while members differ, or after a compaction."""
        if now >= self._large_due:
            return True
        previous = self._round
        if previous is None or not previous.includes_large:
            return False
        return len(previous.hashes) > 1 or self._revision_unavailable

    def _why_not_hashed(self) -> str:
        reason = "with more than 1 GiB in use, hashing would block it for over half a second"
        if self._large is None:
            advice = "choose a time with --compare-data-at, or run etcdscope backup save"
            return f"is not hashed: {reason}; {advice}."
        due = datetime.fromtimestamp(self._large_due, UTC)
        return f"is next hashed on {due:%F at %H:%M} UTC: {reason}."

    def _schedule_retry(self, round_: _Round) -> bool:
        """Schedule an early retry. Return False if the retries are used up."""
        if round_.retries >= MAX_RETRIES:
            return False
        self._due = min(self._due, self._clock.now() + RETRY_DELAY_SECONDS)
        return True
