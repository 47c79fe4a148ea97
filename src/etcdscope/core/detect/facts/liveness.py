"""Whether a member responds, from its silence and its ports.

``responds`` is the only definition. What a member's silence means is decided in
``core/detect/status/``.
"""

from enum import Enum

from etcdscope.core.detect.facts.agent_lag import may_poll_less, punctual_seconds
from etcdscope.core.detect.facts.distance import travel_time
from etcdscope.core.detect.facts.silence import (
    CERTAIN_FAILURE_SECONDS,
    seconds_since_response,
    silent_since,
    unresponsive_seconds,
)
from etcdscope.model.finding import Evidence, Severity
from etcdscope.model.reading import Failure
from etcdscope.model.signal import PORT_STATE
from etcdscope.model.source import FAST_POLL_SOURCES, STEADY_SCRAPE_SECONDS, SourceName
from etcdscope.model.timeseries.series import Series
from etcdscope.model.timeseries.window import Window, cached_per_window

# Three sources together get a response about every 150 ms, and election timeouts start at 1 s. A
# member that is silent for this long while others respond is not just busy.
SILENCE_THRESHOLD_SECONDS = 1.2
# Ports are probed twice a second, with a timeout of 0.6 s. At least two probes end within this
# time, and a lost packet spoils only one.
PROBE_WINDOW_SECONDS = 1.6
# Polls are half a second apart, so the last response may be this old when a member fails.
MAX_RESPONSE_GAP_SECONDS = 0.55
# raft.status and both ports are polled twice a second, member lists once a second during a fault.
NEXT_POLL_SECONDS = 0.8
# A response that was sent before a member exited may arrive this long after a refusal.
RESPONSE_IN_FLIGHT_SECONDS = 0.1
# The time allowed from a new member's first appearance to its first response.
JOIN_TIMEOUT_SECONDS = 60.0


class PortState(Enum):
    """The result of a TCP probe."""

    OPEN = "open"
    REFUSED = "refused"
    SILENT = "silent"
    UNRESOLVED = "unresolved"
    UNKNOWN = "unknown"


def port_state(window: Window, member: str, port: str = "client") -> PortState:
    """Return the current state of the member's client or peer port.

    The port counts as silent only if none of the recent probes got a response.
    """
    if window.interval:
        return PortState.UNKNOWN
    probes = [p.value for p in _recent_probes(window, member, port)]
    responses = (p for p in reversed(probes) if p != PortState.SILENT.value)
    latest = next(responses, probes[-1] if probes else None)
    if latest in {state.value for state in PortState}:
        return PortState(latest)
    recent = (t for t in window.targets_of(member).values() if t.at > window.now - 3.0)
    # A refusal that began before the last response is outdated, or comes from another listener.
    responded_at = window.last_response_at(member) or 0.0
    refused = any(t.failure is Failure.REFUSED and t.since >= responded_at for t in recent)
    return PortState.REFUSED if refused else PortState.UNKNOWN


def _recent_probes(window: Window, member: str, port: str) -> Series:
    """In a fleet, a member that stays away is probed only once a round."""
    lookback = PROBE_WINDOW_SECONDS + travel_time(window, member)
    probes = window.points(member, PORT_STATE, port, over=lookback)
    if probes or not window.read_delay:
        return probes
    last = window.columns(member, PORT_STATE, port).newest
    since = max(failed_by(window, member), window.now - STEADY_SCRAPE_SECONDS - lookback)
    return (last,) if last.at > since else ()


def refused_since(window: Window, member: str) -> float | None:
    """Return the time of the first refused connection since the member's last response, if any."""
    responded_at = window.last_response_at(member) or window.began
    for point in window.points(member, PORT_STATE, "client", over=window.now - responded_at):
        if point.value == PortState.REFUSED.value and point.at > responded_at:
            return point.at
    return None


@cached_per_window
def responds(window: Window, member: str) -> bool:
    """Return whether the member has just responded, and nothing shows that it has gone since."""
    if (responded_at := window.last_response_at(member)) is None:
        return False
    polls = (t for source, t in window.targets_of(member).items() if source in FAST_POLL_SOURCES)
    if any(poll.failure is Failure.REFUSED and poll.since > responded_at for poll in polls):
        return False
    if window.now - silent_since(window, member) >= SILENCE_THRESHOLD_SECONDS and (
        silence_duration(window, member) >= SILENCE_THRESHOLD_SECONDS
    ):
        return False
    probe = window.columns(member, PORT_STATE, "client").newest
    refuses = probe.value == PortState.REFUSED.value or refused_since(window, member) is not None
    return not refuses or _responded_despite_refusal(window, member, responded_at)


def _responded_despite_refusal(window: Window, member: str, responded_at: float) -> bool:
    """Return whether polls still work, as after a restart, or on connections from before."""
    probes = window.columns(member, PORT_STATE, "client")
    before = probes.first_from(responded_at - RESPONSE_IN_FLIGHT_SECONDS) - 1
    polls = (t for source, t in window.targets_of(member).items() if source in FAST_POLL_SOURCES)
    working = any(poll.failure is None for poll in polls)
    return before >= 0 and probes.values[before] == PortState.REFUSED.value and working


def has_never_started(window: Window, member: str) -> bool:
    """Return whether the member is listed, but has never joined.

    etcd learns the name of an added member when it joins. The first members of a new cluster have
    their names from --initial-cluster, and publish their client URLs when they join.
    """
    listed = window.member(member)
    if listed is None or not listed.started:
        return listed is not None
    unpublished = listed.peer_urls and not listed.client_urls
    return bool(unpublished) and window.last_response_at(member) is None


def is_starting(window: Window, member: str) -> bool:
    """Return whether the port has reopened but etcd does not respond yet, as during WAL replay."""
    return (
        port_state(window, member) is PortState.OPEN and refused_since(window, member) is not None
    )


def accepts_connections(window: Window, member: str) -> bool:
    """Return whether the member's port has accepted a connection since the member failed.

    Probes before its first missed response do not count, because it may still have been healthy.
    """
    since = failed_by(window, member) if window.last_response_at(member) else 0.0
    probes = _recent_probes(window, member, "client")
    return port_state(window, member) is PortState.OPEN and any(
        p.value == PortState.OPEN.value and p.at > since for p in probes
    )


def loss_severity(window: Window) -> Severity:
    """Return the severity of losing one member, which is critical only if there is no other."""
    return Severity.CRITICAL if len(window.members) == 1 else Severity.WARNING


def is_joining(window: Window, member: str) -> bool:
    """Return whether the member is new and has not responded yet.

    A new member opens its port, but serves requests only after receiving the leader's snapshot.
    """
    first_polls = [target.since for target in window.targets_of(member).values()]
    is_new = (
        bool(first_polls)
        and window.began + 5.0 < min(first_polls)
        and min(first_polls) > window.now - JOIN_TIMEOUT_SECONDS
    )
    return is_new and window.last_response_at(member) is None


def silence_duration(window: Window, member: str) -> float:
    """Return the seconds since the member's last response, less agent lag and network latency."""
    if window.interval:
        seconds = seconds_since_response(window, member)
        return window.now - window.began if seconds is None else seconds
    # After a canary read, the next poll is sent only once that is two round trips overdue.
    was_covered = silent_since(window, member) > (window.last_response_at(member) or window.began)
    trips = 3 if was_covered and not window.through_pod(member) else 1
    return max(unresponsive_seconds(window, member) - trips * travel_time(window, member), 0.0)


def host_is_silent(window: Window, member: str) -> bool:
    """Return whether neither the process nor the kernel responds on the client port."""
    if port_state(window, member) is PortState.SILENT:
        return silence_duration(window, member) > SILENCE_THRESHOLD_SECONDS
    return may_poll_less(window) and _rare_probes_failed(window, member)


def _rare_probes_failed(window: Window, member: str) -> bool:
    """Return whether the port was probed in vain since the member failed, however long ago."""
    since, probes = window.last_response_at(member), window.targets_of(member).get(SourceName.PORTS)
    if since is None or probes is None or probes.at < since + SILENCE_THRESHOLD_SECONDS:
        return False
    states = window.values(
        member, PORT_STATE, "client", over=window.now - failed_by(window, member)
    )
    is_lasting = punctual_seconds(window, since) > CERTAIN_FAILURE_SECONDS
    return is_lasting and not window.through_pod(member) and set(states) <= {"silent"}


def failed_by(window: Window, member: str) -> float:
    """Return the latest time at which a silent member can have failed.

    Only the observations that its peers made after this time are evidence about the failure.
    """
    return silent_since(window, member) + MAX_RESPONSE_GAP_SECONDS + travel_time(window, member)


@cached_per_window
def others_responding(window: Window, member: str) -> tuple[str, ...]:
    return tuple(m.id for m in window.members if m.id != member and responds(window, m.id))


def port_evidence(window: Window, member: str, says: str, port: str = "client") -> Evidence:
    state = port_state(window, member, port).value
    return window.evidence(member, PORT_STATE, state, name=f"{port}_port", says=says)
