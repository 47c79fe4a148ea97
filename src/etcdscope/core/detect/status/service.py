"""What a member's clients get: from its condition, and from the agent's own reads through it.

A linearizable read needs the member, the leader, a quorum and the links between them, as a write
does. The agent sends one to each member every second.
"""

from collections.abc import Sequence
from itertools import groupby
from math import inf
from typing import Final, NamedTuple

from etcdscope.core.detect.facts.agent_lag import (
    longest_lag,
    max_read_age,
    may_poll_less,
    range_widths,
    upper_ends,
)
from etcdscope.core.detect.facts.distance import latency, travel_time
from etcdscope.core.detect.facts.leader import leader, leader_reported_by, leader_signal
from etcdscope.core.detect.facts.liveness import (
    SILENCE_THRESHOLD_SECONDS,
    responds,
    silence_duration,
)
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach, unasked_majority
from etcdscope.core.detect.facts.responses import responds_slowly
from etcdscope.core.detect.facts.silence import silent_since
from etcdscope.core.detect.facts.sources import DENIED
from etcdscope.model.knowledge.behaviours import READ_RETRY_SECONDS
from etcdscope.model.knowledge.thresholds import SLOW_REQUEST_SECONDS
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    COMMITTED_INDEX,
    HAS_LEADER,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    RAFT_COMMIT,
    SERIALIZABLE_SECONDS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.status import Condition, MemberStatus, Service
from etcdscope.model.timeseries.window import Window, cached_per_window

# An election, or one lost packet, fails a single read.
FAILED_READS: Final = 2
# After this time etcd logs that it waits too long for the leader, and asks again.
STALLED_READ_SECONDS: Final = READ_RETRY_SECONDS.constant
# A member serves badly if so many of its latest reads have stalled or failed.
BAD_READS, LATEST_READS = 3, 10
READ_LOOKBACK_SECONDS: Final = 20.0
# A read that has timed out had already been waiting for this long.
WAITING_SECONDS: Final = 1.0
# From this round-trip time on, the agent's path leaves the site, and may lose packets of its own.
DISTANT_SECONDS: Final = 0.02
# TCP waits for a round trip and this long before it sends a packet again.
MIN_RETRANSMIT_SECONDS: Final = 0.2

_UNSEEN: Final = frozenset({Condition.UNREACHABLE, Condition.SILENT, Condition.UNKNOWN})


class ServiceSince(NamedTuple):
    """``since``: when the problem began, as far as the window shows."""

    service: Service
    since: float = inf


class Read(NamedTuple):
    """A linearizable read that ended at this time. It is ``bad`` if it failed or stalled.

    It has stalled if it was slow even compared with the member's fastest one, which a distant
    quorum delays too. ``seconds``: what it took at least, apart from the way to the member.
    """

    at: float
    failed: bool
    bad: bool
    seconds: float


def served_by(window: Window, member: str, one: MemberStatus) -> ServiceSince:
    """Return how a member in this condition serves its clients."""
    if one.condition in _UNSEEN or member in unasked_majority(window):
        return ServiceSince(Service.UNKNOWN)
    if not one.responds:
        service = Service.BADLY if one.seen.may_be_late else Service.NOT_AT_ALL
        return ServiceSince(service, window.now - silent_seconds(window, member))
    by_reads = _by_reads(window, member, one.absent_until)
    if by_reads.service is Service.NOT_AT_ALL or one.condition is Condition.STALLED:
        return ServiceSince(Service.NOT_AT_ALL, min(by_reads.since, window.now))
    if one.condition in (Condition.ISOLATED, Condition.LEADERLESS):
        return _without_leader(window, member, one) or by_reads
    return by_reads


def _without_leader(window: Window, member: str, one: MemberStatus) -> ServiceSince | None:
    """Return None if its reads decide: during an election, or if it is part of another quorum."""
    seconds = window.held_seconds(member, leader_signal(window, member), "")
    if one.condition is Condition.LEADERLESS and seconds <= SILENCE_THRESHOLD_SECONDS:
        return None
    reads = latest_reads(window, member)
    if reads and not reads[-1].failed and leader_reported_by(window, member):
        return None
    return ServiceSince(Service.NOT_AT_ALL, window.now - seconds)


def silent_seconds(window: Window, member: str) -> float:
    """The member may have worked until just before the first scrape that failed.

    Lag delays the proof of a silence, but does not shorten it. Only one delay can have come between
    the last response and the first request without one.
    """
    if is_out_of_reach(window, member):  # it has always been silent
        return 0.0
    seconds = silence_duration(window, member) - window.interval
    if may_poll_less(window) and not window.through_prometheus and not responds(window, member):
        elapsed = window.now - silent_since(window, member)
        seconds = max(seconds, elapsed - longest_lag(window, elapsed) - travel_time(window, member))
    return max(seconds, 0.0)


@cached_per_window
def latest_reads(window: Window, member: str, *, at_worst: bool = False) -> tuple[Read, ...]:
    """Return the latest reads, oldest first, or none if reads have stopped or are not supported.

    ``at_worst``: a read also counts as stalled if only the agent's own lag might excuse it.
    """
    listed = window.member(member)
    results = window.samples(member, LINEARIZABLE_OK, over=READ_LOOKBACK_SECONDS)[-LATEST_READS:]
    if not results or (listed and listed.is_learner):
        return ()
    if window.now - results[-1].at > max_read_age(window):
        return ()
    stalled = _stalled_at(window, member, window.now - results[0].at, at_worst=at_worst)
    took = dict(window.samples(member, LINEARIZABLE_SECONDS, over=READ_LOOKBACK_SECONDS))
    way = min(window.numbers(member, SERIALIZABLE_SECONDS, over=inf), default=0.0)
    return tuple(
        Read(
            at, not ok, not ok or at in stalled, took.get(at, way) - way if ok else WAITING_SECONDS
        )
        for at, ok in results
    )


def _stalled_at(window: Window, member: str, over: float, *, at_worst: bool) -> set[float]:
    """Return the ends of the reads that were slow, apart from the way to the member."""
    latest = upper_ends(window, member, LINEARIZABLE_SECONDS, over)
    if max(latest, default=0.0) < SLOW_REQUEST_SECONDS:
        return set()
    local = window.samples(member, SERIALIZABLE_SECONDS)
    beside, way = dict(local), min((seconds for _, seconds in local), default=0.0)
    reads = window.samples(member, LINEARIZABLE_SECONDS)
    widths = range_widths(window, member, LINEARIZABLE_SECONDS)
    # The same lag may have delayed the serializable read beside it, and is deducted only once.
    least = {
        at: max(seconds - max(beside.get(at, way) - widths.get(at, 0.0), way), 0.0)
        for at, seconds in reads
    }
    most = least | {
        at: max(seconds + widths[at] - way, 0.0) for at, seconds in reads if at in widths
    }
    limit = min(min(most.values()) + SLOW_REQUEST_SECONDS, STALLED_READ_SECONDS)
    return {at for at, seconds in (most if at_worst else least).items() if seconds >= limit}


def _by_reads(window: Window, member: str, back_at: float) -> ServiceSince:
    probe = window.targets_of(member).get(SourceName.PROBE)
    # Not even a serializable read may be answered, as during a defragmentation.
    if (
        probe is not None
        and probe.failure is Failure.TIMEOUT
        and probe.failures >= FAILED_READS
        and window.columns(member, LINEARIZABLE_OK).newest.at < probe.at
    ):
        is_slow = responds_slowly(window, member) and _cluster_works(window, probe.at - probe.took)
        return ServiceSince(Service.BADLY if is_slow else Service.NOT_AT_ALL, probe.since)
    reads = latest_reads(window, member)
    if not reads:
        return ServiceSince(Service.WELL if _leader_must_do(window, member) else Service.UNKNOWN)
    proven = _judge_reads(window, member, reads, back_at)
    if proven.service is Service.WELL and _lag_leaves_doubt(window, member, reads, back_at):
        return ServiceSince(Service.UNKNOWN)
    return proven


def _lag_leaves_doubt(window: Window, member: str, reads: Sequence[Read], back_at: float) -> bool:
    """Return whether reads that prove no fault do not prove health either."""
    if reads[-1].failed and may_poll_less(window):  # the read that confirms it is seconds away
        return True
    if not range_widths(window, member, LINEARIZABLE_SECONDS):
        return False
    at_worst = _judge_reads(window, member, latest_reads(window, member, at_worst=True), back_at)
    return at_worst.service is not Service.WELL


def _judge_reads(
    window: Window, member: str, reads: Sequence[Read], back_at: float
) -> ServiceSince:
    """``back_at``: the end of the member's last absence, which explains the reads before it."""
    if not any(read.bad for read in reads):
        return ServiceSince(Service.WELL)
    if len(reads) >= FAILED_READS and all(read.failed for read in reads[-FAILED_READS:]):
        results = window.samples(member, LINEARIZABLE_OK)
        since = max((at for at, ok in results if ok), default=results[0].at)
        is_slow = _is_only_slow(window, member, reads[-FAILED_READS].at - WAITING_SECONDS)
        return ServiceSince(Service.BADLY if is_slow else Service.NOT_AT_ALL, since)
    stretches = [[*run] for bad, run in groupby(reads, key=lambda read: read.bad) if bad]
    # A single stretch that is over was one event, such as an election.
    goes_on = len(stretches) > 1 or (reads[-1].bad and not stretches[0][0].failed)
    if goes_on and sum(map(len, stretches)) >= BAD_READS:
        if _may_be_own_path(window, member, [read for read in reads if read.at > back_at]):
            return ServiceSince(Service.UNKNOWN)
        return ServiceSince(Service.BADLY, stretches[0][0].at)
    return ServiceSince(Service.UNKNOWN if all(read.failed for read in reads) else Service.WELL)


def _may_be_own_path(window: Window, member: str, reads: Sequence[Read]) -> bool:
    """Return whether a few lost packets on the way to a distant member explain the stalls."""
    way, bad = latency(window, member), [read for read in reads if read.bad]
    retransmitted = MIN_RETRANSMIT_SECONDS + 3 * way.upper_seconds - way.min_seconds
    return (
        way.min_seconds >= DISTANT_SECONDS
        and len(bad) < min(len(reads), LATEST_READS / 2)  # a late agent has only a few reads
        and sum(read.failed or read.seconds > retransmitted for read in bad) < FAILED_READS
    )


def _is_only_slow(window: Window, member: str, since: float) -> bool:
    """Return whether reads time out although the cluster works, and something explains the delay.

    Either the member's process is slow, or the reads time out on the leader too. The agent gives up
    on a read after 1.4 s, which is sooner than most clients do.
    """
    if responds_slowly(window, member):
        return _cluster_works(window, since)
    return window.number(leader(window), LINEARIZABLE_OK) != 1 and _commits(window, member, since)


def _cluster_works(window: Window, since: float) -> bool:
    leader_id = leader(window)
    return window.number(leader_id, LINEARIZABLE_OK) == 1 or _commits(window, leader_id, since)


def _commits(window: Window, member: str, since: float) -> bool:
    index = RAFT_COMMIT if window.fresh(member, RAFT_COMMIT) else COMMITTED_INDEX
    # An agent that lacks CPU may have no two values from that time.
    commits = window.columns(member, index)
    first = min(commits.first_from(since), len(commits) - 2)
    oldest = commits.first_from(since - max_read_age(window))
    return len(set(commits.values[max(first, oldest) :])) > 1


def _leader_must_do(window: Window, member: str) -> bool:
    """Return whether no read can be sent through the member, and it has a leader."""
    listed, probe = window.member(member), window.targets_of(member).get(SourceName.PROBE)
    unreadable = (
        window.through_prometheus
        or window.through_pod(member)
        or (listed is not None and listed.is_learner)
        or (probe is not None and probe.failure in DENIED)
    )
    return unreadable and bool(
        leader_reported_by(window, member) or window.number(member, HAS_LEADER)
    )
