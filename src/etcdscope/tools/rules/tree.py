"""What an expression of PromQL consists of."""

import re
from typing import Final, TypeVar

import promql_parser as promql

Node = TypeVar("Node", bound=promql.Expr)
_PART: Final = re.compile(r"_(bucket|sum|count)$")


def nodes(expr: promql.Expr, kind: type[Node]) -> list[Node]:
    """Return the nodes of a kind, from the outside in."""
    found: list[Node] = []

    def visit(node: promql.Expr) -> None:
        if isinstance(node, promql.MatrixSelector):  # its selector is no child
            node = node.vector_selector
        if isinstance(node, kind):
            found.append(node)

    promql.walk(expr, visit)
    return found


def metrics_in(expr: promql.Expr) -> set[str]:
    """Return the names of all series that it selects."""
    return {one.name for one in nodes(expr, promql.VectorSelector) if one.name}


def family(metric: str) -> str:
    """Return the histogram to which a series such as x_bucket belongs."""
    return _PART.sub("", metric)


def bare(expr: promql.Expr) -> promql.Expr:
    """Return the expression without parentheses around it."""
    while isinstance(expr, promql.ParenExpr):
        expr = expr.expr
    return expr


def matches(matcher: promql.Matcher, value: str) -> bool:
    """Return whether a label with this value is selected."""
    if matcher.op in (promql.MatchOp.Re, promql.MatchOp.NotRe):
        equal = bool(re.fullmatch(matcher.value, value))
    else:
        equal = matcher.value == value
    return equal == (matcher.op in (promql.MatchOp.Re, promql.MatchOp.Equal))
