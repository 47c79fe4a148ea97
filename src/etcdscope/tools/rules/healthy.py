"""Evaluates an expression for a healthy cluster, as far as its metrics are the same in all."""

import operator
from collections.abc import Callable, Mapping
from math import inf
from typing import Final, NamedTuple

import promql_parser as promql

from etcdscope.tools.rules.tree import bare

_SIZES: Final = (3, 5, 7)
_ANY_AMOUNT: Final = (0.0, inf)
# The lowest and the highest value of the series that every healthy member has.
_HEALTHY: Final[Mapping[str, tuple[float, float]]] = {
    "up": (1.0, 1.0),
    "etcd_server_id": (1.0, 1.0),
    "etcd_server_has_leader": (1.0, 1.0),
    "etcd_server_is_learner": (0.0, 0.0),
    "etcd_server_is_leader": (0.0, 1.0),
    "etcd_mvcc_db_total_size_in_bytes": (1.0, inf),
    "etcd_mvcc_db_total_size_in_use_in_bytes": (1.0, inf),
    "etcd_server_leader_changes_seen_total": _ANY_AMOUNT,
    "etcd_server_proposals_failed_total": _ANY_AMOUNT,
    "etcd_server_proposals_pending": _ANY_AMOUNT,
    "etcd_server_heartbeat_send_failures_total": _ANY_AMOUNT,
    "etcd_server_slow_apply_total": _ANY_AMOUNT,
}
_OF_CLUSTERS: Final = frozenset({"cluster", "namespace", "job"})
_OF_CHANGES: Final = frozenset({"rate", "irate", "increase", "changes", "resets"})
_ARITHMETIC: Final[Mapping[str, Callable[[float, float], float]]] = {
    "+": operator.add,
    "-": operator.sub,
    "*": operator.mul,
    "/": operator.truediv,
    "%": operator.mod,
}


class _Result(NamedTuple):
    """Series that are sure to exist. Those with equal ``labels`` match; a number has none."""

    low: float
    high: float
    labels: str = ""
    of_members: bool = False


def fires_when_healthy(expr: promql.Expr) -> bool:
    """Return whether it is sure to have a result for healthy clusters of every usual size."""
    return all(_evaluate(expr, members) for members in _SIZES)


def _evaluate(expr: promql.Expr, members: int) -> _Result | None:
    """Return None if the result is empty or unknown."""
    expr = bare(expr)
    if isinstance(expr, promql.NumberLiteral):
        return _Result(expr.val, expr.val)
    if isinstance(expr, promql.VectorSelector):
        return _selected(expr)
    if isinstance(expr, promql.Call) and expr.func.name in _OF_CHANGES:
        (series,) = expr.args
        found = (
            _selected(series.vector_selector) if isinstance(series, promql.MatrixSelector) else None
        )
        return found and found._replace(low=0.0, high=inf)
    if isinstance(expr, promql.AggregateExpr):
        return _aggregated(expr, members)
    return _combined(expr, members) if isinstance(expr, promql.BinaryExpr) else None


def _selected(selector: promql.VectorSelector) -> _Result | None:
    name, matchers = selector.name or "", selector.matchers.matchers
    if name not in _HEALTHY or any(one.name not in _OF_CLUSTERS for one in matchers):
        return None
    labels = "with server_id" if name == "etcd_server_id" else "of members"
    return _Result(*_HEALTHY[name], labels + str(selector).removeprefix(name), of_members=True)


def _aggregated(expr: promql.AggregateExpr, members: int) -> _Result | None:
    inner, how = _evaluate(expr.expr, members), expr.modifier
    by = {*how.labels} if how else set()
    is_by_cluster = (how is None or how.type == promql.AggModifierType.By) and by <= _OF_CLUSTERS
    if not (inner and inner.of_members and is_by_cluster):
        return None
    values = {
        "count": (members, members),
        "sum": (members * inner.low, members * inner.high),
        **dict.fromkeys(("min", "max", "avg"), (inner.low, inner.high)),
    }.get(str(expr.op))
    return _Result(*values, f"by {sorted(by)}") if values else None


def _combined(expr: promql.BinaryExpr, members: int) -> _Result | None:
    left, right, op = _evaluate(expr.lhs, members), _evaluate(expr.rhs, members), str(expr.op)
    if op == "or":  # its further series are unknown
        found = left or right
        return found and _Result(-inf, inf, str(expr))
    if not (left and right) or (expr.modifier and expr.modifier.matching):
        return None
    if left.labels and right.labels and left.labels != right.labels:
        return None
    series = left if left.labels else right
    if op in _ARITHMETIC:
        is_known = left.low == left.high and right.low == right.high != 0
        value = _ARITHMETIC[op](left.low, right.low) if is_known else None
        return None if value is None else series._replace(low=value, high=value)
    holds = _holds(op, left, right)
    if expr.modifier and expr.modifier.return_bool:
        return series._replace(low=float(holds), high=1.0)
    return series if holds else None


def _holds(op: str, left: _Result, right: _Result) -> bool:
    """Return whether the comparison is true for all their values."""
    return {
        ">": left.low > right.high,
        ">=": left.low >= right.high,
        "<": left.high < right.low,
        "<=": left.high <= right.low,
        "==": left.low == left.high == right.low == right.high,
        "!=": left.low > right.high or left.high < right.low,
        "and": True,
    }.get(op, False)
