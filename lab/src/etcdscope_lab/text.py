"""A lab and its faults as text and JSON."""

from collections.abc import Sequence
from datetime import tzinfo
from itertools import cycle

from rich.text import Text

from etcdscope.model.incident import Level
from etcdscope.model.text.formatting import clock, duration, host
from etcdscope.output.terminal.columns import Cell, columns
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, line
from etcdscope.output.terminal.symbols import CROWN, DIM, LEVELS, MARKS, Sign
from etcdscope_lab.injection import FaultKind
from etcdscope_lab.status import FaultStatus, LabMemberStatus, LabStatus, LoadStatus


def status_lines(
    lab: LabStatus, width: int | None = None, zone: tzinfo | None = None
) -> list[Text]:
    """Return a running lab, and the variables that point etcdctl and etcdscope to it."""
    by_name = sorted(lab.members, key=lambda member: member.name)
    signs = {member.member_id: sign for member, sign in zip(by_name, cycle(MARKS))}
    members = (_member(member, signs[member.member_id]) for member in lab.members)
    return fold(
        [
            line(
                "",
                (f"etcd {lab.version}, {len(lab.members)} members", "bold"),
                (f"  {lab.network}, up since {clock(lab.started.timestamp(), zone)}", DIM),
            ),
            *([line("  distance: ", lab.distance)] if lab.distance else []),
            *columns(members, indent=2, min_widths=[0, 10, 21], wrap_from=2),
            *([_load(lab.load)] if lab.load else []),
            *(_fault(fault, zone) for fault in lab.faults),
            *(line("  ", (problem, "red")) for problem in lab.problems),
            EMPTY,
            *(_imitation(lab) if lab.imitates else _variables(lab)),
        ],
        width,
    )


def _member(member: LabMemberStatus, sign: Sign) -> list[Cell]:
    role = f"{CROWN} {member.role}" if member.role == "leader" else member.role
    name = Text.assemble((sign.shape, sign.style), f" {member.name}")
    process = f"process {member.pid}" if member.pid else ""
    return [name, role, host(member.client_url), (process, DIM)]


def _load(load: LoadStatus) -> WrappedLine:
    p99 = f", p99 {duration(load.p99_s)}" if load.p99_s is not None else ""
    lost = f", {load.failed} failed, {load.missed} missed" if load.failed or load.missed else ""
    held = f"; {load.spec.watches} watches and {load.spec.leases} leases on each member"
    return line("  load: ", f"{load.spec.rate:.0f} writes per second{p99}{lost}{held}")


def _fault(fault: FaultStatus, zone: tzinfo | None) -> WrappedLine:
    sign = LEVELS[Level.WARNING]
    targets = f" on {', '.join(fault.members)}" if fault.members else ""
    since = clock(fault.at.timestamp(), zone)
    return line(
        "  ",
        (f"{sign.shape} ", sign.style),
        f"fault {fault.number}: {fault.name}{targets} since {since}",
    )


def _imitation(lab: LabStatus) -> list[WrappedLine]:
    return [
        line("  ", f"An imitation: etcd has the settings of {lab.imitates}, which does not run."),
        line("  ", f"etcdscope lab run {lab.members[0].name} -- etcdscope check", whole=True),
        line("  ", "etcdscope lab run elsewhere -- etcdscope check", whole=True),
    ]


def _variables(lab: LabStatus) -> list[WrappedLine]:
    return [
        line("  ", f"export ETCDCTL_ENDPOINTS={','.join(lab.endpoints)}", whole=True),
        *_tls(lab),
        *([line("  ", f"export ETCDCTL_USER={lab.login}", whole=True)] if lab.login else []),
    ]


def _tls(lab: LabStatus) -> list[WrappedLine]:
    if lab.certificates is None:
        return []
    ca, cert, key = lab.certificates.ca, lab.certificates.cert, lab.certificates.key
    variables = f"ETCDCTL_CACERT={ca} ETCDCTL_CERT={cert} ETCDCTL_KEY={key}"
    return [line("  ", f"export {variables}", whole=True)]


def fault_lines(kinds: Sequence[FaultKind], width: int | None = None) -> list[Text]:
    """Return two lines for each fault: what it does; its target, options and requirements."""
    rows: list[list[Cell]] = []
    for kind in kinds:
        target = f"target {kind.target}" if kind.target else ""
        options = " ".join(f"{name}={value}" for name, value in kind.options.items())
        needs = f"needs {kind.needs}" if kind.needs_root else ""
        facts = " · ".join(filter(None, (target, options, needs)))
        rows += [[(kind.name, "bold"), kind.doc], ["", (facts, DIM)]]
    return fold(columns(rows, wrap_from=1), width)


def fault_objects(kinds: Sequence[FaultKind]) -> list[dict[str, object]]:
    """Return what `lab faults --json` prints; keys that do not apply are left out."""
    return [
        {
            "name": kind.name,
            "says": kind.doc,
            **({"hits": kind.target} if kind.target else {}),
            "options": {name: str(value) for name, value in kind.options.items()},
            **({"needs": kind.needs} if kind.needs_root else {}),
        }
        for kind in kinds
    ]
