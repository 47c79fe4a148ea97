"""The impact of an etcd incident on Kubernetes, where etcdscope watches it.

Each detector declares its kind of ``kubernetes`` impact. This module describes that impact and adds
measurements of failing writes, write latency and lease renewals.
"""

from collections.abc import Iterator, Sequence

from etcdscope.detect.catalog import DETECTORS
from etcdscope.detect.detector import KubernetesImpact
from etcdscope.detect.facts.apiservers import (
    APISERVER_LOOKBACK_SECONDS,
    WRITE_VERBS,
    is_single_process,
    write_failure_rates,
)
from etcdscope.detect.facts.kubernetes_use import serves_kubernetes
from etcdscope.detect.facts.nodes import apiserver_name, apiservers, kubernetes_fact, pinned_to
from etcdscope.detect.families.consensus.leadership import leader_missing
from etcdscope.detect.status.voters import voters
from etcdscope.diagnose.causes import STOPS_WRITES
from etcdscope.diagnose.lifecycle.state import Tracking
from etcdscope.model.finding import CLUSTER, Finding, Severity
from etcdscope.model.signal_kubernetes import APISERVER_SECONDS, KUBE_LEASES
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import Leases

_SENTENCES: dict[KubernetesImpact, str] = {
    "writes stop": (
        "running pods keep running, but nothing can be deployed, changed or rescheduled. After 40 s"
        " without lease renewals nodes become NotReady."
    ),
    "writes are slow": (
        "deployments and status updates are slow. Past 10 s controllers lose their leader election,"
        " and node leases are renewed late."
    ),
    "one API server": (
        "API servers that use other members still work. Running pods and deployments are not"
        " affected."
    ),
    "no margin": "if one more member fails, deployments and all changes stop.",
    "quota fills up": (
        "once the quota is used up, every create and update fails, also of node"
        " leases: nodes become NotReady, while their pods keep running."
    ),
    "data differ": (
        "API servers may return different objects, and controllers undo each other's changes."
        " Do not drain or restart anything before you have compared the data."
    ),
    "reads wait": "gets and lists are slow, and controllers act on old state.",
    "overload": (
        "one client or resource slows down all others. API servers respond late, or with 429."
    ),
    "informers relist": (
        "informers list again (410 Gone), which loads API servers and etcd for minutes."
    ),
    "no membership changes": (
        "until this is fixed, control-plane nodes cannot join, leave or be upgraded."
    ),
    "certificates": (
        "API servers lose etcd at their next connection, for example after a restart of either."
    ),
    "no backup": "if the data is lost, only the objects of the last good backup can be restored.",
}
_ONLY_MEMBER = (
    "In Kubernetes: this is the only member. While it does not serve, nothing can be deployed."
)
_IMPACT = {d.id: d.kubernetes for d in DETECTORS if d.kubernetes}


# These sentences are true only while the cluster serves.
_WHILE_SERVING = ("one API server", "no margin", "writes are slow")
# A write is measured when it ends. With any other impact, a slow one is left from another fault.
_DELAYS_WRITES = ("one API server", "writes are slow", "reads wait", "overload")
# An ordinary election is over before anybody reads of it.
_ELECTION = (leader_missing.id, CLUSTER)


def writes_are_stopped(window: Window, tracking: Tracking, findings: Sequence[Finding]) -> bool:
    """Return whether nothing can be written: there is no quorum or no leader, or an alarm."""
    if window.voters and len(window.voters) - len(voters(window).unavailable) < window.quorum:
        return True
    election = tracking.tracks.get(_ELECTION)
    is_long = election is not None and election.seconds >= leader_missing.opens_after
    return any(
        finding.detector in STOPS_WRITES
        and finding.severity is Severity.CRITICAL
        and (finding.key != _ELECTION or is_long)
        for finding in findings
    )


def kubernetes_impact(window: Window, root: Finding, *, writes_stopped: bool = False) -> str:
    """Return the finding's impact on Kubernetes; empty unless this is the watched one's etcd."""
    if not serves_kubernetes(window):
        return ""
    impact = _IMPACT.get(root.detector)
    if writes_stopped and impact in _WHILE_SERVING:
        impact = "writes stop"
    elif not writes_stopped and impact == "writes stop" and root.severity < Severity.CRITICAL:
        # Such as a hung disk on a follower.
        impact = "one API server" if root.subject.kind == "member" else None
    parts = [f"In Kubernetes: {_SENTENCES[impact]}"] if impact else []
    if impact == "one API server" and len(window.voters) == 1:
        parts = [_ONLY_MEMBER]
    elif impact == "one API server":
        parts.extend(_pinned_apiservers(window, root))
    if impact and root.severity > Severity.INFO:
        parts.extend(_measurements(window, impact))
    return " ".join(parts)


def _pinned_apiservers(window: Window, root: Finding) -> Iterator[str]:
    """Yield the API servers that use only this member."""
    if root.subject.kind != "member":
        return
    nodes = pinned_to(window, root.subject.name)
    if nodes:
        names, plural = join_with_and(sorted(nodes)), len(nodes) > 1
        yield (
            f"API server{'s' if plural else ''} on {names}"
            f" {'fail' if plural else 'fails'} with this"
            " member, because its --etcd-servers names no other."
        )


def _measurements(window: Window, impact: KubernetesImpact) -> Iterator[str]:
    """Yield measurements of the worst API server, and of the node leases."""
    endpoints = [e for e in apiservers(window) if is_single_process(window, e)]
    failing = [
        (rates.now, e)
        for e in endpoints
        if (rates := write_failure_rates(window, e)) and rates.now > 0
    ]
    if failing:
        share, endpoint = max(failing)
        percent = "under 1" if share < 0.01 else f"{share * 100:.0f}"
        yield (
            f"Measured: {percent} % of the writes through {apiserver_name(window, endpoint)} fail."
        )
    latencies = [
        (p99.value, e)
        for e in endpoints
        for verb in WRITE_VERBS
        if (
            p99 := Measurements(window, e).quantile(
                APISERVER_SECONDS, 0.99, verb, over=APISERVER_LOOKBACK_SECONDS
            )
        )
        and p99.value > 1
    ]
    if latencies and impact in _DELAYS_WRITES:
        seconds, endpoint = max(latencies)
        yield (
            f"Measured: writes through {apiserver_name(window, endpoint)} take"
            f" {seconds:.1f} s (p99)."
        )
    leases = kubernetes_fact(window, KUBE_LEASES, Leases)
    if leases and leases.total:
        renewal_age = window.now - leases.newest
        if renewal_age > 15.0:
            yield f"Measured: no node lease renewed for {renewal_age:.0f} s."
        elif impact != "writes stop":  # otherwise the renewals are from before the fault
            fresh = leases.total - leases.expired
            yield f"Measured: {fresh} of {leases.total} nodes renew their leases."
