"""A plan, its progress and its result as text."""

import shlex
from collections.abc import Iterable
from typing import Final

from rich.text import Text

from etcdscope.core.runbooks.advice import without_fix
from etcdscope.core.runbooks.space import DELETE_OR_RAISE
from etcdscope.model.cluster import quorum
from etcdscope.model.incident import Step
from etcdscope.model.plan import (
    Action,
    ClusterState,
    Compact,
    CreateMissing,
    Defragment,
    Disarm,
    Manual,
    MemberFacts,
    MoveLeader,
    Plan,
    Promote,
    RemoveMember,
    SaveSnapshot,
    member_of,
)
from etcdscope.model.records import replace
from etcdscope.model.runbook import labelled_steps
from etcdscope.model.text.formatting import count, size
from etcdscope.model.text.printable import replace_unprintable
from etcdscope.model.values.keyspace import KeyspaceCount
from etcdscope.output.terminal.columns import columns
from etcdscope.output.terminal.lines import WrappedLine, command_line, fold, line
from etcdscope.tools.operations.history_copy import SECRETS
from etcdscope.tools.operations.results import HistoryCopy, OperationResult, OperationStatus

Lines = Iterable[Text]
LARGEST: Final = 5
_TITLES: Final[dict[type, str]] = {
    Compact: "Compact the history",
    Defragment: "Defragment {}",
    Disarm: "Disarm the NOSPACE alarm",
    MoveLeader: "Move leadership to {}",
    Promote: "Promote {} to a voter",
    RemoveMember: "Remove {} from the cluster",
    SaveSnapshot: "Save a snapshot",
}
_UNCHANGED: Final = "Nothing was changed."
_ENDINGS: Final = {
    OperationStatus.DONE: ("Done.", ""),
    OperationStatus.NOTHING_TO_DO: ("Nothing to do.", ""),
    OperationStatus.PLANNED: ("Dry run.", _UNCHANGED),
    OperationStatus.REFUSED: ("Refused:", _UNCHANGED),
    OperationStatus.FAILED: ("Failed:", "Once that is resolved, run the command again."),
    OperationStatus.UNKNOWN: ("Could not evaluate:", _UNCHANGED),
}


def title(action: Action) -> str:
    if isinstance(action, CreateMissing):
        return f"Create {action.what}"
    return _TITLES[type(action)].format((member_of(action) or MemberFacts()).label)


def describe(action: Action) -> str:
    if isinstance(action, Manual):
        return action.say
    if isinstance(action, SaveSnapshot):
        return f"{title(action)} to {action.path}. {action.why}"
    if isinstance(action, Compact):
        return (
            f"{title(action)}. This destroys all revisions before {action.revision}; the current"
            " value of every key stays. Clients that watch from an older revision must list again."
        )
    return f"{title(action)}. {action.why}".strip()


def quorum_effect(cluster: ClusterState, plan: Plan) -> str:
    voting = cluster.voting
    now = (
        f"Voters: {len(voting.working)} of {voting.voters} healthy, quorum {quorum(voting.voters)}."
    )
    match plan.actions:
        case [Promote(member=learner)]:
            working = voting.working | {learner.id}
            when, later = "Afterwards", replace(voting, voters=voting.voters + 1, working=working)
        case [RemoveMember(member=MemberFacts(is_learner=False) as voter)]:
            when, later = "Afterwards", replace(voting.without(voter.id), voters=voting.voters - 1)
        case actions if any(isinstance(action, Defragment) for action in actions):
            each = (voting.without(member) for member in voting.working)
            when = "During each defragmentation"
            later = min(each, key=lambda one: one.margin, default=voting)
        case _:
            return f"{now} The plan does not change that."
    margin = later.margin
    outcome = f"tolerates {margin or 'no'} further failure{'s' if margin > 1 else ''}"
    healthy = f"{len(later.working)} of {later.voters}"
    return f"{now} {when}: {healthy}, and the cluster {outcome if margin >= 0 else 'is blocked'}."


def plan_lines(planned: OperationResult, width: int | None, *, commands: bool) -> Lines:
    """``commands``: show how to do it by hand."""
    cluster, plan = planned.cluster, planned.plan
    for warning in plan.warnings:
        yield from fold([WrappedLine(Text("Warning: ", "bold"), Text(warning))], width)
    leader = f" (leader {replace_unprintable(cluster.leader.label)})" if cluster.leader else ""
    yield Text(f"Plan for cluster {cluster.id}{leader}" if cluster.id else "Plan", "bold")
    described = (Step(describe(action)) for action in plan.actions)
    yield from step_lines(planned.runbook if commands else described, width)
    for note in plan.notes:
        yield from paragraph(note, width)
    if cluster.members:
        yield from paragraph(quorum_effect(cluster, plan), width)
    yield Text()


def result_lines(result: OperationResult, width: int | None) -> Lines:
    for skipped in result.skipped:
        yield from paragraph(f"Skipped: {title(skipped.action)}. {skipped.reason}", width)
    for incident in result.unresolved:
        head = f"Needs manual work ({incident.cause}): {incident.summary}"
        yield from paragraph(head, width, "bold")
        yield from step_lines(without_fix(incident.runbook), width)
        yield Text()
    if result.keyspace:
        yield from _largest(result.keyspace, result.registry_command, width)
    if not result.plan.actions:
        for note in result.plan.notes:
            yield from paragraph(note, width)
    if result.snapshot and result.snapshot.revision and result.completed:
        yield from snapshot_lines(result.snapshot, width)
    head, tail = _ENDINGS[result.status]
    if result.status is OperationStatus.DONE and result.unresolved:
        head = "Partly done."
    rest = "".join(f" {text}" for text in (result.summary, tail) if text)
    yield from fold([line("", (head, "bold"), rest)], width)


def snapshot_lines(copy: HistoryCopy, width: int | None) -> Lines:
    """Say where the history is now. The path is never wrapped, so that it can be copied."""
    say = (
        f"The history up to revision {copy.revision} is in this snapshot of {size(copy.bytes)}."
        f" {SECRETS} Delete it when you no longer need it. etcdscope undelete --from-snapshot"
        " reads it, and with --from-revision brings back the keys of an earlier revision."
    )
    yield from paragraph(say, width)
    yield from fold([command_line("  ", shlex.quote(copy.path))], width)


def paragraph(text: str, width: int | None, style: str = "", indent: str = "") -> Lines:
    return fold([line(indent, (text, style))], width)


def step_lines(steps: Iterable[Step], width: int | None) -> Lines:
    for label, step in labelled_steps(steps):
        yield from paragraph(step.say, width, indent=f"{label:>4} ")
        if step.run:
            yield from fold([command_line("     ", step.run)], width)


def _largest(keyspace: KeyspaceCount, command: str, width: int | None) -> Lines:
    cells = keyspace.by_resource()[:LARGEST]
    prefixes = [(size(cell.bytes), f"{cell.prefix} (keys: {count(cell.keys)})") for cell in cells]
    keys = [(size(key.value_bytes), key.key) for key in keyspace.largest[:LARGEST]]
    for title, rows in (("Largest prefixes", prefixes), ("Largest keys", keys)):
        yield Text(title, "bold")
        yield from fold(columns(rows, right=[0], min_widths=[10], wrap_from=1), width)
    yield from paragraph(f"{DELETE_OR_RAISE} This command shows more:", width)
    yield from fold([command_line("  ", command)], width)
    yield Text()
