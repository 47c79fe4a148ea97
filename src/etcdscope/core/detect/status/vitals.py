"""Evaluates the vital signs. Each is good only on evidence, and unknown without any."""

from collections.abc import Iterator, Sequence
from typing import Final

from etcdscope.core.detect.facts.agent_lag import OVERLOADED_MAX_AGE_SECONDS, may_poll_less
from etcdscope.core.detect.facts.answers import (
    MIN_FAILURES,
    failures,
    is_fault_of_etcd,
    named_failures,
    requests_may_fail,
)
from etcdscope.core.detect.facts.apiservers import (
    apiserver_never_responded,
    health,
    kubernetes_only_reasons,
    pod_readiness,
)
from etcdscope.core.detect.facts.health import last_read_succeeded, missing_evidence
from etcdscope.core.detect.facts.kubernetes_use import may_serve_kubernetes
from etcdscope.core.detect.facts.nodes import apiserver_name, apiservers, uses_kine
from etcdscope.core.detect.facts.out_of_reach import (
    awaits_keepalives,
    is_out_of_reach,
    unasked_majority,
)
from etcdscope.core.detect.facts.responses import responds_slowly, seems_slow
from etcdscope.core.detect.facts.sources import DENIED, METRICS_REMEDY
from etcdscope.core.detect.facts.storage_writes import (
    WRITE_MAX_AGE_SECONDS,
    any_apiserver_writes,
    last_write,
    writes_since_success,
)
from etcdscope.core.detect.status.cluster import failing_voters, no_member_serves
from etcdscope.core.detect.status.members import statuses
from etcdscope.core.detect.status.voters import seconds_without_leader, voters
from etcdscope.model.cluster import Alarm
from etcdscope.model.disruption import KUBERNETES_API, MOST, Witness
from etcdscope.model.knowledge.thresholds import QUOTA_NEAR_SHARE
from etcdscope.model.reading import Value
from etcdscope.model.signal import (
    ALARMS,
    DB_BYTES,
    GRPC_HANDLED,
    LINEARIZABLE_OK,
    PUTS,
    QUOTA_BYTES,
    Signal,
)
from etcdscope.model.signal_kubernetes import APISERVER_HEALTH, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.status import Service
from etcdscope.model.text.formatting import join_with_and, share, size
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.vitals import ALARM_RAISED, VitalName, VitalSign

# A value is evidence for this long, which allows for a lost poll.
MAX_AGE_SECONDS: Final = 12.0

_ALARMS_FIX: Final = "set --user, or --metrics-url to a listener that serves /health"
_KEEP_FIX: Final = "keep that in metric_relabel_configs and in remote write"
_ROLE_FIX: Final = "give etcdscope's account the role in docs/kubernetes.md"
_CONNECTION_FIX: Final = "check that the API server runs, and can be reached from here"


@cached_per_window
def vital_signs(window: Window, full_share: float = QUOTA_NEAR_SHARE) -> tuple[VitalSign, ...]:
    """Return the signs that apply.

    ``full_share``: above this share of a quota, space is bad.
    """
    if kubernetes_only_reasons(window) is not None:
        return (*_without_etcd(window), _apiservers(window))
    quorum = _quorum(window)
    of_etcd = quorum, _voters(window), _writes(window, quorum), _space(window, full_share)
    is_watched = (SourceName.KUBERNETES, KUBERNETES) in window.targets or apiservers(window)
    under_kubernetes = is_watched and may_serve_kubernetes(window)
    return (*of_etcd, _apiservers(window)) if under_kubernetes else of_etcd


def with_proof_of_writes(window: Window, sign: VitalSign) -> VitalSign:
    """No metric shows an alarm, so in a Prometheus only an accepted put rules one out.

    A late agent needs minutes to confirm the failures that one of its scrapes has shown.
    This concerns the verdict alone: the end of an incident does not wait for such a proof.
    """
    if (sign.name, sign.state) != ("writes", "good"):
        return sign
    by_etcd = (one for one in failures(window) if is_fault_of_etcd(one.code))
    if may_poll_less(window) and any(one.failed >= MIN_FAILURES for one in by_etcd):
        why = "requests have failed, and etcdscope runs too late to tell whether they still do"
        return VitalSign("writes", "unknown", why)
    if not window.through_prometheus:
        return sign
    counted = [member for member in _responding(window) if window.fresh(member, PUTS)]
    if any(Measurements(window, member).increase(PUTS, over=PUTS.keep) for member in counted):
        return sign
    lack = "no recent write was seen" if counted else f"Prometheus lacks {PUTS.names[0]}"
    return VitalSign("writes", "unknown", f"no metric shows an alarm, and {lack}")


def _recent(window: Window, member: str, signal: Signal, key: str = "") -> Value | None:
    point = window.last(member, signal, key)
    if point is None:
        max_age = OVERLOADED_MAX_AGE_SECONDS if may_poll_less(window) else MAX_AGE_SECONDS
        point = window.last(member, signal, key, within=max_age)
    return point.value if point else None


def _responding(window: Window) -> list[str]:
    return [member for member, one in statuses(window).items() if one.responds]


def _not_scraped(
    window: Window, name: VitalName, members: Sequence[str], *signals: Signal
) -> VitalSign:
    """Return a sign that is unknown for lack of these metrics."""
    labels, metrics = window.labels(members), join_with_and([s.names[0] for s in signals])
    if window.interval:
        return VitalSign(name, "unknown", f"Prometheus lacks {metrics} of {labels}", _KEEP_FIX)
    scrapes = [window.targets_of(member).get(SourceName.METRICS) for member in members]
    if all(scrape and not scrape.failure for scrape in scrapes):
        return VitalSign(name, "unknown", f"no recent scrape of {labels} has {metrics}")
    direct = not any(map(window.through_pod, members))
    fix = METRICS_REMEDY if direct else "connect to etcd directly, with --cacert, --cert and --key"
    return VitalSign(name, "unknown", f"the metrics of {labels} cannot be read", fix)


# --- quorum and voters ---------------------------------------------------------------------------


def _quorum(window: Window) -> VitalSign:
    states, total = voters(window), len(window.voters)
    if no_member_serves(window):
        return VitalSign(
            "quorum", "bad", missing_evidence(window) or "no member completes requests"
        )
    if missing := missing_evidence(window):
        too_few = total and total - len(states.unavailable) < window.quorum
        lost = too_few or seconds_without_leader(window) is not None
        if unasked := unasked_majority(window):
            missing += f", but {window.labels(unasked)} cannot be asked"
        return VitalSign("quorum", "bad" if lost else "unknown", missing)
    if any(last_read_succeeded(window, voter.id) for voter in window.voters):
        return VitalSign("quorum", "good", "linearizable reads succeed")
    return VitalSign("quorum", "good", "a majority of the voters has a leader")


def _voters(window: Window) -> VitalSign:
    states, total = voters(window), len(window.voters)
    if not total:
        return VitalSign("voters", "unknown", "the member list cannot be read")
    unasked = unasked_majority(window)
    if absent := [m for m in states.unavailable + states.lagging if m not in unasked]:
        reason = f"the cluster lacks the vote of {window.labels(absent)}"
        return VitalSign("voters", "bad", reason)
    if failing := failing_voters(window):
        return VitalSign(
            "voters", "bad", f"requests through {window.labels(failing)} fail or stall"
        )
    if unsure := {*states.unsure, *unasked}:
        reason = f"nothing shows the state of {window.labels(unsure)}"
        needs_peers = _responding(window) and any(is_out_of_reach(window, m) for m in states.unsure)
        fixable = needs_peers and not awaits_keepalives(window)
        return VitalSign("voters", "unknown", reason, METRICS_REMEDY if fixable else "")
    return _present_voters(window)


def _present_voters(window: Window) -> VitalSign:
    total = len(window.voters)
    if unproven := [voter.id for voter in window.voters if is_unproven(window, voter.id)]:
        reason = f"no recent read shows that {window.labels(unproven)} can serve clients in time"
        link = "since" if len(unproven) == total else "and"  # else the member may be at fault
        excuse = f", {link} etcdscope itself runs late" if may_poll_less(window) else ""
        return VitalSign("voters", "unknown", reason + excuse)
    slow = [m.id for m in window.voters if may_poll_less(window) and seems_slow(window, m.id)]
    if unproven := [member for member in slow if not responds_slowly(window, member)]:
        reason = f"{window.labels(unproven)} may be slow, but etcdscope runs too late to tell"
        return VitalSign("voters", "unknown", reason)
    return VitalSign("voters", "good", f"{total} of {total} present")


def is_unproven(window: Window, member: str) -> bool:
    """Return whether the agent reads through a responding member, and its reads decide nothing."""
    current = statuses(window)[member]
    is_read = bool(window.columns(member, LINEARIZABLE_OK))
    return current.responds and current.service is Service.UNKNOWN and is_read


# --- writes --------------------------------------------------------------------------------------


def _writes(window: Window, quorum: VitalSign) -> VitalSign:
    parts = _alarms(window), _requests(window)
    if bad := [part for part in parts if part.state == "bad"]:
        return bad[0]
    if quorum.state != "good":
        return VitalSign("writes", quorum.state, "writes need a quorum")
    if unknown := [part for part in parts if part.state == "unknown"]:
        return unknown[0]
    return VitalSign("writes", "good", ", and ".join(part.reason for part in parts))


def _alarms(window: Window) -> VitalSign:
    """Return the part of the sign "writes" that is about alarms. Every member knows all of them."""
    members = _responding(window)
    if not members:
        return VitalSign("writes", "unknown", "no member answers")
    if window.interval:  # no metric shows an alarm
        if any(_usage(window, member) for member in members):
            return VitalSign("writes", "good", "the metrics show no sign of an alarm")
        return _not_scraped(window, "writes", members, DB_BYTES, QUOTA_BYTES)
    lists = [found for m in members if isinstance(found := _recent(window, m, ALARMS), tuple)]
    if not lists:
        denied = all(map(window.denies_status, members))
        fix = _ALARMS_FIX if denied else ""
        return VitalSign("writes", "unknown", "the alarms cannot be read", fix)
    if kinds := sorted({a.kind for alarms in lists for a in alarms if isinstance(a, Alarm)}):
        return VitalSign("writes", "bad", f"{ALARM_RAISED} {join_with_and(kinds)}")
    return VitalSign("writes", "good", "no alarm is raised")


def _requests(window: Window) -> VitalSign:
    if failing := [f for f in failures(window) if f.share > MOST and f.failed >= MIN_FAILURES]:
        return VitalSign("writes", "bad", f"most {named_failures(window, failing)} fail")
    ongoing = window.persisted.record.ongoing
    if hung := [one.affected.name for one in ongoing if one.witness is Witness.PENDING]:
        return VitalSign("writes", "bad", f"writes through {window.labels(hung)} hang")
    if requests_may_fail(window):
        why = "the last requests failed, but they were too few to tell"
        if not any(one.share > MOST for one in failures(window)):
            why = "some reads fail, and the others may be those of monitors"
        return VitalSign("writes", "unknown", why)
    members = _responding(window)
    counted = any(
        _recent(window, member, GRPC_HANDLED, code) is not None
        for member in members
        for code in window.keys(member, GRPC_HANDLED)
    )
    if counted:
        return VitalSign("writes", "good", "requests succeed")
    if any_apiserver_writes(window):
        return VitalSign("writes", "good", "the API servers' writes succeed")
    return _not_scraped(window, "writes", members, GRPC_HANDLED)


# --- space ---------------------------------------------------------------------------------------


def _usage(window: Window, member: str) -> tuple[float, float] | None:
    """Return the size of the database and its quota, which is negative if there is none."""
    used, quota = _recent(window, member, DB_BYTES), _recent(window, member, QUOTA_BYTES)
    if isinstance(used, (int, float)) and isinstance(quota, (int, float)) and used and quota:
        return used, quota
    return None


def _space(window: Window, full_share: float) -> VitalSign:
    """One full member stops all writes, and files and quotas can differ, so each one counts."""
    responding = _responding(window)
    usage = {member: known for member in responding if (known := _usage(window, member))}
    measured = "no member answers"
    if usage:
        fullest = max(usage, key=lambda member: usage[member][0] / usage[member][1])
        measured = _describe_usage(window.label(fullest), *usage[fullest])
        if usage[fullest][0] / usage[fullest][1] > full_share:
            return VitalSign("space", "bad", measured)
    if unmeasured := [member for member in responding if member not in usage]:
        first = unmeasured[0]
        missing = (s for s in (DB_BYTES, QUOTA_BYTES) if _recent(window, first, s) in (None, 0))
        return _not_scraped(window, "space", unmeasured, *missing)
    if unreachable := [member for member in voters(window).available if member not in usage]:
        reason = f"{window.labels(unreachable)} cannot be reached from here ({measured})"
        return VitalSign("space", "unknown", reason)
    return VitalSign("space", "good" if usage else "unknown", measured)


def _describe_usage(name: str, used: float, quota: float) -> str:
    if quota < 0:
        return f"{name} uses {size(used)}, and has no quota"
    return f"{name} uses {share(used, quota)} of its quota"


# --- Kubernetes ----------------------------------------------------------------------------------


def _without_etcd(window: Window) -> Iterator[VitalSign]:
    """Yield the signs of etcd where only API servers are visible."""
    if uses_kine(window):
        yield _apiserver_writes(window)
        return
    reason = "etcdscope cannot see etcd itself"
    yield VitalSign("quorum", "unknown", reason)
    yield VitalSign("voters", "unknown", reason)
    yield _apiserver_writes(window)
    yield VitalSign("space", "unknown", reason)


def _apiserver_writes(window: Window) -> VitalSign:
    if (writes := writes_since_success(window)) and writes.failed:
        return VitalSign("writes", "bad", "the API servers' writes fail")
    if window.now - last_write(window) > WRITE_MAX_AGE_SECONDS:
        return VitalSign("writes", "unknown", "no recent write was seen")
    return VitalSign("writes", "good", "the API servers' writes succeed")


def _apiservers(window: Window) -> VitalSign:
    states = {apiserver_name(window, e): _is_ready(window, e) for e in apiservers(window)}
    count = f"{sum(map(bool, states.values()))} of {len(states)} API servers ready"
    if False in states.values():
        return VitalSign("apiservers", "bad", count)
    if _kubernetes_saves_nothing(window):
        return VitalSign("apiservers", "bad", "no API server completes writes")
    if not states or None in states.values():
        names = join_with_and(sorted(name for name, ready in states.items() if ready is None))
        sources = SourceName.KUBERNETES, SourceName.APISERVER
        failed = [t.failure for t in window.targets.values() if t.source in sources and t.failure]
        if not failed:
            return VitalSign("apiservers", "unknown", "etcdscope is waiting for their answer")
        reason = f"/readyz of {names} cannot be read" if names else "Kubernetes cannot be read"
        denied = any(failure in DENIED for failure in failed)
        return VitalSign("apiservers", "unknown", reason, _ROLE_FIX if denied else _CONNECTION_FIX)
    return VitalSign("apiservers", "good", count)


def no_apiserver_serves(window: Window) -> bool:
    states = [_is_ready(window, endpoint) for endpoint in apiservers(window)]
    return (False in states and True not in states) or _kubernetes_saves_nothing(window)


def _kubernetes_saves_nothing(window: Window) -> bool:
    """Return whether the record says so. /readyz shows it later, and only tries a read."""
    ongoing = window.persisted.record.ongoing
    return any(one.is_outage and one.affected == KUBERNETES_API for one in ongoing)


def _is_ready(window: Window, endpoint: str) -> bool | None:
    """Return what /readyz says, which includes a read from etcd, or else what the kubelet says."""
    poll = window.targets[SourceName.APISERVER, endpoint]
    if poll.failure in DENIED or apiserver_never_responded(window, endpoint):
        by_kubelet = pod_readiness(window, endpoint)
        return report.ready if (report := health(window, endpoint)) else by_kubelet
    if poll.failure and window.columns(endpoint, APISERVER_HEALTH).newest.at < poll.at:
        return False
    return report.ready if (report := health(window, endpoint)) else None
