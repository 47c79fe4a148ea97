"""The text that ``backup verify`` and ``backup save`` print."""

from collections import Counter
from collections.abc import Callable, Iterator

from etcdscope.model.text.formatting import count, duration, size
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, line
from etcdscope.tools.backup.results import SaveReport, SnapshotReport, VerifyReport

_STATUS = {
    "sound": ("✓ ", "Sound", "green"),
    "damaged": ("✗ ", "Damaged", "bold red"),
    "unknown": ("? ", "Not verified", "yellow"),
    "no-checksum": ("? ", "Intact without a checksum", "yellow"),
    "suspect": ("✗ ", "Suspect", "bold red"),
}


def snapshot_lines(report: SnapshotReport) -> Iterator[WrappedLine]:
    mark, word, style = _STATUS[report.status]
    yield line(mark, (word, style), f": {report.path}")
    if report.revision is not None:
        yield line("  ", _contents(report, checksum=bool(report.has_checksum)))
    if report.restore and report.restore.matches:
        took, version = duration(report.restore.seconds), report.restore.etcd_version
        yield line("  ", f"Restored into etcd {version} in {took}. All keys and values match.")
    yield from (line("  ", text) for text in (*report.problems, *report.notes))


def summary_lines(report: VerifyReport) -> Iterator[WrappedLine]:
    if len(report.snapshots) > 1:
        counts = Counter(_STATUS[one.status][1].lower() for one in report.snapshots)
        yield EMPTY
        yield line("", ", ".join(f"{number} {word}" for word, number in counts.items()) + ".")
    if report.status == "damaged":
        yield line("", "Do not restore a damaged file. For a new one: etcdscope backup save DIR")
    if any(one.status == "suspect" for one in report.snapshots):
        yield line("", "Restore a suspect file only if no sound one has the data that you need.")


def saved_lines(report: SaveReport, connected: Callable[[str], str]) -> Iterator[WrappedLine]:
    """``connected`` adds the user's connection flags to the command in a sentence."""
    if report.suspect:
        yield line("✗ ", ("Saved as suspect", "bold red"), f": {report.path}")
    elif report.unconfirmed:
        yield line("? ", ("Saved as unconfirmed", "yellow"), f": {report.path}")
    else:
        yield line("✓ ", ("Saved", "green"), f": {report.path}")
    yield line("  ", _contents(report))
    yield line("  ", f"Taken from {report.endpoint} in {duration(report.seconds)}.")
    yield from (line("  ", f"Pruned {path}") for path in report.pruned)
    yield from (line("  ", (connected(note), "yellow")) for note in report.notes)
    if report.suspect:
        yield from (line("  ", (problem, "red")) for problem in report.problems)
        advice = "The earlier good backups were kept. Look for the cause: etcdscope check"
        yield line("", connected(advice))
        results = {one.result for one in report.members}
        undecided = "differs" in results and "confirmed" not in results
        if not report.corrupt_alarm and not undecided:
            yield line("", "If the cluster's data is right, save once with --accept-new-state.")


def _contents(report: SnapshotReport | SaveReport, *, checksum: bool = True) -> str:
    keys = "1 key" if report.keys == 1 else f"{count(report.keys or 0)} keys"
    checked = "Checksum and pages" if checksum else "All pages"
    return f"Revision {report.revision}, {keys}, {size(report.bytes or 0)}. {checked} are intact."
