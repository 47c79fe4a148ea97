"""Blind spots: Kubernetes or etcd itself cannot be read."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import RATE_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.apiservers import (
    apiserver_never_responded,
    apiserver_subject,
    kubernetes_only_reasons,
)
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.kubernetes_use import may_serve_kubernetes
from etcdscope.core.detect.facts.nodes import uses_kine
from etcdscope.core.detect.facts.sources import DENIED
from etcdscope.core.detect.facts.total_silence import NO_RESPONSE, is_silent_through_pods
from etcdscope.core.detect.facts.unknown import describe_unknown, why_unknown
from etcdscope.core.detect.facts.unreadable import why_unreadable
from etcdscope.core.detect.status.vitals import vital_signs
from etcdscope.model.finding import CLUSTER, SELF, BlindSpot, Evidence, Finding, Limits, Severity
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.rbac import missing_rule
from etcdscope.model.reading import TargetHealth
from etcdscope.model.signal_kubernetes import APISERVER_HEALTH, KUBE_DENIED, KUBE_UNSEEN, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


@detector("kubernetes-unseen", impact="Problems that only Kubernetes shows are not reported.")
def kubernetes_unseen(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcdscope cannot read Kubernetes or an API server, or only in part (a blind spot).

    Signal:  lists, watches and HTTP requests that are denied or fail.
    Source:  Kubernetes API, API server /readyz and /metrics.
    Means:   etcdscope neither compares members with nodes nor measures the impact. They may have
             problems.
    Next:    docs/kubernetes.md has the role; the finding contains the reason.
    """
    for target in window.targets.values():
        if target.failure is None:
            continue
        reason = target.detail or str(target.failure)
        remedy = _rbac_remedy(reason) if target.failure in DENIED else ""
        if target.source is SourceName.KUBERNETES:
            yield BlindSpot(target.source, CLUSTER, reason, remedy)
        elif (
            target.source is SourceName.APISERVER
            and may_serve_kubernetes(window)
            and _is_blind_spot(window, target)
        ):
            yield BlindSpot(
                target.source, apiserver_subject(window, target.endpoint), reason, remedy
            )
    yield from _unreadable_kinds(window)


_ROLE_REMEDY = "give etcdscope's account the role in docs/kubernetes.md"


def _rbac_remedy(*refusals: str) -> str:
    """Return advice to grant the documented role, or only the RBAC rules that are missing."""
    by_role: dict[str, list[str]] = {}
    for refusal in refusals:
        role, _, rule = missing_rule(refusal).partition(": ")
        if rule:
            by_role.setdefault(role, []).append(rule)
    rules = [f"{role}: {', '.join(role_rules)}" for role, role_rules in by_role.items()]
    return f"{_ROLE_REMEDY}, or add to {'; to '.join(rules)}" if rules else _ROLE_REMEDY


def _is_blind_spot(window: Window, target: TargetHealth) -> bool:
    """Return whether the failure is an access problem. apiserver-unready reports outages."""
    if target.failure in DENIED or apiserver_never_responded(window, target.endpoint):
        return True
    health = window.last(target.endpoint, APISERVER_HEALTH)
    return health is not None and health.at >= target.at


def _unreadable_kinds(window: Window) -> Iterator[BlindSpot]:
    target = window.targets.get((SourceName.KUBERNETES, KUBERNETES))
    if target is None or target.failure is not None:
        return
    by_reason: dict[str, list[str]] = {}
    refusals: list[str] = []
    kinds = window.keys(KUBERNETES, KUBE_UNSEEN)
    denied = [kind for kind in kinds if window.number(KUBERNETES, KUBE_DENIED, kind)]
    for kind in kinds:
        if reason := window.string(KUBERNETES, KUBE_UNSEEN, kind):
            if kind in denied:
                refusals.append(reason)
                reason = "no permission" if len(denied) > 1 else reason
            by_reason.setdefault(reason, []).append(kind)
    if by_reason:
        parts = [
            f"{', '.join(kinds)} cannot be read: {reason}" for reason, kinds in by_reason.items()
        ]
        remedy = _rbac_remedy(*refusals) if denied else ""
        yield BlindSpot("kubernetes-part", CLUSTER, "; ".join(parts)[:600], remedy)


_KINE = (
    "there is no etcd here: k3s keeps its objects in SQLite or another database, through kine;"
    " etcdscope reads only the API servers"
)


@detector("etcd-unseen", impact="Problems of quorum, members, disks and quota are not reported.")
def etcd_unseen(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcdscope reads the API servers, but not etcd itself (a blind spot).

    Signal:  Kubernetes answers, and no etcd member does.
    Source:  Kubernetes API.
    Means:   The provider runs etcd in a managed control plane, k3s uses SQLite or another database
             instead of etcd, or etcdscope lacks a certificate or a permission.
    Next:    If no endpoint is known and etcd is yours, set --endpoints and certificates. Otherwise
             the blind spot says what to check.
    """
    reasons = kubernetes_only_reasons(window)
    if reasons is None:
        return
    if not reasons and uses_kine(window):
        yield BlindSpot(
            "etcd", CLUSTER, _KINE, "set --endpoints if --datastore-endpoint is an etcd"
        )
        return
    reason = why_unreadable(window) or "it is not shown, as in a managed control plane"
    state = (
        "no answer came through etcd's pods, so the members may be down, or the way to them slow"
        if is_silent_through_pods(window)
        else "no etcd member is reachable"
    )
    yield BlindSpot(
        "etcd",
        CLUSTER,
        f"{state}: {reason}; etcdscope reads only the API servers and sees no quorum, members,"
        " disks or quota",
        _way_to_etcd(window, reason),
    )


def _way_to_etcd(window: Window, reason: str) -> str:
    if rule := missing_rule(reason):
        return f"set --cacert, --cert and --key, or add to {rule}"
    polls = [one for one in window.targets.values() if one.source is SourceName.STATUS]
    if not polls:
        return "set --endpoints and certificates if etcd is yours"
    if any(window.through_pod(one.endpoint) for one in polls):
        return "run `sudo etcdscope check` on a control-plane node"
    if all(one.failure in NO_RESPONSE for one in polls):
        return "check that etcd runs at these endpoints, and that this host can reach them"
    return "check the endpoints, and the certificates and the user that etcdscope was given"


@detector(
    "cluster-unobserved",
    # Longer than an election, or a restart of Prometheus or of an API server.
    limits={"warning": 60.0},
    closes_after=10.0,
    impact="The cluster may be fine, but a failure of it could go unreported.",
    runbook=(
        Step("Fix the reason in the summary, such as a certificate, a password or Prometheus."),
        Step("Until then, check the cluster on the host of a member.", "sudo etcdscope check"),
    ),
)
def cluster_unobserved(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcdscope has not been able to evaluate the cluster for a minute.

    Signal:  seconds without evidence of a leader and a quorum or, where Kubernetes shows no etcd,
             of successful writes; or seconds for which etcd has rejected the password.
    Source:  etcdscope.
    Means:   Monitoring is broken: a certificate has expired, a password has changed, or Prometheus
             has no scrapes. A receiver gets one notification for all clusters with the same reason.
    Not:     an outage that another incident already reports.
    """
    if window.unknown_since is None:
        return
    seconds = window.now - window.unknown_since
    if severity := limits.severity_for(seconds):
        reason, detail = why_unknown(window)
        source = SourceName.SELF.reads
        yield Finding(
            SELF,
            severity,
            f"etcdscope cannot evaluate the cluster: {detail.rstrip('.')}",
            (
                Evidence("reason", reason, source=source),
                Evidence("unknown_for", round(seconds), "s", limits["warning"], source),
            ),
            confidence=1.0,
        )


@detector(
    "vital-sign-unknown",
    period=RATE_PERIOD_SECONDS,
    # Longer than a restart of whatever serves the missing data.
    opens_after=300.0,
    closes_after=30.0,
    impact="No fault is known, but etcdscope would not report one of this kind.",
    runbook=(
        Step("See what cannot be read, and apply the fix that is printed.", "etcdscope check"),
        Step("If that is not possible, accept this cause in the configuration."),
    ),
)
def vital_sign_unknown(window: Window, limits: Limits) -> Iterator[Finding]:
    """A vital sign has been unknown for five minutes, and a setting or a permission would fix that.

    Signal:  vital signs for which no source has data, while the cluster has a quorum.
    Source:  etcdscope.
    Means:   The cluster is not called healthy. Its verdict and the exit code do not change.
    Not:     a sign that nobody can make known, as in a managed control plane.
    """
    fixable = [sign for sign in vital_signs(window) if sign.state == "unknown" and sign.fix]
    if fixable and not missing_evidence(window):
        source = SourceName.SELF.reads
        yield Finding(
            SELF,
            Severity.WARNING,
            f"Health is not proven, because {describe_unknown(fixable)}",
            tuple(
                Evidence(sign.name, sign.state, source=source, says=sign.fix) for sign in fixable
            ),
            confidence=1.0,
        )
