"""Failed starts: processes that exited before the member responded.

The member's log and the kubelet count them exactly. Port probes give only a lower bound, because
some starts are too short for a probe, and a wrong flag ends the process before it opens a port.
"""

from collections import Counter
from collections.abc import Iterator
from itertools import pairwise

from msgspec import Struct

from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.liveness import PortState, port_state
from etcdscope.core.detect.facts.member_pods import pod_history, pod_of
from etcdscope.core.detect.facts.nodes import kubernetes_evidence, pods
from etcdscope.model.finding import Evidence
from etcdscope.model.signal import LIVENESS, PORT_STATE
from etcdscope.model.signal_kubernetes import KUBE_PODS
from etcdscope.model.text.formatting import duration, elapsed
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.kubernetes import ETCD
from etcdscope.model.values.logs import SERVER_STARTING

# A process that ran for longer than this started successfully.
MAX_STARTUP_SECONDS = 60.0
# Observations this close together belong to the same start.
SAME_START_SECONDS = 1.0
# Exit codes of a container that was stopped from outside: SIGTERM, SIGKILL.
STOP_EXIT_CODES = frozenset({0, 137, 143})


class FailedStarts(Struct, frozen=True):
    """A series of failed starts.

    ``since`` and ``last`` are the times of the first and the last exit. ``lifetime`` is the last
    process's lifetime in seconds, if known. ``exact`` is false if starts may have been missed.

    ``times`` is the number of failed starts, and ``by`` is the evidence for them.
    """

    times: int
    since: float
    last: float
    by: Evidence
    lifetime: float | None = None
    exact: bool = True

    def __str__(self) -> str:
        """Return "exits 0.2 s after each start, 29 times in 90 s"."""
        delay = "right" if self.lifetime is None else duration(self.lifetime)
        count = f"{'' if self.exact else 'at least '}{self.times} times"
        span = f" in {elapsed(seconds)}" if (seconds := self.last - self.since) else ""
        return f"exits {delay} after each start, {count}{span}"


@cached_per_window
def failed_starts(window: Window, member: str) -> FailedStarts | None:
    """Return the failed starts since the member's last response, or None if there are none."""
    candidates = [
        *_from_log(window, member),
        *_from_kubelet(window, member),
        *_from_ports(window, member),
    ]
    return max(candidates, key=lambda starts: starts.times, default=None)


def _from_log(window: Window, member: str) -> Iterator[FailedStarts]:
    responded_at = (window.last_response_at(member) or 0.0) - logs.EXIT_DELAY_SECONDS
    exits = [event for event in logs.exit_events(window, member) if event.began > responded_at]
    if not exits:
        return
    counts = Counter[str]()
    for event in exits:  # a process may log several lines about its end
        counts[event.text] += event.count
    starts = [e.at for e in logs.events(window, member, SERVER_STARTING) if e.at <= exits[-1].at]
    lifetime = exits[-1].at - starts[-1] if starts else MAX_STARTUP_SECONDS
    yield FailedStarts(
        max(counts.values()),
        exits[0].began,
        exits[-1].at,
        logs.event_evidence(window, member, exits[-1]),
        lifetime if lifetime < MAX_STARTUP_SECONDS else None,
    )


def _from_kubelet(window: Window, member: str) -> Iterator[FailedStarts]:
    listed = window.member(member)
    own_pod = pod_of(window, listed) if listed else None
    for pod in pods(window, ETCD):
        termination, responded_at = pod.ending, window.last_response_at(member) or 0.0
        if pod != own_pod or termination is None or termination.ended < responded_at:
            continue
        if (
            termination.code in STOP_EXIT_CODES
            or termination.ended - termination.began > MAX_STARTUP_SECONDS
        ):
            continue
        history = [(at, p) for at, p in pod_history(window) if p.name == pod.name]
        before = [p for at, p in history if at <= responded_at]
        after = [p for at, p in history if at > responded_at]
        description = f"exit code {termination.code}, {pod.restarts} restarts in all"
        yield FailedStarts(
            max(pod.restarts - (before[-1].restarts if before else 0), 1),
            min((p.ending.ended for p in after if p.ending), default=termination.ended),
            termination.ended,
            kubernetes_evidence(
                KUBE_PODS, pod.waiting or termination.reason or "restarting", description, member
            ),
            termination.ended - termination.began,
        )


def _from_ports(window: Window, member: str) -> Iterator[FailedStarts]:
    """Count how often the member's client port opened briefly and closed again."""
    responded_at = window.last_response_at(member) or window.began
    over = window.now - responded_at
    points = window.points(member, PORT_STATE, "client", over=over)
    open_times = [b.at for a, b in pairwise(points) if (a.value, b.value) == ("refused", "open")]
    liveness = window.points(member, LIVENESS, over=over)
    open_times = sorted([*open_times, *(p.at for p in liveness if p.value == "dropped")])
    opened = open_times[:1] + [b for a, b in pairwise(open_times) if b - a > SAME_START_SECONDS]
    if not opened or port_state(window, member) is not PortState.REFUSED:
        return
    yield FailedStarts(
        len(opened),
        opened[0],
        opened[-1],
        window.evidence(
            member,
            PORT_STATE,
            "refused",
            name="client_port",
            says=f"opened and closed again {len(opened)} times, without an answer",
        ),
        exact=False,
    )
