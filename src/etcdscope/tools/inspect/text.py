"""The text that ``inspect`` prints."""

from collections.abc import Iterator
from typing import Final

from etcdscope.output.terminal.lines import EMPTY, WrappedLine, line, runbook_lines
from etcdscope.tools.inspect.results import DirectoryReport, InspectionReport

_STATUS: Final = {
    "intact": ("✓ ", "Intact", "green"),
    "damaged": ("✗ ", "Damaged", "bold red"),
    "unknown": ("? ", "Not inspected", "yellow"),
}
_FROM_ONE_COPY: Final = ("recover-quorum", "restore-file")
_PARTS: Final = {
    "wal": "WAL",
    "raft_snapshots": "Raft snapshots",
    "database": "Database",
    "membership": "Member",
}


def report_lines(report: InspectionReport, *, verbose: bool) -> Iterator[WrappedLine]:
    """Without ``verbose``, an alternative is printed without its steps."""
    for number, member in enumerate(report.members):
        if number:
            yield EMPTY
        yield from _member_lines(member)
    lossless = all(option.procedure not in _FROM_ONE_COPY for option in report.recovery)
    compared = report.best and len(report.members) > 1 and not lossless
    if compared or report.notes:
        yield EMPTY
    if compared:
        yield line("", ("Best copy to recover from: ", "bold"), report.best or "", whole=True)
    yield from (line("", note) for note in report.notes)
    for option in report.recovery:
        yield EMPTY
        yield line("", (option.summary, "bold"))
        yield line("  Loses: ", option.loses)
        if verbose or not option.alternative:
            yield from runbook_lines(option.steps)
        elif option.steps:
            yield line("  ", ("Add --verbose for the steps.", "dim"))


def _member_lines(member: DirectoryReport) -> Iterator[WrappedLine]:
    mark, word, style = _STATUS[member.status]
    yield line(mark, (word, style), f": {member.path}", whole=True)
    if member.status != "unknown":
        yield line("  ", _start(member), " ", _position(member))
        if member.member_id:
            yield line("  ", _identity(member))
        parts = f"WAL {member.wal}, raft snapshots {member.raft_snapshots}"
        yield line("  ", f"{parts}, database {member.database}.")
    for problem in member.problems:
        yield line("  ", (f"{_PARTS[problem.part]}: ", "red"), problem.message)
    yield from (line("  ", note) for note in member.notes)


def _start(member: DirectoryReport) -> str:
    if not member.starts:
        return "etcd would not start."
    if all(problem.part == "raft_snapshots" for problem in member.problems):
        return "No damage was found that stops a start."
    return "etcd may start, but do not start it yet."


def _position(member: DirectoryReport) -> str:
    return (
        f"Committed index {member.committed_index or 'unknown'},"
        f" revision {member.revision or 'unknown'}."
    )


def _identity(member: DirectoryReport) -> str:
    role = "Learner" if member.learner else "Member"
    name = f"{member.name} ({member.member_id})" if member.name else member.member_id
    cluster = f" of cluster {member.cluster_id}" if member.cluster_id else ""
    version = f", etcd {member.cluster_version}" if member.cluster_version else ""
    return f"{role} {name}{cluster}{version}."
