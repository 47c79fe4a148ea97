"""Detects misconfigured static pods: flag drift, single points of failure, and failing probes."""

from collections.abc import Iterator, Mapping, Sequence

from etcdscope.core.detect.causality import (
    ELECTIONS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.member_pods import pod_history
from etcdscope.core.detect.facts.nodes import binding_of, kubernetes_evidence, members_used_by, pods
from etcdscope.core.detect.facts.starts import STOP_EXIT_CODES
from etcdscope.core.detect.status.wording import UNCONFIRMED
from etcdscope.model.finding import CLUSTER, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import restart_each
from etcdscope.model.signal import PROCESS_START, QUOTA_BYTES
from etcdscope.model.signal_kubernetes import KUBE_PODS
from etcdscope.model.source import SourceName
from etcdscope.model.text.addresses import hosts, is_loopback
from etcdscope.model.text.formatting import elapsed, join_with_and, mib
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import APISERVER, ETCD, Ending, StaticPod

# These flags must differ from node to node, or matter only when the member is created.
PER_NODE_FLAGS = {
    ETCD: frozenset(
        {
            "name",
            "advertise-client-urls",
            "initial-advertise-peer-urls",
            "listen-client-urls",
            "listen-peer-urls",
            "listen-metrics-urls",
            "listen-client-http-urls",
            "initial-cluster",
            "initial-cluster-state",
            "data-dir",
            "wal-dir",
        }
    ),
    APISERVER: frozenset(
        {"advertise-address", "bind-address", "etcd-servers", "etcd-servers-overrides", "node-ip"}
    ),
}
QUOTA_FLAG = "quota-backend-bytes"
# Manifests are changed one node at a time. A difference that lasts longer than this is either
# intentional or an unfinished change.
ROLLING_CHANGE_SECONDS = 900.0
_MAX_EVIDENCE_ROWS = 12
# The kubelet sends SIGKILL only this long after SIGTERM (the default grace period of a pod).
_SIGKILL, _GRACE_SECONDS = 137, 30.0


@detector(
    "apiserver-pinned",
    closes_after=10.0,
    impact="When that member fails or restarts, this API server fails as well, although etcd is"
    " fine.",
    runbook=(
        Step("Put all members into --etcd-servers of kube-apiserver, or the one on its own node."),
        Step("Compare the API servers.", "grep etcd-servers /etc/kubernetes/manifests/*"),
    ),
)
def apiserver_pinned(window: Window, limits: Limits) -> Iterator[Finding]:
    """An API server depends on a single member that does not run on its own node.

    Signal:  --etcd-servers of the API servers' static pods compared with the member list.
    Source:  pods of kube-system in the Kubernetes API.
    Means:   A typo, or a copied example. That member is a single point of failure.
    Not:     the member on the same node, as kubeadm sets up stacked control planes; the address of
             a load balancer.
    """
    if len(window.members) < 2:
        return
    pinned: dict[str, list[StaticPod]] = {}
    for pod in pods(window, APISERVER):
        used_members = members_used_by(window, pod)
        if used_members and len(used_members) == 1:
            pinned.setdefault(used_members[0], []).append(pod)
    for member, pinned_pods in pinned.items():
        if all(_uses_local_etcd(window, p) for p in pinned_pods):
            # This is kubeadm's default topology.
            continue
        all_pinned = len(pinned_pods) > 1 and len(pinned_pods) == len(pods(window, APISERVER))
        nodes = sorted(p.node for p in pinned_pods if all_pinned or not _uses_local_etcd(window, p))
        label = window.label(member)
        yield Finding(
            CLUSTER if all_pinned else Subject("apiserver", nodes[0]),
            Severity.WARNING,
            f"All {len(pinned_pods)} API servers use only {label}: it is a single point of failure"
            if all_pinned
            else f"The API server on {join_with_and(nodes)} uses only {label}, one of"
            f" {len(window.members)} members",
            tuple(
                kubernetes_evidence(
                    KUBE_PODS, p.flag("etcd-servers"), f"--etcd-servers on {p.node}", member
                )
                for p in pinned_pods
            ),
            confidence=0.95,
        )


def _uses_local_etcd(window: Window, pod: StaticPod) -> bool:
    """Return whether the API server connects only to etcd on its own node."""
    if binding := binding_of(window, pod.node):
        return members_used_by(window, pod) == (binding.member.id,)
    etcd_hosts = hosts(pod.flag("etcd-servers").split(","))
    return all(host == pod.address or is_loopback(host) for host in etcd_hosts)


@detector(
    "flags-drift",
    depends_on=(SourceName.KUBERNETES,),
    closes_after=10.0,
    # This matches the cluster-wide finding of db-size-uneven, which reports different quotas.
    explains=(on_same_subject("db-size-uneven"),),
    impact="The members behave differently under the same load. If quotas differ, the smallest one"
    " stops all writes of the cluster.",
    runbook=(
        restart_each("Use the same flags, and restart one member at a time."),
        Step("Compare the manifests.", "diff <(ssh A cat MANIFEST) <(ssh B cat MANIFEST)"),
    ),
)
def flags_drift(window: Window, limits: Limits) -> Iterator[Finding]:
    """Members, or API servers, of one cluster run with different flags.

    Signal:  command lines of the static pods, with a row for every flag that differs; the quota
             that each member reports.
    Source:  pods of kube-system in the Kubernetes API; /metrics.
    Means:   Manual edits, or a change that stopped half-way. Info; a warning if the quotas have
             differed for a quarter of an hour.
    Not:     flags that must differ, such as names, addresses and directories.
    """
    rows = [*_differing_flags(pods(window, ETCD)), *_differing_flags(pods(window, APISERVER))]
    quotas = _differing_quotas(window)
    if not rows and not quotas:
        return
    flags = [f"--{flag}" for _, flag, _ in rows]
    if quotas and f"--{QUOTA_FLAG}" not in flags:
        flags.append(f"--{QUOTA_FLAG}")
    quotas_differ = bool(quotas) or any(flag == QUOTA_FLAG for _, flag, _ in rows)
    yield Finding(
        CLUSTER,
        Severity.WARNING if quotas_differ and _is_rollout_finished(window) else Severity.INFO,
        f"{len(flags)} control-plane flag{'s differ' if len(flags) > 1 else ' differs'} between"
        f" nodes: {', '.join(flags[:4])}{' …' if len(flags) > 4 else ''}"
        + _describe_smallest_quota(window, quotas),
        (
            *(
                kubernetes_evidence(KUBE_PODS, values, f"{kind} --{flag}")
                for kind, flag, values in rows
            ),
            *(window.evidence(member, QUOTA_BYTES, quota) for member, quota in quotas.items()),
        )[:_MAX_EVIDENCE_ROWS],
        confidence=0.97,
    )


def _differing_flags(static_pods: Sequence[StaticPod]) -> Iterator[tuple[str, str, str]]:
    """Yield (pod kind, flag, the value on each node) for every flag that differs."""
    if len(static_pods) < 2:
        return
    flags_by_node = {p.node: dict(p.flags) for p in static_pods}
    ignored = PER_NODE_FLAGS[static_pods[0].kind]
    for flag in sorted({name for flags in flags_by_node.values() for name in flags} - ignored):
        values = {node: flags.get(flag, "not given") for node, flags in flags_by_node.items()}
        if len(set(values.values())) > 1:
            node_values = "; ".join(
                f"{node} {value[:60]}" for node, value in sorted(values.items())
            )
            yield static_pods[0].kind, flag, node_values


def _differing_quotas(window: Window) -> dict[str, float]:
    """Return the quotas that the members report, if they differ."""
    reported = {m.id: window.number(m.id, QUOTA_BYTES, within=60.0) for m in window.members}
    quotas = {member: quota for member, quota in reported.items() if quota}
    return quotas if len(set(quotas.values())) > 1 else {}


def _describe_smallest_quota(window: Window, quotas: Mapping[str, float]) -> str:
    """Return a summary suffix that names the smallest quota, which limits the whole cluster."""
    if not quotas:
        return ""
    smallest = min(quotas, key=lambda m: quotas[m])
    sizes = f"{mib(quotas[smallest])}, of others up to {mib(max(quotas.values()))}"
    return f"; the quota of {window.label(smallest)} is {sizes}: the smallest one stops all writes"


def _is_rollout_finished(window: Window) -> bool:
    """Return whether the last member restart is too old for a rollout to be in progress."""
    starts = [window.number(m.id, PROCESS_START, within=60.0) for m in window.members]
    starts += [p.began or None for p in pods(window, ETCD)]
    known_starts = [start for start in starts if start]
    return bool(known_starts) and window.now - max(known_starts) > ROLLING_CHANGE_SECONDS


@detector(
    "liveness-kill-loop",
    depends_on=(SourceName.KUBERNETES,),
    # An operator may restart etcd twice. Three restarts in 15 minutes indicate a loop.
    limits={"restarts": 3},
    closes_after=30.0,
    explains=(
        on_any_subject(*ELECTIONS, "apiserver-etcd-slow", "node-leases-stale", within=60),
        on_any_subject("node-not-ready", within=60),
        on_any_subject(
            "apiserver-unready", "apiserver-writes-failing", before=UNLIMITED_SECONDS, within=60
        ),
        on_any_subject("quorum-lost", "quorum-margin-zero", before=UNLIMITED_SECONDS, within=60),
        on_any_subject("watch-cache-lagging", before=UNLIMITED_SECONDS, within=60),
        on_same_subject("member-down", "member-restarting", before=UNLIMITED_SECONDS, within=60),
        # To somebody who has not seen it start, a member that loads its data looks frozen.
        on_same_subject("member-frozen", within=60),
    ),
    kubernetes="one API server",
    impact="etcd never gets the minutes that it needs to restore a quorum or to load a large"
    " snapshot.",
    runbook=(
        Step("See why the kubelet restarts it.", "kubectl describe pod ETCD_POD"),
        restart_each(
            "Probe only the process: /livez, or before etcd 3.5.11"
            " /health?exclude=NOSPACE&serializable=true. Add a startupProbe of some minutes."
        ),
        restart_each("Until then, remove the livenessProbe from the manifest, one node at a time."),
    ),
)
def liveness_kill_loop(window: Window, limits: Limits) -> Iterator[Finding]:
    """The kubelet keeps restarting etcd, because its liveness probe fails.

    Signal:  restarts of the etcd container whose last run ended by SIGTERM (exit code 0 or 143) or
             by SIGKILL after the grace period (137), and not for lack of memory; the path and the
             timeouts of its probe.
    Source:  pods of kube-system in the Kubernetes API.
    Means:   /health asks for a linearizable read and for no alarms. So when the quorum is lost, the
             kubelet kills the members that could restore it. Or the probe gives etcd too little
             time to start. Any process can send SIGKILL, so the finding then names both.
    Not:     a rolling restart, which restarts each container once.
    """
    looping_pods = [
        p for p in pods(window, ETCD) if _is_in_kill_loop(window, p, limits["restarts"])
    ]
    for pod in looping_pods:
        binding, termination, probe = binding_of(window, pod.node), pod.ending, pod.probe
        assert termination is not None
        uptime_seconds = termination.ended - termination.began
        needs_quorum = probe is not None and _probe_needs_quorum(probe.path)
        probe_settings = (
            f"{probe.path} every {probe.period:.0f} s, {probe.failures} failures" if probe else ""
        )
        restarts = f"{pod.restarts} restarts, the last after {elapsed(uptime_seconds)}"
        fails = f"uses {probe.path}, which needs a quorum" if needs_quorum and probe else "fails"
        is_unconfirmed = termination.code == _SIGKILL
        yield Finding(
            Subject.member(binding.member.id) if binding else Subject("node", pod.node),
            Severity.CRITICAL
            if 2 * len(looping_pods) > len(pods(window, ETCD))
            else Severity.WARNING,
            f"etcd on {pod.node} is killed again and again ({restarts}): by another process, or by"
            f" the kubelet because its liveness probe {fails}"
            if is_unconfirmed
            else f"The kubelet on {pod.node} keeps killing etcd ({restarts}): its liveness probe"
            f" {fails}",
            (
                kubernetes_evidence(
                    KUBE_PODS, f"exit code {termination.code}", termination.reason or "", member=""
                ),
                kubernetes_evidence(KUBE_PODS, probe_settings or "not seen", "its liveness probe"),
            ),
            ruled_out=(
                RuledOut("member-restarting", f"etcd was stopped (exit code {termination.code})"),
                RuledOut("memory-exhausted", "the kernel did not kill it for lack of memory"),
            ),
            confidence=0.9 if needs_quorum and not is_unconfirmed else 0.7,
            variant=UNCONFIRMED if is_unconfirmed else "",
        )


def _is_in_kill_loop(window: Window, pod: StaticPod, min_restarts: float) -> bool:
    termination = pod.ending
    if termination is None or not _was_stopped(termination) or pod.probe is None:
        return False
    recent = window.now - termination.ended < ROLLING_CHANGE_SECONDS
    earliest = _GRACE_SECONDS if termination.code == _SIGKILL else 0.0
    short_lived = earliest < termination.ended - termination.began < ROLLING_CHANGE_SECONDS
    return (
        pod.restarts >= min_restarts
        and recent
        and short_lived
        and _restarted_repeatedly(window, pod)
    )


def _was_stopped(termination: Ending) -> bool:
    """Return whether the exit code indicates SIGTERM or SIGKILL, excluding OOM kills."""
    return termination.code in STOP_EXIT_CODES and termination.reason != "OOMKilled"


def _restarted_repeatedly(window: Window, pod: StaticPod) -> bool:
    """Return whether the container restarted more than once in the last 15 minutes.

    If etcdscope has not observed two restarts itself, it uses the start time of the last terminated
    run, because that run also began with a restart.
    """
    counts = [p.restarts for _, p in pod_history(window) if p.name == pod.name]
    observed_restarts = pod.restarts - min(counts, default=pod.restarts)
    last_run_started_at = pod.ending.began if pod.ending else 0.0
    return observed_restarts >= 2 or window.now - last_run_started_at < ROLLING_CHANGE_SECONDS


def _probe_needs_quorum(path: str) -> bool:
    """Return whether the probe's path fails without a quorum."""
    return path.startswith(("/health", "/readyz")) and "serializable=true" not in path
