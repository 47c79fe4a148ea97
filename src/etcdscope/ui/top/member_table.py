"""The members of a cluster as a table, with more columns on wider screens."""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from rich.text import Text

from etcdscope.model.cluster import Role
from etcdscope.model.cluster_facts import down_members
from etcdscope.model.high_value import Measure
from etcdscope.model.incident import MemberState, Verdict
from etcdscope.model.text.formatting import count, duration, host, share, size
from etcdscope.output.terminal.columns import Cell, columns
from etcdscope.output.terminal.lines import fold
from etcdscope.output.terminal.members import role
from etcdscope.output.terminal.symbols import DIM, Sign, marks, number_style
from etcdscope.ui.top.headline import cut

NAME, ROLE = 9, 10  # columns


class Column(NamedTuple):
    head: str
    width: int
    cell: Callable[[MemberState], str]
    min_screen_width: int = 0
    measure: Measure | None = None


def _number(number: int | None, width: int = 4) -> str:
    """Return a number that fits: with separators, without them, or in millions."""
    if number is None:
        return "–"
    texts = (count(number), str(number), f"{number / 1e6:.0f} M")
    return next((text for text in texts if len(text) <= width), texts[-1])


def _known(number: float | None, text: Callable[[float], str]) -> str:
    return "–" if number is None else text(number)


def _quota(member: MemberState) -> str:
    if member.db_bytes is None or not member.quota_bytes:
        return "–"
    return share(member.db_bytes, member.quota_bytes)


COLUMNS = (  # with name and role 79 columns; the last ones need a wider screen
    Column("TERM", 4, lambda m: _number(m.term)),
    Column("INDEX", 8, lambda m: _number(m.committed_index, 8)),
    Column("LAG", 4, lambda m: _number(m.lag_entries)),
    Column("FSYNC", 7, lambda m: _known(m.fsync_p99, duration), measure="fsync_p99"),
    Column("COMMIT", 7, lambda m: _known(m.commit_p99, duration), measure="commit_p99"),
    Column("RTT", 7, lambda m: _known(m.peer_rtt, duration)),
    Column("DB", 8, lambda m: _known(m.db_bytes, size)),
    Column("QUOTA", 5, _quota, measure="quota"),
    Column("RESPONSE", 8, lambda m: _known(m.answer_seconds, duration), 89),
    Column("IN USE", 8, lambda m: _known(m.db_in_use_bytes, size), 120),
    Column("APPLIED", 13, lambda m: _number(m.applied_index, 13), 140),
    Column("VERSION", 8, lambda m: m.version or "–", 140),
)
ENDPOINT = 108  # the minimum width of the screen for the endpoints


def heading(width: int) -> Text:
    heads = ["MEMBER", "ROLE", *(column.head for column in _shown(width))]
    heads += [" ENDPOINT"] * (width >= ENDPOINT)
    return _line([(head, DIM) for head in heads], width)


def rows(verdict: Verdict, width: int) -> Iterator[tuple[MemberState, Text]]:
    """Yield each member with its row, by name."""
    down = down_members(verdict)
    signs = marks(verdict)
    for member in verdict.members_by_name:
        cells = _cells(member, down.get(member.id, ""), width)
        yield member, _line([_name(member, signs[member.id]), *cells], width)


def _shown(width: int) -> list[Column]:
    return [column for column in COLUMNS if column.min_screen_width <= width]


def _line(cells: Sequence[Cell], width: int) -> Text:
    """The widths are fixed, so that the columns stay in place while their numbers change."""
    widths = [NAME, ROLE, *(column.width for column in _shown(width))]
    lines = columns([cells], indent=1, gap=1, right=range(2, len(widths)), min_widths=widths)
    return cut(fold(lines, None)[0], width)


def marked(member: MemberState, sign: Sign) -> Text:
    return Text.assemble(" ", _name(member, sign), " ")


def _name(member: MemberState, sign: Sign) -> Text:
    style = "" if member.reachable or member.seen_by_peers else "strike"
    return Text.assemble((f"{sign.shape} ", sign.style), (f"{member.name:7.7}", style))


def _cells(member: MemberState, down: str, width: int) -> Iterator[Cell]:
    if member.seen_by_peers and not down:
        yield "not reachable from here; its peers see it", DIM
    elif not member.reachable:
        yield Text.assemble((f"{down or 'no response':{ROLE + 1}} ", "red"), (member.why_not, DIM))
    else:
        style = "bold" if member.role is Role.LEADER else ""
        yield (down, "red") if down else (_role(member), style)
        for column in _shown(width):
            yield column.cell(member), DIM if down else number_style(member, column.measure)
        if width >= ENDPOINT:
            yield f" {host(member.endpoint)}", DIM


def _role(member: MemberState) -> str:
    short = {Role.PRE_CANDIDATE: "pre-cand.", Role.UNKNOWN: "unknown"}
    return short.get(member.role) or role(member)
