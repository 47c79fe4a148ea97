"""Reads HashKV of all members at one revision, to compare their data.

The hashes that members keep from their compactions cost nothing, and are used wherever they exist
(stored_hashes.py). Otherwise the members compute hashes in rounds, which this module schedules.
"""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from datetime import UTC, datetime

from msgspec import Struct, field

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.stored_hashes import HashReader, StoredHashes
from etcdscope.clients.etcd.answers import HashKV
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.identity import MemberIdentity
from etcdscope.core.detect.facts.hashes import bytes_to_hash, under_corrupt_alarm
from etcdscope.core.detect.facts.stored_hashes import LastCompaction, last_compactions
from etcdscope.inputs.recurring import RecurringTime
from etcdscope.model.cluster import Hashed
from etcdscope.model.protocols import Clock, Schedule
from etcdscope.model.reading import CONNECTION_FAILURES, Failure, Observation, Reading
from etcdscope.model.signal import (
    AUTH_ON,
    CLUSTER_ID,
    HASH_SECONDS,
    HASHED,
    PROCESS_START,
    REVISION,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# While etcd computes a hash, it holds the lock of its read transaction and commits nothing
# (HashByRev in mvcc/kvstore.go). Members are therefore hashed one at a time, and for at most this
# fraction of the time.
MAX_HASHING_TIME_RATIO = 0.001
ROUND_INTERVAL_SECONDS, MAX_ROUND_INTERVAL_SECONDS = 60.0, 3600.0
# By then every member has reported its revision, and `check` can still use the hashes.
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
# Stored hashes that agree replace the scheduled rounds for two of Kubernetes' compactions.
STORED_REPLACES_ROUNDS_SECONDS = 660.0
# A large database has no blind spot while it is compacted at least every hour.
STORED_COVERS_LARGE_SECONDS = 3900.0
# etcd's errors if the revision is compacted or does not exist yet (mvcc/kvstore.go).
REVISION_UNAVAILABLE_ERRORS = (
    "required revision has been compacted",
    "required revision is a future revision",
)
AUTH_FAILURES = frozenset({Failure.PERMISSION_DENIED, Failure.UNAUTHENTICATED})


class LargeHashes(Struct, frozen=True):
    """When databases above MAX_DB_BYTES are hashed, and what opens a client that waits for it."""

    at: RecurringTime
    open_client: Callable[[str], AbstractAsyncContextManager[HashReader]]


class HashTargets(Struct, frozen=True):
    """The cluster state that is needed to plan a round of hashes.

    ``revision``: the newest revision that all members have, or 0 if no hash may be computed.
    ``starts``: the start times of the etcd processes.
    ``bytes``: the database size in use, by endpoint.
    ``members``: the member that is expected to respond, by endpoint.
    ``corrupt``: whether a CORRUPT alarm is active.
    ``compactions``: the last compaction of the voters that keep hashes, by endpoint.
    """

    revision: int = 0
    starts: frozenset[float] = frozenset()
    bytes: dict[str, float] = field(default_factory=dict)
    members: dict[str, MemberIdentity] = field(default_factory=dict)
    corrupt: bool = False
    compactions: dict[str, LastCompaction] = field(default_factory=dict)
    voters: int = 0


def hash_targets(window: Window) -> HashTargets:
    """Return the newest revision that all members have, and their sizes."""
    revisions = [window.number(m.id, REVISION) for m in window.members]
    known_revisions = [revision for revision in revisions if revision is not None]
    sizes = {window.polled_url(m.id): bytes_to_hash(window, m.id) for m in window.members}
    starts = (window.number(m.id, PROCESS_START) for m in window.members)
    members = {
        window.polled_url(m.id): MemberIdentity(cluster_id, m.id)
        for m in window.members
        if (cluster_id := window.string(m.id, CLUSTER_ID))
    }
    return HashTargets(
        int(min(known_revisions, default=0.0)),
        frozenset(s for s in starts if s),
        sizes,
        members,
        under_corrupt_alarm(window),
        {window.polled_url(member): last for member, last in last_compactions(window).items()},
        len(window.voters),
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
    follows_difference: bool
    polled: set[str] = field(default_factory=set)
    hashes: set[tuple[int, int]] = field(default_factory=set)  # compact revision and hash
    slowest_seconds: float = 0.0

    @property
    def next_round_at(self) -> float:
        """Return when the next round is due, keeping within MAX_HASHING_TIME_RATIO."""
        seconds = min(self.slowest_seconds / MAX_HASHING_TIME_RATIO, MAX_ROUND_INTERVAL_SECONDS)
        return self.started_at + max(ROUND_INTERVAL_SECONDS, seconds) + self.delay_seconds


class HashesSource:
    """Reads the members' stored hashes, or lets them compute one, one member at a time.

    The polls of all endpoints share a round of computed hashes, and the first poll chooses the
    revision. Unless stored hashes agree, a round runs every minute, or less often if hashing takes
    more than 60 ms.

    ``anonymous``: whether etcdscope sends neither a user name nor a certificate.
    ``phase``: the offset of this cluster's polls, in seconds.
    ``turn``: the offset of all rounds after the first, as a fraction of a minute.
    ``max_sleep``: the seconds between two looks for compactions, restarts and alarms.
    ``reads_keys``: whether the client can read a value at a revision.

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
        max_sleep: float = MAX_SLEEP_SECONDS,
        reads_keys: bool = True,
        large: LargeHashes | None = None,
    ) -> None:
        self._client = client
        self._clock = clock
        self._targets = targets
        self._anonymous = anonymous
        self._phase = phase
        self._large = large
        self._large_due = large.at.next_after(clock.now()) if large else float("inf")
        self._max_sleep = max_sleep
        self._stored = StoredHashes(client, reads_keys=reads_keys)
        self._delay_seconds = turn * ROUND_INTERVAL_SECONDS
        self._round: _Round | None = None
        self._due = clock.now() + FIRST_ROUND_DELAY_SECONDS
        self._hashing_endpoint = ""
        self._unreachable: set[str] = set()
        self._revision_unavailable = False  # since the last regularly scheduled round

    async def read(self, endpoint: str, at: float) -> Reading:  # noqa: ARG002 - it waits first
        """Wait for the next compaction or round, then read the hash."""
        while True:
            round_ = await self._wait_for_turn(endpoint)
            if isinstance(round_, LastCompaction):
                return await self._read_stored(endpoint, round_)
            started_at = self._clock.now()
            poll = Poll(self.name, endpoint, started_at)
            targets = self._targets()
            is_large = targets.bytes.get(endpoint, 0.0) > MAX_DB_BYTES
            if is_large and not round_.includes_large:
                self._hashing_endpoint = ""
                if started_at - self._stored.read_at(endpoint) < STORED_COVERS_LARGE_SECONDS:
                    continue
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
                stays_away = self._stays_away(endpoint, error, round_)
                if not (denied or stays_away) and self._schedule_retry(round_) and unavailable:
                    continue
                return poll.failed(error, [Observation(AUTH_ON, 1.0)] if denied else ())
            finally:
                self._hashing_endpoint = ""
                seconds = self._clock.now() - started_at
                round_.slowest_seconds = max(round_.slowest_seconds, seconds)
            self._unreachable.discard(endpoint)
            round_.hashes.add((response.compact_revision, response.hash))
            if len(round_.hashes) > 1:
                self._schedule_retry(round_)
            return poll.result(self._parse(response, revision, seconds), response.header.member_id)

    def _stays_away(self, endpoint: str, error: EtcdError, round_: _Round) -> bool:
        """Such a member must not make the others repeat their hashes in every round."""
        if error.failure in CONNECTION_FAILURES and round_.retries >= MAX_RETRIES:
            self._unreachable.add(endpoint)
        return endpoint in self._unreachable

    async def _read_stored(self, endpoint: str, last: LastCompaction) -> Reading:
        now, member = self._clock.now(), self._targets().members.get(endpoint)
        poll = Poll(self.name, endpoint, now)
        try:
            hashed = await self._stored.read(endpoint, last, member, now)
        except EtcdError as error:
            denied = error.failure in AUTH_FAILURES
            return poll.failed(error, [Observation(AUTH_ON, 1.0)] if denied else ())
        return poll.result(self._observations(hashed, poll.seconds) if hashed else ())

    def _parse(self, response: HashKV, revision: int, seconds: float) -> list[Observation]:
        revision = revision or response.header.revision
        hashed = Hashed(response.hash, revision, response.compact_revision)
        return self._observations(hashed, seconds)

    def _observations(self, hashed: Hashed, seconds: float) -> list[Observation]:
        observations = [Observation(HASHED, hashed), Observation(HASH_SECONDS, seconds)]
        return [*observations, Observation(AUTH_ON, 0.0)] if self._anonymous else observations

    async def _wait_for_turn(self, endpoint: str) -> _Round | LastCompaction:
        """Wait until a stored hash is due, or a round needs a hash and no other member computes."""
        while True:
            targets = self._targets()
            if self._is_stored_due(endpoint, targets):
                return targets.compactions[endpoint]
            round_ = self._current_round(targets)
            if round_ and endpoint not in round_.polled and not self._hashing_endpoint:
                round_.polled.add(endpoint)
                self._hashing_endpoint = endpoint
                return round_
            due, now = self._scheduled_at(targets), self._clock.now()
            wait_seconds = MIN_SLEEP_SECONDS if self._hashing_endpoint else due - now
            # All endpoints wake at the same moments, so that none is late for a round.
            await self._clock.sleep(
                max(
                    min(wait_seconds, self._max_sleep - (now - self._phase) % self._max_sleep),
                    min(MIN_SLEEP_SECONDS, self._max_sleep),
                )
            )

    def _is_stored_due(self, endpoint: str, targets: HashTargets) -> bool:
        """A stored hash lacks the newest writes, so it must not overrule known damage."""
        if targets.corrupt and targets.bytes.get(endpoint, 0.0) <= MAX_DB_BYTES:
            return False
        if round_ := self._round:
            is_running = bool(self._hashing_endpoint) or len(round_.polled) < targets.voters
            if len(round_.hashes) > 1 or (round_.follows_difference and is_running):
                return False
        return self._stored.is_due(endpoint, targets.compactions, self._clock.now())

    def _scheduled_at(self, targets: HashTargets) -> float:
        """Return the time of the next regular round or retry."""
        if (previous := self._round) is None:
            return self._due
        agreed_at = 0.0 if len(previous.hashes) > 1 else self._stored.agreed_at(targets.voters)
        replaced_until = agreed_at + STORED_REPLACES_ROUNDS_SECONDS if agreed_at else 0.0
        return min(self._due, max(previous.next_round_at, replaced_until))

    def _current_round(self, targets: HashTargets) -> _Round | None:
        """Return the current round, starting a new one if it is due."""
        now, previous, due = self._clock.now(), self._round, self._scheduled_at(targets)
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
                previous is not None and len(previous.hashes) > 1,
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
            return (
                f"is not hashed: {reason}. Since etcd 3.5.5, each compaction leaves a hash to"
                " compare; without compactions, choose a time with --compare-data-at."
            )
        due = datetime.fromtimestamp(self._large_due, UTC)
        return f"is next hashed on {due:%F at %H:%M} UTC: {reason}."

    def _schedule_retry(self, round_: _Round) -> bool:
        """Schedule an early retry. Return False if the retries are used up."""
        if round_.retries >= MAX_RETRIES:
            return False
        self._due = min(self._due, self._clock.now() + RETRY_DELAY_SECONDS)
        return True
