"""The keys of ``undelete`` as text and JSON. Its plan and result are those of any operation."""

from base64 import b64encode
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import asdict
from rich.text import Text

from etcdscope.agent.sources.registry.places import key_text
from etcdscope.model.incident import Step
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.text.formatting import clock, count, day
from etcdscope.tools.operations.objects import OperationObject, operation_object
from etcdscope.tools.operations.text import Lines, paragraph, step_lines
from etcdscope.tools.undelete.results import (
    DeletionCandidate,
    KeyOutcome,
    KeyState,
    UndeleteResult,
)

LISTED_KEYS: Final = 20
_HEADINGS: Final = {
    KeyState.MISSING: "To create",
    KeyState.CREATED: "Created with a change",
    KeyState.EXISTS: "Exists, but differs",
    KeyState.BEING_DELETED: "Being deleted",
    KeyState.SKIPPED: "Skipped",
    KeyState.REJECTED: "Rejected",
}


def key_lines(
    keys: Iterable[KeyOutcome], width: int | None, *, complete: bool, exported: bool = False
) -> Lines:
    """List keys by state and reason; unless ``complete``, only the first of each group."""
    groups = defaultdict[tuple[KeyState, str], list[bytes]](list)
    for one in keys:
        groups[one.state, one.reason].append(one.key)
    headings = _HEADINGS | ({KeyState.MISSING: "Missing"} if exported else {})
    for state, reason in sorted(groups, key=lambda group: list(KeyState).index(group[0])):
        yield from _list(headings[state], reason, groups[state, reason], width, complete=complete)


def other_key_lines(result: UndeleteResult, width: int | None, *, complete: bool) -> Lines:
    """List the keys that the run does not act on."""
    if result.identical and complete:
        yield from _list("Identical", "", result.identical, width, complete=True)
    elif result.identical:
        yield from paragraph(f"Identical ({count(len(result.identical))}).", width, "bold")
    if result.outside:
        reason = "The same deletion seems to have taken them."
        yield from _list("Outside the selection", reason, result.outside, width, complete=complete)


def _list(
    title: str, reason: str, names: Sequence[bytes], width: int | None, *, complete: bool
) -> Lines:
    yield from paragraph(f"{title} ({count(len(names))}): {reason}".rstrip(), width, "bold")
    for name in names if complete else names[:LISTED_KEYS]:
        yield from paragraph(key_text(name), None, indent="  ")
    if not complete and len(names) > LISTED_KEYS:
        more = f"and {count(len(names) - LISTED_KEYS)} more; --dry-run and --json list all"
        yield from paragraph(more, width, "dim", "  ")


def candidate_lines(result: UndeleteResult, width: int | None) -> Lines:
    if not result.candidates:
        return
    yield from paragraph("Deletions of selected keys:", width, "bold")
    for one in result.candidates:
        when = "" if one.time is None else f" at about {day(one.time)} {clock(one.time)}"
        keys = f"{count(one.keys)} {'key' if one.keys == 1 else 'keys'}"
        mark = " (the last large one)" if one.suggested else ""
        line = f"--from-revision {one.from_revision}: {keys}{when}, first {one.first_key}{mark}"
        yield from paragraph(line, None, indent="  ")
    yield Text()


def next_step_lines(steps: Sequence[Step], width: int | None) -> Lines:
    if steps:
        yield from paragraph("Left to do", width, "bold")
        yield from step_lines(steps, width)
        yield Text()


class MissingKeyObject(Struct, frozen=True, omit_defaults=True, gc=False):
    """A selected key. Only a key that is not UTF-8 has ``key_base64``. ``file``: its export."""

    key: str
    state: KeyState
    reason: str | None = None
    key_base64: str | None = None
    file: str | None = None


class UndeleteObject(OperationObject, frozen=True, kw_only=True, omit_defaults=True):
    """The result of a run. ``revision``: the one that was read. ``counts``: keys by state.

    ``outside_selection``: missing keys that the same deletion seems to have taken.
    ``deletions``: the largest bursts of deletions of selected keys.
    """

    revision: int | None = None
    counts: dict[str, int]
    keys: tuple[MissingKeyObject, ...]
    outside_selection: tuple[MissingKeyObject, ...] = ()
    deletions: tuple[DeletionCandidate, ...] = ()
    next_steps: tuple[Step, ...] = ()


def undelete_object(result: UndeleteResult) -> UndeleteObject:
    counts = Counter(one.state for one in result.keys)
    counts[KeyState.IDENTICAL] = len(result.identical)
    keys = (_key_object(one.key, one.state, one.reason, result.files) for one in result.keys)
    return UndeleteObject(
        **asdict(operation_object("undelete", result.operation)),
        revision=result.revision,
        counts={state.value: counts[state] for state in KeyState},
        keys=(*keys, *(_key_object(key, KeyState.IDENTICAL) for key in result.identical)),
        outside_selection=tuple(_key_object(key, KeyState.MISSING) for key in result.outside),
        deletions=result.candidates,
        next_steps=result.next_steps,
    )


def _key_object(
    key: bytes, state: KeyState, reason: str = "", files: Mapping[bytes, str] | None = None
) -> MissingKeyObject:
    name = key_text(key)
    exact = None if name.encode() == key else b64encode(key).decode()
    file = files.get(key) if files else None
    return MissingKeyObject(name, state, reason or None, exact, file)


def schema() -> dict[str, Any]:
    return schema_of("undelete", "What etcdscope undelete prints with --json", UndeleteObject)
