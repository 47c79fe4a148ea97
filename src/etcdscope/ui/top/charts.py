"""Sparklines of each member: its measurements and its role over the same period."""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from rich.text import Text

from etcdscope.model import high_value
from etcdscope.model.incident import MemberState, Verdict
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count, duration
from etcdscope.output.terminal.symbols import DIM, Sign, marks, number_style
from etcdscope.ui.top import member_table
from etcdscope.ui.top.headline import cut
from etcdscope.ui.top.sparklines import Axis, SparkPoint, bars, latest, role_chart, slowest
from etcdscope.ui.top.timeline import ClusterSnapshot

# Periods of the charts in seconds; + and - switch between them.
SPANS = (60.0, 300.0, 900.0, 3600.0)
_NAME_COLUMNS = 11  # columns of the members' names
_GAP = 2
_Ids = frozenset[str]  # of the members that share a row


class Measure(NamedTuple):
    """A measurement. ``min_scale``: keeps small values small.

    ``high``: the high value whose incident colours the bars.
    """

    name: str
    value_of: Callable[[MemberState], float | None]
    min_scale: float
    format: Callable[[float], str] = duration
    high: high_value.Measure | None = None


MEASURES = (
    Measure("WAL FSYNC p99", lambda m: m.fsync_p99, 0.02, high="fsync_p99"),
    Measure("BACKEND COMMIT p99", lambda m: m.commit_p99, 0.05, high="commit_p99"),
    Measure("RESPONSE TIME", lambda m: m.answer_seconds, 0.02),
    Measure("LAG", lambda m: m.lag_entries, 100.0, count),
    Measure("RTT FROM LEADER", lambda m: m.peer_rtt, 0.01),
)


def _charts_per_row(width: int) -> int:
    return 1 + sum(width >= min_width for min_width in (110, 150, 190))


def rows_from(first: int, width: int) -> list[Sequence[Measure]]:
    """Return all measures in rows of charts, beginning with the one at ``first``."""
    ordered, per_row = (*MEASURES[first:], *MEASURES[:first]), _charts_per_row(width)
    return [ordered[start : start + per_row] for start in range(0, len(ordered), per_row)]


class MemberLane(NamedTuple):
    """The row of a member. ``ids``: its own, and those of the members that it has replaced."""

    member: MemberState
    sign: Sign
    ids: _Ids


def lanes(snapshots: Sequence[ClusterSnapshot], verdict: Verdict) -> list[MemberLane]:
    """Return the rows of the present members, and of those that have left during the snapshots."""
    newest: dict[str, MemberLane] = {}
    for earlier in (verdict, *(snapshot.verdict for snapshot in reversed(snapshots))):
        for member in earlier.members:
            if member.id not in newest:
                is_gone = earlier is not verdict
                shown = replace(member, reachable=False, seen_by_peers=False) if is_gone else member
                newest[member.id] = MemberLane(
                    shown, marks(earlier)[member.id], frozenset({member.id})
                )
    rows: dict[tuple[str, Sign], MemberLane] = {}
    for lane in newest.values():
        key = lane.member.name, lane.sign
        rows[key] = rows[key]._replace(ids=rows[key].ids | lane.ids) if key in rows else lane
    return sorted(rows.values(), key=lambda lane: (lane.member.name, lane.member.id))


def charts(
    snapshots: Sequence[ClusterSnapshot], rows: Sequence[MemberLane], measures: Sequence[Measure],
    end: float, span: float, width: int,
) -> Iterator[Text]:  # fmt: skip
    """Yield a heading, then each row."""
    chart_width = (width - _NAME_COLUMNS - 1 - _GAP * len(measures)) // (len(measures) + 1)
    axis = Axis(end, span, max(min(chart_width, int(span)), 1))
    members = [lane.ids for lane in rows]
    sparklines = [_sparklines(snapshots, members, measure, axis) for measure in measures]
    last = f"LAST {duration(span)}"
    heading = Text(
        f" {last if len(last) < _NAME_COLUMNS - 1 else duration(span):{_NAME_COLUMNS - 1}}", DIM
    )
    for measure, (scale, _) in zip(measures, sparklines, strict=True):
        heading.append(
            f"{measure.name} ≤ {measure.format(scale)}"[:chart_width].ljust(axis.columns + _GAP)
        )
    yield cut(heading.append("ROLES"), width)
    for lane in rows:
        row = member_table.marked(lane.member, lane.sign)
        for _, lines in sparklines:
            row.append_text(lines[lane.ids]).append(" " * _GAP)
        yield cut(row.append_text(roles(snapshots, lane.ids, axis)), width)


def _sparklines(
    snapshots: Sequence[ClusterSnapshot], members: Sequence[_Ids], measure: Measure, axis: Axis
) -> tuple[float, dict[_Ids, Text]]:
    """Return the highest value, and each member's bars on the same scale."""
    values_by_member = {m: slowest(points(snapshots, m, measure.value_of), axis) for m in members}
    scale = max(
        [measure.min_scale, *(v for row in values_by_member.values() for v in row if v is not None)]
    )
    return scale, {
        ids: bars(values, scale, _styles(snapshots, ids, measure, axis))
        for ids, values in values_by_member.items()
    }


def _styles(
    snapshots: Sequence[ClusterSnapshot], ids: _Ids, measure: Measure, axis: Axis
) -> Sequence[str]:
    """Return the style of each column: that of the last high value in it."""
    if measure.high is None:
        return ()
    return latest(points(snapshots, ids, lambda m: number_style(m, measure.high) or None), axis)


def of_member(
    snapshots: Sequence[ClusterSnapshot],
    member: str,
    measures: Sequence[Measure],
    axis: Axis,
    prefix: Text,
) -> Iterator[Text]:
    """Yield a member's role, then its measures. ``prefix``: text before the first row."""
    indent = " " * prefix.cell_len
    ids = frozenset({member})
    yield prefix.append_text(roles(snapshots, ids, axis)).append("  role", DIM)
    for measure in measures:
        scale, lines = _sparklines(snapshots, [ids], measure, axis)
        label = f"  {measure.name} ≤ {measure.format(scale)}"
        yield Text(indent).append_text(lines[ids]).append(label, DIM)


def roles(snapshots: Sequence[ClusterSnapshot], ids: _Ids, axis: Axis) -> Text:
    return role_chart(latest(points(snapshots, ids, lambda m: str(m.role)), axis))


def points(
    snapshots: Sequence[ClusterSnapshot],
    ids: _Ids,
    value_of: Callable[[MemberState], float | str | None],
) -> Iterator[SparkPoint]:
    """Yield one value of a member over time, except while it was unreachable."""
    for snapshot in snapshots:
        for state in snapshot.verdict.members:
            if state.id in ids and state.reachable:
                yield SparkPoint(snapshot.at, value_of(state))
