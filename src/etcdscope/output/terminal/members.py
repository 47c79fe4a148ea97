"""The members of a cluster as rows of text."""

from collections import Counter
from collections.abc import Mapping, Sequence

from rich.cells import cell_len

from etcdscope.model.changes.wording import plural
from etcdscope.model.cluster import Role
from etcdscope.model.cluster_facts import DOWN
from etcdscope.model.incident import Incident, Level, MemberState, Verdict, warnings_and_critical
from etcdscope.model.status import Condition, Service
from etcdscope.model.text.formatting import duration, host, share, size
from etcdscope.model.text.printable import truncate_middle
from etcdscope.output.terminal.columns import columns
from etcdscope.output.terminal.lines import WrappedLine, line
from etcdscope.output.terminal.symbols import CROWN, DIM, SEVERITIES, Sign, marks

Cell = tuple[str, str]
# Cloud providers use node names of about 60 characters.
NAME = 80
_WELL = ("leader", "follower", "learner", "up")


def margin_and_quorum(verdict: Verdict) -> str:
    quorum = f"{verdict.quorum} of {verdict.voters}"
    if not verdict.voters:
        return "members unknown"
    if verdict.voters == 1:
        return "a single voter"
    if verdict.margin is None:
        return f"margin unknown, quorum {quorum}"
    if verdict.margin < 0:
        return f"no quorum ({quorum} needed)"
    return f"margin {verdict.margin}, quorum {quorum}"


def service_of(member: MemberState) -> str:
    """Return what the clients of a responding member get; empty unless that is bad."""
    words: Mapping[str, str] = {
        Service.BADLY: "requests stall or fail",
        Service.NOT_AT_ALL: "serves no clients",
    }
    return words.get(member.serves, "")


def rows(verdict: Verdict, incidents: Sequence[Incident], width: int | None) -> list[WrappedLine]:
    """Return one row a member. During an incident, healthy members share the last line."""
    signs = marks(verdict)
    ordered = verdict.members_by_name
    subjects = [incident.subject for incident in warnings_and_critical(incidents)]
    involved = [m for m in ordered if not _healthy(m) or any(s.touches(m.id) for s in subjects)]
    all_healthy = verdict.level is Level.OK and all(m.seen_by_peers for m in involved)
    shown = ordered if all_healthy else involved
    lines = _table([_cells(m, signs[m.id], verdict) for m in shown], width)
    healthy = [m for m in ordered if m not in shown]
    return [*lines, _healthy_line(healthy, signs, verdict)] if healthy else lines


def members_in_one_line(verdict: Verdict, faults: Sequence[Incident], room: int) -> str:
    """Return the members' states and the margin. Where names do not fit, members are counted."""
    states = [
        (member, _marked_state(member, verdict, faults)) for member in verdict.members_by_name
    ]
    unwell = [(member, state) for member, state in states if state not in _WELL]
    up = len(states) - len(unwell)
    counts = Counter(state for _, state in unwell)
    forms = (
        [f"{member.name} {state}" for member, state in states],
        [*(f"{member.name} {state}" for member, state in unwell), *[f"{up} up"] * bool(up)],
        [*(f"{number} {state}" for state, number in counts.items()), *[f"{up} up"] * bool(up)],
    )
    texts = [" · ".join((*form, _tolerance(verdict))) for form in forms]
    return next((text for text in texts if cell_len(text) <= room), texts[-1])


def _marked_state(member: MemberState, verdict: Verdict, faults: Sequence[Incident]) -> str:
    """Add the sign of its fault to a member whose state does not show that it has one."""
    state = _state(member, verdict)
    own = [fault.severity for fault in faults if fault.subject.touches(member.id)]
    return f"{state} {SEVERITIES[max(own)].shape}" if own and state in _WELL else state


def _state(member: MemberState, verdict: Verdict) -> str:
    if member.seen_by_peers:
        return "leader" if member.id == verdict.leader else "up"
    if member.condition not in ("", Condition.SERVING):
        return member.condition
    if not member.reachable:
        return Condition.SILENT
    if service_of(member):
        return "serving badly" if member.serves == Service.BADLY else "not serving"
    return role(member).removeprefix(f"{CROWN} ")


def _tolerance(verdict: Verdict) -> str:
    if verdict.voters < 2 or verdict.margin is None or verdict.margin < 0:
        return margin_and_quorum(verdict)
    if verdict.margin == 0:
        return "tolerates no more failures"
    return f"tolerates {plural(verdict.margin, 'more failure')}"


def _healthy(member: MemberState) -> bool:
    follows = member.reachable and member.role in (Role.LEADER, Role.FOLLOWER)
    return follows and not service_of(member)


def _cells(member: MemberState, sign: Sign, verdict: Verdict) -> list[Cell]:
    name = (f"{sign.shape} {truncate_middle(member.name, NAME)}", sign.style)
    if member.seen_by_peers:
        return [
            name,
            (f"{CROWN} leader" if member.id == verdict.leader else "up", ""),
            (member.why_not, DIM),
        ]
    if not member.reachable:
        return [name, ("no response", "red"), (host(member.endpoint), ""), (member.why_not, "")]
    if member.serves == Service.NOT_AT_ALL:
        state = member.condition if member.condition in DOWN else role(member)
        return [name, (state, "red"), (host(member.endpoint), DIM), (service_of(member), "red")]
    uniform = len({m.version for m in verdict.members if m.version}) < 2
    return [
        name,
        (role(member), "bold" if member.role is Role.LEADER else ""),
        (host(member.endpoint), DIM),
        *([] if uniform else [(member.version or "", "")]),
        (_database(member), ""),
        (service_of(member), "red") if service_of(member) else (_response_time(member), ""),
    ]


def _response_time(member: MemberState) -> str:
    return f"responds in {duration(member.answer_seconds)}" if member.answer_seconds else ""


def role(member: MemberState) -> str:
    if member.is_learner:
        return "learner"
    if member.role is Role.LEADER:
        return f"{CROWN} leader"
    return "role unknown" if member.role is Role.UNKNOWN else str(member.role)


def _database(member: MemberState) -> str:
    if member.db_bytes is None:
        return ""
    if not member.quota_bytes:
        return f"db {size(member.db_bytes)}"
    return f"db {size(member.db_bytes)} ({share(member.db_bytes, member.quota_bytes)} of quota)"


def _table(cells: Sequence[Sequence[Cell]], width: int | None) -> list[WrappedLine]:
    """Name and role stay in place, the other columns wrap."""
    lines = columns(cells, indent=2, wrap_from=2)
    if width is None or all(one.head.cell_len + one.body.cell_len <= width for one in lines):
        return lines
    shorter = ([(text.replace(" of quota)", ")"), style) for text, style in row] for row in cells)
    return columns(shorter, indent=2, wrap_from=2)


def _healthy_line(
    members: Sequence[MemberState], signs: Mapping[str, Sign], verdict: Verdict
) -> WrappedLine:
    parts: list[str | tuple[str, str]] = []
    for member in members:
        sign = signs[member.id]
        name = truncate_middle(member.name, NAME)
        parts += [", ", (sign.shape, sign.style), f" {name} {role(member)}"]
    slowest = max((m.answer_seconds or 0.0 for m in members), default=0.0)
    answer = f", response time {duration(slowest)}" if slowest else ""
    # Under an alarm, a member that serves reads well still refuses writes.
    refuses = any(s.name in ("quorum", "writes") and s.state == "bad" for s in verdict.vital_signs)
    return line("  up: " if refuses else "  healthy: ", *parts[1:], answer)
