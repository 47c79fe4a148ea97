"""Graceful shutdowns and process restarts.

The liveness connection is a connection that etcdscope keeps open to each member, to notice an exit
at once. Its end is recorded as DISCONNECT, with the value 1 for a graceful shutdown.
"""

from collections.abc import Iterable, Iterator
from itertools import pairwise
from math import inf

from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.agent_lag import longest_lag
from etcdscope.core.detect.facts.flags import longest_election_timeout
from etcdscope.core.detect.facts.liveness import (
    SILENCE_THRESHOLD_SECONDS,
    PortState,
    port_state,
    refused_since,
    silence_duration,
)
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.model.finding import Evidence
from etcdscope.model.knowledge.behaviours import ANNOUNCES_SHUTDOWN
from etcdscope.model.knowledge.place import KUBEADM, STATIC_POD_PLATFORMS
from etcdscope.model.signal import DISCONNECT, LIVENESS, PORT_STATE, PROCESS_START
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.versions import member_version
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.logs import SERVER_STARTING, SERVER_STOPPING

STOPPED_GRACEFULLY = "stopped_gracefully"  # the name of that evidence
# A restart or a package upgrade takes less time than this.
EXPECTED_RESTART_SECONDS = 60.0
# Before a kubelet starts a changed static pod, it tries to delete the old mirror pod. If its API
# server uses this very member, that times out: with kubeadm 1.34 etcd was away for 50 to 70 s.
STATIC_POD_RESTART_SECONDS = 120.0
# After SIGTERM etcd refuses new clients at once, and waits for open watches and requests: up to 5 s
# and two election timeouts for each client listener in turn (Close in embed/etcd.go). It stays in
# raft meanwhile, and needs a second or two more to exit.
DRAIN_SECONDS, EXIT_SECONDS = 5.0, 3.0
# Clocks of two hosts may differ by this much.
MAX_CLOCK_SKEW_SECONDS = 2.0
# A response that was in flight at the shutdown arrives within this time.
LAST_RESPONSE_SECONDS = 1.0
# An agent that lags this much may find both ports already closed after a graceful shutdown. Reading
# the log takes it a few times as long as the lag.
MAX_AGENT_LAG_SECONDS, LOG_READ_LAG_FACTOR = 0.2, 5
# A process that dies closes both ports within much less than this.
MIN_DRAIN_SECONDS = 1.0
# The liveness connection and the port probes report one exit within this time of each other.
SAME_EXIT_SECONDS = 2.0
# Soon after this, the signs of a shutdown leave the window.
REMEMBER_AFTER_SECONDS = PORT_STATE.keep - 60.0


def max_shutdown_seconds(window: Window, member: str) -> float:
    """Return how many seconds a graceful shutdown may take: 17 under kubeadm, 18 under k3s."""
    listeners = 2 if detect_platform(window) == KUBEADM else 1  # loopback, and the node's address
    return listeners * (DRAIN_SECONDS + 2 * longest_election_timeout(window, member)) + EXIT_SECONDS


def graceful_shutdown_age(window: Window, member: str, within: float = 0.0) -> float | None:
    """Return how many seconds ago the member shut down gracefully; None if it did not.

    ``within``: seconds to look back; by default as long as the shutdown counts as planned work.
    """
    at = _observed_shutdown(
        window, member, within or max(window.grace.seconds, STATIC_POD_RESTART_SECONDS)
    )
    if at is None and (at := _remembered_shutdown(window, member)) is None:
        return None
    age = window.now - at
    return age if age <= (within or _planned_seconds(window, member, at)) else None


def shutdown_evidence(window: Window, members: Iterable[str]) -> Iterator[Evidence]:
    """Yield which of these missing members shut down gracefully, even if their grace is over."""
    stopped = [m for m in members if graceful_shutdown_age(window, m, DISCONNECT.keep) is not None]
    if stopped:
        says = f"{window.labels(stopped)} shut down gracefully"
        yield Evidence(STOPPED_GRACEFULLY, float(len(stopped)), source=DISCONNECT.source, says=says)


def _planned_seconds(window: Window, member: str, stopped_at: float) -> float:
    """Return for how long a shutdown counts as planned work."""
    grace = window.grace
    if stopped_at <= grace.revoked_at.get(member, -inf):
        return -inf
    if not _stayed_down(window, member, stopped_at):
        return EXPECTED_RESTART_SECONDS
    other_voters = sum(voter.id != member for voter in window.voters)
    if grace.harmful or other_voters < window.quorum:
        restart = (
            STATIC_POD_RESTART_SECONDS
            if detect_platform(window) in STATIC_POD_PLATFORMS
            else EXPECTED_RESTART_SECONDS
        )
        return min(grace.seconds, restart)
    return grace.seconds


def _stayed_down(window: Window, member: str, stopped_at: float) -> bool:
    return (window.last_response_at(member) or 0.0) < stopped_at + max_shutdown_seconds(
        window, member
    )


@cached_per_window
def _observed_shutdown(window: Window, member: str, within: float) -> float | None:
    return (_shutdown_from_log if window.through_pod(member) else _shutdown_from_connection)(
        window, member, within
    )


def _remembered_shutdown(window: Window, member: str) -> float | None:
    """Return a shutdown from before the window, as after a restart of etcdscope."""
    at = window.grace.stopped_at.get(member)
    if at is None or at > max(window.began, window.now - REMEMBER_AFTER_SECONDS):
        return None
    return at if (window.last_response_at(member) or 0.0) < at + LAST_RESPONSE_SECONDS else None


def may_be_draining(window: Window, member: str) -> bool:
    """Return whether only the client port is closed, and for less time than a shutdown takes."""
    since = refused_since(window, member)
    return (
        since is not None
        and window.now - since < max_shutdown_seconds(window, member)
        and port_state(window, member) is PortState.REFUSED
        and port_state(window, member, "peer") is PortState.OPEN
    )


def may_drain_unobserved(window: Window, member: str) -> bool:
    """Return whether it may have begun to shut down before the liveness connection could show that.

    A member that has never responded, not even to an earlier run, may only have a wrong URL.
    """
    if window.through_pod(member) or _connection_can_tell(window, member):
        return False
    known = window.persisted.member(member)
    has_served = window.last_response_at(member) is not None or bool(known and known.version)
    return has_served and may_be_draining(window, member)


def _connection_can_tell(window: Window, member: str) -> bool:
    """At its end the connection probes the peer port, but only if that was known when it began."""
    if not (ends := window.columns(member, DISCONNECT)):
        return "present" in window.columns(member, LIVENESS).values
    return ends.newest.at in window.columns(member, PORT_STATE, "peer").times


def exits_look_alike(window: Window, member: str) -> bool:
    """Return whether a shutdown can close its ports as a crash does.

    etcd 3.4 may send no GOAWAY, and without peers it closes its peer port at once.
    """
    announces = ANNOUNCES_SHUTDOWN.of(member_version(window, member))
    return len(window.members) == 1 and announces is False


def _shutdown_from_connection(window: Window, member: str, within: float) -> float | None:
    point = window.last(member, DISCONNECT, within=within)
    drained = max(_exits_after_drain(window, member, within), default=None)
    if drained and (point is None or point.at < drained + SAME_EXIT_SECONDS):
        return None if _failed_again(window, member, drained) else drained
    if point is None or _still_runs(window, member, point.at):
        return None
    if _failed_again(window, member, point.at):
        return None
    return point.at if point.value == 1 or _logged_signal(window, member, point.at) else None


@cached_per_window
def _exits_after_drain(window: Window, member: str, over: float) -> list[float]:
    """Return the times of exits before which only the client port was closed for a while.

    While etcd waits for watches of the JSON gateway, it keeps its gRPC connections. They end only
    0.1 s before the peer port closes, which is too short for a distant agent to observe.
    """
    if "refused" not in window.values(member, PORT_STATE, "peer", over=over):
        return []
    max_seconds = max_shutdown_seconds(window, member)
    client, peer = (
        [p for p in window.changes(member, PORT_STATE, port) if p.value != "silent"]
        for port in ("client", "peer")
    )
    exits = []
    for before, refused in pairwise(client):
        if (before.value, refused.value) != ("open", "refused"):
            continue
        exited_at = next((p.at for p in peer if p.value == "refused" and p.at >= refused.at), 0.0)
        lingered = any(
            p.value == "open" and refused.at + MIN_DRAIN_SECONDS <= p.at < exited_at for p in peer
        )
        reopened = any(p.value == "open" and refused.at < p.at < exited_at for p in client)
        if lingered and not reopened and window.now - over <= exited_at < refused.at + max_seconds:
            exits.append(exited_at)
    return exits


def _failed_again(window: Window, member: str, closed_at: float) -> bool:
    """Return whether the member's next process has failed, which is not part of planned work."""
    return _exited_again(window, member, closed_at) or _unresponsive_again(
        window, member, closed_at
    )


def _exited_again(window: Window, member: str, closed_at: float) -> bool:
    """Return whether the next process responded and exited without a liveness connection."""
    if port_state(window, member) is not PortState.REFUSED or may_be_draining(window, member):
        return False
    responded_at = window.last_response_at(member) or 0.0
    return responded_at > closed_at + LAST_RESPONSE_SECONDS and any(
        (before.value, after.value) == ("refused", "open")
        and closed_at + LAST_RESPONSE_SECONDS < after.at
        for before, after in pairwise(window.changes(member, PORT_STATE, "client"))
    )


def _unresponsive_again(window: Window, member: str, closed_at: float) -> bool:
    """Return whether the next process responded, and has since hung or lost its host."""
    status = window.targets_of(member).get(SourceName.STATUS)
    returned = status is not None and (status.last_ok or 0.0) > closed_at + LAST_RESPONSE_SECONDS
    silent = silence_duration(window, member) > SILENCE_THRESHOLD_SECONDS
    return returned and silent and port_state(window, member) is not PortState.REFUSED


def _shutdown_from_log(window: Window, member: str, within: float) -> float | None:
    """Return when the member logged SIGTERM, unless it has failed since.

    This is for members that are polled through pods, which have no liveness connection.
    """
    if (stopping := logs.last_event(window, member, SERVER_STOPPING, within=within)) is None:
        return None
    if (responded_at := window.last_response_at(member)) is None:
        started = logs.last_event(window, member, SERVER_STARTING)
        return None if started and started.at > stopping.at else stopping.at
    failed_again = (
        responded_at > stopping.at + max_shutdown_seconds(window, member)
        and silence_duration(window, member) > 0
    )
    return None if failed_again else stopping.at


def _logged_signal(window: Window, member: str, closed_at: float) -> bool:
    """Return whether the member logged a signal just before it closed the connection.

    A busy or distant agent probes the peer port too late to see a graceful shutdown.
    """
    starts = (
        e.at
        for e in logs.events(window, member, SERVER_STARTING)
        if e.at < closed_at - MAX_CLOCK_SKEW_SECONDS
    )
    started_at = max(starts, default=0.0)
    stopping = (e for e in logs.events(window, member, SERVER_STOPPING) if e.at > started_at)
    return any(
        -MAX_CLOCK_SKEW_SECONDS < closed_at - event.at < max_shutdown_seconds(window, member)
        for event in stopping
    )


def shutdown_log_pending(window: Window, member: str, since: float) -> bool:
    """Return whether the agent lagged too much to observe the exit, and has yet to read the log."""
    stall, log = longest_lag(window), window.targets_of(member).get(SourceName.LOGS)
    unread = log is not None and log.failure is None and log.at < since
    return (
        unread
        and stall > MAX_AGENT_LAG_SECONDS
        and window.now - since < LOG_READ_LAG_FACTOR * stall
    )


def _still_runs(window: Window, member: str, closed_at: float) -> bool:
    """Return whether only the client port refused connections, as behind a rejecting firewall."""
    overdue_seconds = window.now - closed_at - max_shutdown_seconds(window, member)
    if overdue_seconds <= 0:
        return False
    peer = [p.value for p in window.points(member, PORT_STATE, "peer", over=overdue_seconds)]
    client = [p.value for p in window.points(member, PORT_STATE, "client", over=overdue_seconds)]
    return set(peer) == {"open"} and client.count("refused") > 1


def graceful_shutdowns(window: Window, member: str, over: float) -> set[float]:
    """Return when the member shut down gracefully."""
    return {
        p.at
        for p in window.points(member, DISCONNECT, over=over)
        if p.value == 1
        or any(
            abs(p.at - at) < SAME_EXIT_SECONDS
            for at in _exits_after_drain(window, member, over + SAME_EXIT_SECONDS)
        )
    }


def disconnects(window: Window, member: str, over: float) -> list[float]:
    """Return when the liveness connection was lost without a graceful shutdown."""
    lost = {p.at for p in window.points(member, LIVENESS, over=over) if p.value == "gone"}
    return sorted(lost - graceful_shutdowns(window, member, over))


def process_restarts(window: Window, member: str, over: float) -> int:
    """Return the number of process restarts in the last ``over`` seconds."""
    starts = window.numbers(member, PROCESS_START, over=over)
    return len(set(starts)) - 1 if starts else 0
