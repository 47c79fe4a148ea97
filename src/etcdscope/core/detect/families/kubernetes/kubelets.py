"""Detects node leases that are not renewed, and nodes that are not ready."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import on_contained_subject
from etcdscope.core.detect.detector import Advice, detector, without_none
from etcdscope.core.detect.facts.apiservers import (
    any_apiserver_ready,
    apiserver_never_responded,
    apiserver_on_node,
    health,
    pod_readiness,
    write_failure_rates,
)
from etcdscope.core.detect.facts.dependence import node_depends_on
from etcdscope.core.detect.facts.nodes import (
    apiservers,
    binding_of,
    is_joining,
    kubernetes_evidence,
    kubernetes_fact,
    nodes,
)
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.reading import Failure
from etcdscope.model.signal_kubernetes import (
    APISERVER_HEALTH,
    APISERVER_START,
    KUBE_ASKED,
    KUBE_LEASES,
    KUBE_NODES,
    KUBERNETES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import Health, Leases, Node, NodeLease

# How long etcdscope must watch the leases before it relies on the renewals that it has observed. A
# kubelet renews its lease every 10 s, so this covers two renewals.
MIN_WATCH_SECONDS = 20.0
# Until then, lease ages come from the kubelets' timestamps, which may be skewed from the API
# server's clock. A lease expires after 40 s, but must be older than these thresholds to be
# reported. The first applies to a single node, and the second to the newest lease in the cluster.
NODE_CLOCK_SKEW_SECONDS, CLUSTER_CLOCK_SKEW_SECONDS = 300.0, 45.0
# A cluster-wide finding needs this many nodes, because fewer could fail together by coincidence.
MIN_CLUSTER_WIDE_NODES = 3
# The fault is also cluster-wide if at least this fraction of the leases has expired.
MASS_EXPIRY_RATIO = 0.8
# A finding's summary says how long the node has been unready only after this much time.
MIN_SHOWN_DURATION_SECONDS = 10.0
_MAX_FINDINGS = 10
# The control plane is considered stalled if at least this fraction of writes fails on every ready
# API server.
STALLED_WRITE_FAILURE_RATIO = 0.5
# The time allowed for a kubelet to report its status after its API server recovers. The kubelet's
# retry backoff was measured at 70 s with kubeadm 1.34.
KUBELET_RECONNECT_SECONDS = 120.0

_KUBELET_SILENT = "the kubelet is silent"
_CHECK_ONE_NODE = (
    Step(
        "Check whether the kubelet of the node is running.",
        "kubectl describe node {node}; kubectl get lease -n kube-node-lease {node} -o yaml",
    ),
    Step(
        "Check whether the node controller works.",
        "kubectl -n kube-system get lease kube-controller-manager -o yaml",
    ),
)


@detector(
    "node-leases-stale",
    depends_on=(SourceName.KUBERNETES,),
    traits=Trait.SYMPTOM,
    # A gap of 20 s means that every node has missed two renewals, which points to a common cause.
    # The threshold for a single node is 120 s, because its lease expires after 40 s and the node
    # controller may take another 50 s to mark it NotReady (--node-monitor-grace-period).
    limits={
        "together": 20.0,  # seconds in which no node has renewed its lease
        "single": 120.0,  # seconds in which one node has not renewed its lease
    },
    closes_after=12.0,
    explains=(on_contained_subject("node-not-ready", within=60),),
    advice_by_subject={
        "node": Advice("Its pods stay there, even if the node is dead.", _CHECK_ONE_NODE),
        CLUSTER.kind: Advice(
            "If this goes on, Kubernetes may mark all nodes NotReady and evict their pods.",
            (Step("Repair the control plane or its network first. Do not drain anything."),),
        ),
    },
    impact="All nodes: Kubernetes may mark them NotReady and evict their pods, even if"
    " every kubelet is fine. One node: its pods stay there, even if it is dead.",
    runbook=(
        Step("All nodes: repair the control plane or its network first. Do not drain anything."),
        *_CHECK_ONE_NODE,
    ),
)
def node_leases_stale(window: Window, limits: Limits) -> Iterator[Finding]:
    """Nodes do not renew their leases: all of them, or one that still counts as Ready.

    Signal:  the age of the newest lease renewal of all nodes; the age of single leases compared
             with the Ready condition. Renewals are timed by their arrival, so clock skew does not
             matter. If none arrives, etcdscope reads some leases directly.
    Source:  leases and nodes of the Kubernetes API.
    Means:   If all leases are stale, writes through the API stall (etcd, API servers, or the
             network between them), or all kubelets are cut off: then other writes succeed. If one
             lease is stale while its node is Ready, the node controller is stuck or cannot write.
    Not:     a lagging watch of etcdscope; a lease that it reads directly is then newer.
             Leases that etcdscope cannot read while some API server is ready.
    """
    leases = kubernetes_fact(window, KUBE_LEASES, Leases)
    if leases is None:
        return
    renewal_age = window.now - leases.newest
    watched_long_enough = bool(leases.watched) and window.now - leases.watched >= MIN_WATCH_SECONDS
    # When the watch delivers no renewals, etcdscope fetches a few leases directly. The result is
    # "same" (they were not renewed), "newer" (the watch is lagging), or an error message.
    direct_read = window.string(KUBERNETES, KUBE_ASKED)
    if direct_read not in (None, "same", "newer") and any_apiserver_ready(window):
        return  # only etcdscope's own way may have failed, while the kubelets use another server
    if leases.total >= MIN_CLUSTER_WIDE_NODES and _is_cluster_wide(
        leases, renewal_age, watched_long_enough, direct_read, limits["together"]
    ):
        yield _cluster_wide_finding(window, leases, renewal_age, direct_read, limits["together"])
        return
    stale_on_ready_nodes = [
        lease
        for lease in leases.stale
        if lease.ready == "True"
        and lease.age(window.now) > limits["single"]
        and (watched_long_enough or lease.age(window.now) > NODE_CLOCK_SKEW_SECONDS)
    ]
    for lease in stale_on_ready_nodes[:_MAX_FINDINGS]:
        yield _single_node_finding(window, lease, len(stale_on_ready_nodes), leases.total)


def _is_cluster_wide(
    leases: Leases,
    renewal_age: float,
    watched_long_enough: bool,
    direct_read: str | None,
    threshold: float,
) -> bool:
    """Return whether all or most nodes have stopped renewing their leases.

    ``renewal_age`` is the time in seconds since the most recent renewal by any node.
    """
    if not watched_long_enough:
        return renewal_age > CLUSTER_CLOCK_SKEW_SECONDS
    if renewal_age > threshold:
        return direct_read is not None and direct_read != "newer"
    expired_ratio = leases.expired / leases.total
    return expired_ratio >= MASS_EXPIRY_RATIO and leases.expired >= MIN_CLUSTER_WIDE_NODES


def _cluster_wide_finding(
    window: Window, leases: Leases, renewal_age: float, direct_read: str | None, threshold: float
) -> Finding:
    read_note = (
        "a lease that etcdscope read directly is as old"
        if direct_read == "same"
        else direct_read or ""
    )
    cause, ruled_out = _diagnose_stale_leases(window)
    caveat = (
        "" if direct_read in ("same", None) else ", as far as etcdscope sees: it cannot read them"
    )
    return Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"None of {leases.total} node leases was renewed for"
        f" {elapsed(renewal_age)}{cause or caveat}"
        if renewal_age > threshold
        else f"{leases.expired} of {leases.total} node leases expired together{cause}",
        (
            Evidence("newest_renewal", round(renewal_age, 1), "s", threshold, KUBE_LEASES.source),
            kubernetes_evidence(
                KUBE_LEASES, f"{leases.expired} of {leases.total} expired", read_note
            ),
        ),
        ruled_out=ruled_out,
        confidence=0.92,
    )


def _diagnose_stale_leases(window: Window) -> tuple[str, tuple[RuledOut, ...]]:
    """Determine whether the kubelets or the control plane caused the stale leases.

    If other API writes succeed, the fault is on the kubelets' side. Return a suffix for the
    finding's summary and the cause that was ruled out. Both are empty if the data is inconclusive.
    """
    endpoints = apiservers(window)
    # Skip unready API servers, because their write counters date from before the stall.
    ready = [e for e in endpoints if (state := health(window, e)) and state.ready]
    failure_ratios = [failures.share for e in ready if (failures := write_failure_rates(window, e))]
    if failure_ratios and min(failure_ratios) < STALLED_WRITE_FAILURE_RATIO:
        ruled_out = RuledOut("a stalled control plane", "the API servers accept other writes")
        return ": the kubelets stopped, or cannot reach the API servers", (ruled_out,)
    if not failure_ratios and (
        any_apiserver_ready(window) or not any(health(window, e) for e in endpoints)
    ):
        return "", ()
    ruled_out = RuledOut("kubelets", "they would not all stop at the same moment")
    return ": the control plane stalls, not the kubelets", (ruled_out,)


def _single_node_finding(window: Window, lease: NodeLease, stale_count: int, total: int) -> Finding:
    age = lease.age(window.now)
    return Finding(
        Subject("node", lease.node),
        Severity.WARNING,
        f"{lease.node} has not renewed its lease for {elapsed(age)}, but still counts as Ready",
        (
            Evidence("lease_age", round(age), "s", lease.duration, KUBE_LEASES.source),
            kubernetes_evidence(KUBE_NODES, "Ready=True", "the node controller has not acted"),
        ),
        ruled_out=(
            RuledOut("a stalled control plane", f"{total - stale_count} others are renewed"),
        ),
        confidence=0.9,
    )


@detector(
    "node-not-ready",
    depends_on=(SourceName.KUBERNETES,),
    traits=Trait.SYMPTOM,
    closes_after=12.0,
    impact="Kubernetes starts no pods there, and after five minutes moves its pods to other nodes.",
    runbook=(Step("See the node's conditions.", "kubectl describe node {node}"),),
    runbook_variants={
        _KUBELET_SILENT: (
            Step(
                "If {node} is up, check there whether its kubelet runs.", "systemctl status kubelet"
            ),
            Step("Read why it stopped, or cannot report.", "journalctl -u kubelet -n 50"),
        ),
    },
)
def node_not_ready(window: Window, limits: Limits) -> Iterator[Finding]:
    """A Kubernetes node is not ready.

    Signal:  its Ready condition, and the age of its lease.
    Source:  nodes and leases of the Kubernetes API.
    Means:   If the lease is renewed, the kubelet itself reports the problem, and neither the API
             nor etcd is the cause. If the lease has expired, the kubelet or its host is gone. A
             warning if an etcd member runs on the node and it is not just joining, otherwise info.
    Not:     a control-plane node whose API server restarts: kubeadm's kubelet uses no other one.
             That is reported as info until apiserver-unready reports the API server.
    """
    known_nodes = nodes(window)
    if known_nodes is None:
        return
    unready = [n for n in (*known_nodes.servers, *known_nodes.unready) if n.ready != "True"]
    leases = kubernetes_fact(window, KUBE_LEASES, Leases)
    for node in unready[:_MAX_FINDINGS]:
        yield _unready_node_finding(window, node, leases)


def _is_waiting_for_local_apiserver(window: Window, node: Node) -> bool:
    """Return whether the node's host is up, but its API server is unready or just recovered."""
    if (poll := apiserver_on_node(window, node.name)) is None:
        return False
    states = window.values(poll.endpoint, APISERVER_HEALTH, over=KUBELET_RECONNECT_SECONDS)
    if any(isinstance(state, Health) and not state.ready for state in states):
        return True
    if apiserver_never_responded(window, poll.endpoint):
        return poll.failure is Failure.REFUSED and pod_readiness(window, poll.endpoint) is False
    if poll.failure:
        return poll.failure is Failure.REFUSED
    # A first poll also begins a run of successes, but is no recovery.
    polled_at = window.columns(poll.endpoint, APISERVER_HEALTH).times
    interrupted = bool(polled_at) and polled_at[0] < poll.since
    back_at = poll.since if interrupted else window.number(poll.endpoint, APISERVER_START) or 0.0
    return back_at > max(window.now - KUBELET_RECONNECT_SECONDS, node.ready_since)


def _has_ready_apiserver(window: Window, node: Node) -> bool:
    poll = apiserver_on_node(window, node.name)
    report = health(window, poll.endpoint) if poll and not poll.failure else None
    return report is not None and report.ready


def _unready_node_finding(window: Window, node: Node, leases: Leases | None) -> Finding:
    etcd_binding = binding_of(window, node.name)
    stale_lease = next((s for s in leases.stale if s.node == node.name), None) if leases else None
    elapsed_seconds = window.now - node.ready_since
    duration_note = (
        f" for {elapsed(elapsed_seconds)}"
        if node.ready_since and elapsed_seconds >= MIN_SHOWN_DURATION_SECONDS
        else ""
    )
    reason = (node.message or node.reason or "no reason given").rstrip(".")
    # The kubelet itself sets Ready=False. The node controller sets Ready=Unknown when the kubelet
    # stops reporting.
    reported_by_kubelet = node.ready == "False" and not stale_lease
    suffix = " (reported by its kubelet)" if leases and reported_by_kubelet else ""
    ruled_out = (
        (RuledOut("etcd or the API", "its lease is renewed"),) if reported_by_kubelet else ()
    )
    # A kubelet that stops reporting may still be running. On a kubeadm control-plane node, it
    # connects only to the local API server, and cannot report while that is down.
    awaits_apiserver = node.ready == "Unknown" and _is_waiting_for_local_apiserver(window, node)
    is_silent = node.ready == "Unknown" and not awaits_apiserver
    if awaits_apiserver:
        suffix = "; its API server was unavailable"
    elif is_silent and _has_ready_apiserver(window, node):
        suffix = ", although its API server is ready"
    return Finding(
        Subject("node", node.name),
        Severity.WARNING
        if etcd_binding and not awaits_apiserver and not is_joining(window, node)
        else Severity.INFO,
        f"{node.name} is not ready{duration_note}: {reason[:200]}{suffix}",
        without_none(
            kubernetes_evidence(
                KUBE_NODES,
                f"Ready={node.ready}",
                node.reason,
                etcd_binding.member.id if etcd_binding else "",
            ),
            Evidence("lease_age", round(stale_lease.age(window.now)), "s", 40.0, KUBE_LEASES.source)
            if stale_lease
            else None,
        ),
        ruled_out=ruled_out if leases else (),
        confidence=0.95,
        variant=_KUBELET_SILENT if is_silent else "",
        depends_on=node_depends_on(window, node.name, reports=reported_by_kubelet),
    )
