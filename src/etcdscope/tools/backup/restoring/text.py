"""The text that ``backup restore``, ``backup unpack`` and ``backup confirm`` print."""

from collections.abc import Iterator, Sequence
from datetime import UTC
from typing import Final

from etcdscope.model.changes.wording import plural
from etcdscope.model.text.formatting import ago, moment
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, line, runbook_lines, step_lines
from etcdscope.tools.backup.contents import SnapshotContents
from etcdscope.tools.backup.restoring.results import RestoreCheck, RestorePlan

_MARKS: Final = {True: "✓ ", False: "✗ ", None: "? "}


def plan_lines(plan: RestorePlan) -> Iterator[WrappedLine]:
    snapshot = plan.snapshot
    yield line("", (plan.loss, "bold"))
    yield EMPTY
    yield line("", ("The backup: ", "bold"), snapshot.address, whole=True)
    when = f"{moment(snapshot.saved_at, UTC):%Y-%m-%d %H:%M:%S} UTC"
    age = ago(plan.age_seconds) if plan.age_seconds >= 0 else "in the future of this machine"
    dated = "Saved" if snapshot.is_dated else "It may be older than its file, which was written"
    contents = f"Revision {snapshot.revision}, {plural(snapshot.keys, 'key')}."
    yield line("  ", f"{dated} {age}, at {when}. {contents}")
    yield line("  ", plan.versions)
    yield from (line("  ", (note, "yellow")) for note in snapshot.notes)
    yield EMPTY
    yield line("", ("What may lose less", "bold"))
    yield from (one for step in plan.alternatives for one in step_lines("-", step))
    yield EMPTY
    yield line("", ("The restore", "bold"))
    yield from (line("  ", (note, "yellow")) for note in plan.notes)
    yield from runbook_lines(plan.steps)
    yield EMPTY
    yield line("", "Nothing was changed. Stop at the first step that fails.")


def unpacked_lines(target: str, contents: SnapshotContents) -> Iterator[WrappedLine]:
    yield line("✓ ", ("Unpacked", "green"), f": {target}")
    yield line("  ", f"Revision {contents.revision}, {plural(contents.keys, 'key')}.")


def confirmation_lines(checks: Sequence[RestoreCheck]) -> Iterator[WrappedLine]:
    yield from (line(_MARKS[one.holds], one.say) for one in checks)
    if all(one.holds for one in checks):
        yield line(
            "", ("The restore is confirmed.", "bold green"), " Other clients were not checked."
        )
    else:
        yield line("", ("The restore is not confirmed.", "bold red"))
