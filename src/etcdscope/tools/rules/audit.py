"""Finds rules about etcd that cannot fire, that fire falsely, or that mix clusters up."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Final, Literal, NamedTuple

import promql_parser as promql

from etcdscope.core.reference import metrics
from etcdscope.core.reference.entries import MetricEntry
from etcdscope.tools.rules.alerting import AlertingRule, RuleSettings, alerting_rules
from etcdscope.tools.rules.foreign import ForeignRule
from etcdscope.tools.rules.healthy import fires_when_healthy
from etcdscope.tools.rules.recording import RECORDED
from etcdscope.tools.rules.tree import bare, family, matches, metrics_in, nodes

Problem = Literal[
    "invalid", "metric-gone", "metric-unknown", "metric-off", "never-reached", "needs-rate",
    "no-counter", "clusters-mixed", "members-apart", "watches-counted", "late", "always-fires",
]  # fmt: skip

# Seconds at which the last finite bucket ends: histogram_quantile() never returns more.
_LAST_BUCKET: Final = {
    "etcd_disk_wal_fsync_duration_seconds": 8.192,
    "etcd_disk_backend_commit_duration_seconds": 8.192,
    "etcd_network_peer_round_trip_time_seconds": 3.2768,
    "etcd_server_request_duration_seconds": 8.192,
    "grpc_server_handling_seconds": 10.0,
}
# An election takes a second, so that no cluster has more.
_MOST_A_SECOND: Final = {"etcd_server_leader_changes_seen_total": 1.0}
# Labels that etcd itself sets; all others tell members or clusters apart.
_OF_ETCD: Final = frozenset({
    "le", "To", "From", "Local", "Remote", "Type", "API", "type", "name", "op", "success",
    "method", "code", "action", "client_api_version", "server_id", "alarm_type", "grpc_code",
    "grpc_method", "grpc_service", "grpc_type", "server_version", "cluster_version",
})  # fmt: skip
_COUNTS_LEADER_CHANGES: Final = re.compile(r"\b(?:changes|resets)\s*\(\s*etcd_server_is_leader\b")
_RATES: Final = frozenset({"rate", "irate", "increase"})
_OF_COUNTERS: Final = _RATES | {"delta", "idelta", "changes", "resets", "deriv", "absent"}
# Gauges that only grow.
_GROWING: Final = frozenset({
    "etcd_server_proposals_committed_total", "etcd_server_proposals_applied_total",
    "etcd_disk_wal_write_bytes_total", "etcd_debugging_mvcc_total_put_size_in_bytes",
})  # fmt: skip
_OF_MEMBERS: Final = frozenset({"up", "etcd_server_has_leader", "etcd_server_id"})
_ABOUT_ETCD: Final = re.compile(r"\betcd|etcd\b|\bgrpc_server_")
_LATE: Final = timedelta(minutes=10)


class Remark(NamedTuple):
    """What is wrong with a rule, and what to write instead."""

    problem: Problem
    says: str


_ALWAYS_FIRES: Final = Remark(
    "always-fires",
    "This fires on a healthy cluster, so it reports no fault: correct its condition.",
)


@dataclass(frozen=True, slots=True)
class AuditedRule:
    """A rule about etcd, and what is wrong with it."""

    rule: ForeignRule
    remarks: tuple[Remark, ...]


@dataclass(frozen=True, slots=True)
class Audit:
    """``missing``: alerts of `etcdscope rules` whose metrics no working rule uses."""

    rules: tuple[AuditedRule, ...]
    missing: tuple[AlertingRule, ...]

    @property
    def remarks(self) -> int:
        return sum(len(one.remarks) for one in self.rules)


def audit(rules: Iterable[ForeignRule]) -> Audit:
    """Audit the rules about etcd, and find the faults that none of them reports."""
    about = [rule for rule in rules if _ABOUT_ETCD.search(rule.expr)]
    audited = tuple(AuditedRule(rule, tuple(_remarks(rule))) for rule in about)
    telling = [one.rule for one in audited if _ALWAYS_FIRES not in one.remarks]
    used = {word for rule in telling for word in re.findall(r"[a-zA-Z_][\w:]*", rule.expr)}
    if any(_COUNTS_LEADER_CHANGES.search(rule.expr) for rule in telling):
        used.add("etcd_server_leader_changes_seen_total")
    own = (one for one in alerting_rules(RuleSettings()) if one.labels["severity"] != "info")
    return Audit(audited, tuple(one for one in own if not _shown_by(one) & used))


def _shown_by(rule: AlertingRule) -> set[str]:
    """Return the metrics that show its fault, those behind recorded series included."""
    names = metrics_in(promql.parse(rule.expr))
    behind = (metrics_in(promql.parse(_filled(name))) for name in names if name in RECORDED)
    return names.union(*behind)


def _filled(recorded: str) -> str:
    return RuleSettings().filled(RECORDED[recorded])


def _remarks(rule: ForeignRule) -> Iterator[Remark]:
    try:
        expr = promql.parse(rule.expr)
        hold = promql.parse_duration(rule.hold) if rule.hold.strip("0smh") else timedelta()
    except ValueError as error:
        yield Remark("invalid", f"Prometheus cannot parse it: {error}.")
        return
    yield from dict.fromkeys(remark for check in _CHECKS for remark in check(expr))
    if rule.alerts and fires_when_healthy(expr):
        yield _ALWAYS_FIRES
    if rule.alerts and "up" in metrics_in(expr) and hold > _LATE:
        yield Remark(
            "late",
            f"It waits for {rule.hold}, while the next failure may stop all writes. 5m is long"
            " enough to ignore a reboot.",
        )


# --- metrics ---------------------------------------------------------------------------------


def _exposed(expr: promql.Expr) -> Iterator[Remark]:
    for name in sorted(metrics_in(expr)):
        entry = _entry(name)
        if entry is None:
            if name.startswith("etcd_") and ":" not in name:
                yield Remark("metric-unknown", f"No release of etcd exposes {name}.")
        elif entry.until:
            program = "etcd" if entry.of == "etcd" else "Kubernetes"
            instead = f"; use {' or '.join(entry.replaced_by)}" if entry.replaced_by else ""
            says = f"{program} {entry.until} was the last to expose {name}{instead}."
            yield Remark("metric-gone", says)
        elif "--metrics=extensive" in entry.type:
            yield Remark(
                "metric-off",
                f"etcd exposes {name} only with --metrics=extensive, which kubeadm does not set."
                " Without it the rule never fires. etcd 3.7 needs no flag for"
                " etcd_server_request_duration_seconds.",
            )


def _entry(metric: str) -> MetricEntry | None:
    known, name = metrics(), family(metric)
    wildcards = (entry for beginning, entry in known.items() if _begins(name, beginning))
    return known.get(name) or known.get(metric) or next(wildcards, None)


def _begins(name: str, beginning: str) -> bool:
    return beginning.endswith("*") and name.startswith(beginning[:-1])


def _type(metric: str) -> str:
    entry = _entry(metric)
    return entry.type.partition(" ")[0].strip(",") if entry else ""


def _counters(expr: promql.Expr) -> Iterator[Remark]:
    calls = nodes(expr, promql.Call)
    rated = {n for call in calls if call.func.name in _OF_COUNTERS for n in metrics_in(call)}
    for name in sorted(metrics_in(expr) - rated):
        if _type(name) == "counter":
            yield Remark(
                "needs-rate",
                f"{name} grows until etcd restarts, so that the alert stays: write"
                f" increase({name}[15m]).",
            )
    for call in calls:
        for name in sorted(metrics_in(call) - _GROWING):
            if call.func.name in _RATES and _type(name) == "gauge":
                says = f"{call.func.name}() is for counters, but {name} rises and falls."
                yield Remark("no-counter", says)


def _thresholds(expr: promql.Expr) -> Iterator[Remark]:
    for comparison in nodes(expr, promql.BinaryExpr):
        call, limit = bare(comparison.lhs), bare(comparison.rhs)
        above = str(comparison.op) in {">", ">="}
        if above and isinstance(call, promql.Call) and isinstance(limit, promql.NumberLiteral):
            yield from _never_reached(call, limit.val)


def _never_reached(call: promql.Call, limit: float) -> Iterator[Remark]:
    function = call.func.name
    quantile = function == "histogram_quantile"
    known = _LAST_BUCKET if quantile else _MOST_A_SECOND if function in {"rate", "irate"} else {}
    for name in sorted(map(family, metrics_in(call))):
        if name in known and limit >= known[name]:
            unit = "s" if quantile else "a second"
            says = f"{function}() of {name} is at most {known[name]:g} {unit}, never {limit:g}."
            yield Remark("never-reached", says)


# --- members and clusters ----------------------------------------------------------------------


def _groups(expr: promql.Expr) -> Iterator[Remark]:
    calls = nodes(expr, promql.Call)
    absent = [str(call) for call in calls if call.func.name.startswith("absent")]
    for aggregate in nodes(expr, promql.AggregateExpr):
        if _of_one_cluster(aggregate) or any(str(aggregate) in call for call in absent):
            continue
        by, without = _labels(aggregate)
        if not without and by <= _OF_ETCD:
            yield Remark(
                "clusters-mixed",
                f"{aggregate.op}() mixes all clusters of this Prometheus: add by (cluster,"
                " namespace, job), or the labels that identify your clusters.",
            )
        elif "instance" in without and "pod" not in without and _counts_members(aggregate):
            yield Remark(
                "members-apart",
                "In Kubernetes members also differ in their label pod, so that each is counted as a"
                f" cluster of its own: write without (pod, {', '.join(sorted(without))}).",
            )


def _labels(aggregate: promql.AggregateExpr) -> tuple[set[str], set[str]]:
    """Return the labels behind ``by`` and ``without``, one of them empty."""
    how = aggregate.modifier
    if how is None:
        return set(), set()
    labels = set(how.labels)
    return (labels, set()) if how.type == promql.AggModifierType.By else (set(), labels)


def _counts_members(aggregate: promql.AggregateExpr) -> bool:
    return str(aggregate.op) in {"sum", "count"} and bool(metrics_in(aggregate) & _OF_MEMBERS)


def _of_one_cluster(expr: promql.Expr) -> bool:
    """Return whether the series are selected by what only one cluster has."""
    return any(
        matcher.op == promql.MatchOp.Equal and matcher.name not in _OF_ETCD | {"job"}
        for selector in nodes(expr, promql.VectorSelector)
        for matcher in selector.matchers.matchers
    )


def _watches(expr: promql.Expr) -> Iterator[Remark]:
    """When its client leaves, etcd counts a watch as Unavailable or Canceled."""
    for selector in nodes(expr, promql.VectorSelector):
        matchers = {matcher.name: matcher for matcher in selector.matchers.matchers}
        narrowed = matchers.keys() & {"grpc_type", "grpc_method"}
        code = matchers.get("grpc_code")
        ends = code and (matches(code, "Unavailable") or matches(code, "Canceled"))
        if selector.name == "grpc_server_handled_total" and ends and not narrowed:
            says = 'Watches count as failed when their clients leave: add grpc_type="unary".'
            yield Remark("watches-counted", says)


_CHECKS: Final[Sequence[Callable[[promql.Expr], Iterator[Remark]]]] = (
    _exposed,
    _counters,
    _thresholds,
    _groups,
    _watches,
)
