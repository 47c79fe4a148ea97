"""For how long a member has not responded, without the time for which it is not to blame."""

from math import inf
from typing import Final

from etcdscope.core.detect.facts.agent_lag import punctual_seconds
from etcdscope.model.reading import CONNECTION_FAILURES, Failure
from etcdscope.model.signal import RAFT_TERM, UNANSWERED_SECONDS
from etcdscope.model.source import (
    FAST_POLL_SOURCES,
    HEARTBEAT_SECONDS,
    RAFT_POLL_SECONDS,
    SourceName,
)
from etcdscope.model.timeseries.window import STALE_AFTER_SCRAPES, Window, cached_per_window

# Polls that have failed for this long count, however much the agent lags.
CERTAIN_FAILURE_SECONDS: Final = 3.0


@cached_per_window
def silent_since(window: Window, member: str) -> float:
    """Return from when a member's silence counts: one raft poll before it was next asked.

    That is its last response, unless a heartbeat covered it or its cluster waited for a turn. The
    time in which nobody asked is no evidence against the member.
    """
    if (responded_at := window.last_response_at(member)) is None:
        return max(window.began, _last_handshake_at(window, member))
    at, unanswered = window.columns("", UNANSWERED_SECONDS, member).newest
    asked_at = at - unanswered if isinstance(unanswered, float) else -inf
    raft = window.targets_of(member).get(SourceName.RAFTVARS)
    if raft and raft.failure is Failure.UNSUPPORTED and raft.last_ok:
        # A page that has gone is a response too, until Status is polled as often in its place.
        responded_at = max(responded_at, min(raft.at, raft.since + CERTAIN_FAILURE_SECONDS))
    if heartbeat := window.targets_of(member).get(SourceName.HEARTBEAT):
        asked_at = max(asked_at, heartbeat.at + HEARTBEAT_SECONDS)
    return max(responded_at, asked_at - RAFT_POLL_SECONDS, _last_handshake_at(window, member))


def _last_handshake_at(window: Window, member: str) -> float:
    """Return when TLS last failed with a member that is silent now. It ran until then."""
    poll = window.targets_of(member).get(SourceName.STATUS)
    return poll.tls_failed_at if poll and poll.failure in CONNECTION_FAILURES else 0.0


@cached_per_window
def seconds_since_response(window: Window, member: str) -> float | None:
    """Return the seconds since the member last responded, or None if it never has.

    The agent's lag is subtracted. For a member that Prometheus scrapes, the result is 0 until a
    scrape fails or is overdue.
    """
    if window.last_response_at(member) is None:
        return None
    elapsed = unresponsive_seconds(window, member)
    failed = any(t.failure for t in window.targets_of(member).values())
    return 0.0 if elapsed < STALE_AFTER_SCRAPES * window.interval and not failed else elapsed


@cached_per_window
def unresponsive_seconds(window: Window, member: str) -> float:
    """Return for how many seconds the member is known not to have responded.

    Time in which the agent lagged is normally excluded, because it may have missed a response. That
    time does count if the member's polls kept failing, or if its raft poll began to fail while
    other members kept responding.
    """
    since = silent_since(window, member)
    trusted = punctual_seconds(window, since)
    elapsed = max(trusted, _failed_for(window, member))
    raft = window.targets_of(member).get(SourceName.RAFTVARS)
    if raft is None or raft.failure is None or raft.last_ok is None:
        return elapsed
    return max([elapsed, *(_responsive_seconds(window, peer.id, since) for peer in window.members)])


def _responsive_seconds(window: Window, member: str, since: float) -> float:
    """Return for how many seconds after ``since`` the member responded to raft status polls.

    Each response counts as one poll interval, so pauses of the agent add nothing. The first and
    the last response are left out, because their polling rounds may lie partly outside the period.
    """
    series = window.columns(member, RAFT_TERM)
    times = series.times[series.first_from(since) :]
    return min((len(times) - 2) * RAFT_POLL_SECONDS, times[-1] - times[0]) if times else 0.0


def _failed_for(window: Window, member: str) -> float:
    """Return for how many seconds all fast polls have failed, or 0 until that is certain."""
    responded_at = window.last_response_at(member) or window.began
    responded_at = max(responded_at, _last_handshake_at(window, member))
    spans = [
        target.at - max(target.since, responded_at) if target.failure else 0.0
        for source, target in window.targets_of(member).items()
        if source in FAST_POLL_SOURCES
    ]
    return min(spans) if spans and min(spans) > CERTAIN_FAILURE_SECONDS else 0.0
