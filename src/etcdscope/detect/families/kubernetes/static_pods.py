"""The control plane's static pods: different flags, single points of failure, failing probes."""

from collections.abc import Iterator, Mapping, Sequence

from etcdscope.detect.causality import ELECTIONS, EVER, anywhere, same
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.nodes import binding_of, dialled_by, pods, said
from etcdscope.model.addresses import hosts, is_loopback
from etcdscope.model.finding import CLUSTER, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.formatting import elapsed, listed, mib
from etcdscope.model.incident import Step
from etcdscope.model.kubernetes import APISERVER, ETCD, Ending, StaticPod
from etcdscope.model.signal import PROCESS_START, QUOTA_BYTES
from etcdscope.model.signal_kubernetes import KUBE_PODS, KUBERNETES
from etcdscope.model.window import Window

# These must differ from node to node, or matter only when the member is created.
OWN_FLAGS = {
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
QUOTA = "quota-backend-bytes"
# Manifests are changed node by node; a difference that lasts longer is intended or forgotten.
ROLLING = 900.0
_MOST_ROWS = 12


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
        dialled = dialled_by(window, pod)
        if dialled and len(dialled) == 1:
            pinned.setdefault(dialled[0], []).append(pod)
    for member, those in pinned.items():
        if all(_uses_own_node(window, p) for p in those):
            continue  # as kubeadm sets it up
        everyone = len(those) > 1 and len(those) == len(pods(window, APISERVER))
        nodes = sorted(p.node for p in those if everyone or not _uses_own_node(window, p))
        label = window.label(member)
        yield Finding(
            CLUSTER if everyone else Subject("apiserver", nodes[0]),
            Severity.WARNING,
            f"All {len(those)} API servers use only {label}: it is a single point of failure"
            if everyone
            else f"The API server on {listed(nodes)} uses only {label}, one of"
            f" {len(window.members)} members",
            tuple(
                said(KUBE_PODS, p.flag("etcd-servers"), f"--etcd-servers on {p.node}", member)
                for p in those
            ),
            confidence=0.95,
        )


def _uses_own_node(window: Window, pod: StaticPod) -> bool:
    """Return whether it connects to its own node, by that node's member or by its own address."""
    if own := binding_of(window, pod.node):
        return dialled_by(window, pod) == (own.member.id,)
    at = hosts(pod.flag("etcd-servers").split(","))
    return all(host == pod.address or is_loopback(host) for host in at)


@detector(
    "flags-drift",
    closes_after=10.0,
    explains=(same("db-size-uneven"),),  # of the cluster: its quotas differ
    impact="The members behave differently under the same load. If quotas differ, the smallest one"
    " stops all writes of the cluster.",
    runbook=(
        Step("Use the same flags, and restart one member at a time."),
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
    rows = [*_differing(pods(window, ETCD)), *_differing(pods(window, APISERVER))]
    quotas = _quotas(window)
    if not rows and not quotas:
        return
    flags = [f"--{flag}" for _, flag, _ in rows]
    if quotas and f"--{QUOTA}" not in flags:
        flags.append(f"--{QUOTA}")
    differ = bool(quotas) or any(flag == QUOTA for _, flag, _ in rows)
    yield Finding(
        CLUSTER,
        Severity.WARNING if differ and _settled(window) else Severity.INFO,
        f"{len(flags)} control-plane flag{'s differ' if len(flags) > 1 else ' differs'} between"
        f" nodes: {', '.join(flags[:4])}{' …' if len(flags) > 4 else ''}"
        + _smallest(window, quotas),
        (
            *(said(KUBE_PODS, values, f"{kind} --{flag}") for kind, flag, values in rows),
            *(window.evidence(member, QUOTA_BYTES, quota) for member, quota in quotas.items()),
        )[:_MOST_ROWS],
        confidence=0.97,
    )


def _differing(those: Sequence[StaticPod]) -> Iterator[tuple[str, str, str]]:
    """Yield kind, flag, and each node's value, of every flag that differs."""
    if len(those) < 2:
        return
    by_pod = {p.node: dict(p.flags) for p in those}
    own = OWN_FLAGS[those[0].kind]
    for flag in sorted({name for flags in by_pod.values() for name in flags} - own):
        values = {node: flags.get(flag, "not given") for node, flags in by_pod.items()}
        if len(set(values.values())) > 1:
            nodes = "; ".join(f"{node} {value[:60]}" for node, value in sorted(values.items()))
            yield those[0].kind, flag, nodes


def _quotas(window: Window) -> dict[str, float]:
    """Return the quotas that the members report, if they differ."""
    seen = {m.id: window.number(m.id, QUOTA_BYTES, within=60.0) for m in window.members}
    known = {member: quota for member, quota in seen.items() if quota}
    return known if len(set(known.values())) > 1 else {}


def _smallest(window: Window, known: Mapping[str, float]) -> str:
    """Return the smallest quota, if they differ: it limits the whole cluster."""
    if not known:
        return ""
    least = min(known, key=lambda m: known[m])
    sizes = f"{mib(known[least])}, of others up to {mib(max(known.values()))}"
    return f"; the quota of {window.label(least)} is {sizes}: the smallest one stops all writes"


def _settled(window: Window) -> bool:
    """Return whether no member was restarted lately, so that no change is under way."""
    starts = [window.number(m.id, PROCESS_START, within=60.0) for m in window.members]
    starts += [p.began or None for p in pods(window, ETCD)]
    known = [start for start in starts if start]
    return bool(known) and window.now - max(known) > ROLLING


@detector(
    "liveness-kill-loop",
    # Somebody may restart it twice; a third time in a quarter of an hour is a loop.
    limits={"restarts": 3},
    closes_after=30.0,
    explains=(
        anywhere(*ELECTIONS, "apiserver-etcd-slow", "node-leases-stale", within=60),
        anywhere("node-not-ready", within=60),
        anywhere("apiserver-unready", "apiserver-writes-failing", before=EVER, within=60),
        anywhere("quorum-lost", "quorum-margin-zero", before=EVER, within=60),
        anywhere("watch-cache-lagging", before=EVER, within=60),
        same("member-down", "member-restarting", before=EVER, within=60),
    ),
    kubernetes="one API server",
    impact="etcd never gets the minutes that it needs to restore a quorum or to load a large"
    " snapshot.",
    runbook=(
        Step("See why the kubelet restarts it.", "kubectl -n kube-system describe pod etcd-{node}"),
        Step(
            "Probe only the process: /livez, or before etcd 3.5.11"
            " /health?exclude=NOSPACE&serializable=true. Add a startupProbe of some minutes."
        ),
        Step("Until then, remove the livenessProbe from the manifest, one node at a time."),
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
             time to start.
    Not:     a rolling restart, which restarts each container once.
    """
    looped = [p for p in pods(window, ETCD) if _looped(window, p, limits["restarts"])]
    for pod in looped:
        bound, ending, probe = binding_of(window, pod.node), pod.ending, pod.probe
        assert ending is not None
        lived = ending.ended - ending.began
        strict = probe is not None and _asks_quorum(probe.path)
        every = (
            f"{probe.path} every {probe.period:.0f} s, {probe.failures} failures" if probe else ""
        )
        yield Finding(
            Subject.member(bound.member.id) if bound else Subject("node", pod.node),
            Severity.CRITICAL if 2 * len(looped) > len(pods(window, ETCD)) else Severity.WARNING,
            f"The kubelet on {pod.node} keeps killing etcd ({pod.restarts} restarts, the last after"
            f" {elapsed(lived)}): its liveness probe "
            + (f"uses {probe.path}, which needs a quorum" if strict and probe else "fails"),
            (
                said(KUBE_PODS, f"exit code {ending.code}", ending.reason or "", member=""),
                said(KUBE_PODS, every or "not seen", "its liveness probe"),
            ),
            ruled_out=(
                RuledOut("member-restarting", f"etcd was stopped (exit code {ending.code})"),
                RuledOut("memory-exhausted", "the kernel did not kill it for lack of memory"),
            ),
            confidence=0.9 if strict else 0.7,
        )


def _looped(window: Window, pod: StaticPod, least: float) -> bool:
    ending = pod.ending
    if ending is None or not _was_stopped(ending) or pod.probe is None:
        return False
    recent = window.now - ending.ended < ROLLING
    brief = 0 < ending.ended - ending.began < ROLLING
    return pod.restarts >= least and recent and brief and _again(window, pod)


def _was_stopped(ending: Ending) -> bool:
    return ending.code in {0, 137, 143} and ending.reason != "OOMKilled"


def _again(window: Window, pod: StaticPod) -> bool:
    """Return whether it restarted more than once in the last quarter of an hour.

    Counted by etcdscope; else by the last run, which began with a restart as well.
    """
    counts = [
        p.restarts
        for point in window.points(KUBERNETES, KUBE_PODS)
        if isinstance(point.value, tuple)
        for p in point.value
        if isinstance(p, StaticPod) and p.name == pod.name
    ]
    seen = pod.restarts - min(counts, default=pod.restarts)
    began = pod.ending.began if pod.ending else 0.0
    return seen >= 2 or window.now - began < ROLLING


def _asks_quorum(path: str) -> bool:
    """Return whether the probe's path fails without a quorum."""
    return path.startswith(("/health", "/readyz")) and "serializable=true" not in path
