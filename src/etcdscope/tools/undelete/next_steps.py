"""What is left to do after a run, with the commands."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from etcdscope.agent.sources.registry.places import is_kubernetes_key
from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.incident import Step
from etcdscope.tools.undelete.old_keys import outermost
from etcdscope.tools.undelete.results import KeyState, UndeleteRequest
from etcdscope.tools.undelete.target import Ledger

_MAX_PREFIXES: Final = 10


def next_steps(
    request: UndeleteRequest, ledger: Ledger, revision: int, outside_revision: int | None
) -> Iterator[Step]:
    states = {one.state for one in ledger.outcomes.values()}
    again = _command(request, revision, _selection_words(request.selection))
    if not request.export:
        yield from ledger.repairs
        if KeyState.EXISTS in states:
            say = "Compare the keys that differ with their old values, and apply those by hand."
            yield Step(say, f"{again} --export old-values")
        if KeyState.BEING_DELETED in states:
            say = (
                "Wait until the objects that are being deleted are gone; kubectl describe shows"
                " the finalizers that hold them. Then run undelete again."
            )
            yield Step(say, again)
        elif KeyState.REJECTED in states:
            yield Step("Resolve why keys were rejected, and run undelete again.", again)
    if ledger.outside:
        words = _prefix_words(_covering(ledger.outside))
        if any(map(is_kubernetes_key, ledger.outside)) and "--kubernetes" not in request.flags:
            words.append("--kubernetes")
        say = "If the keys outside the selection are needed too, bring them back."
        yield Step(say, _command(request, min(outside_revision or revision, revision), words))


def from_earlier_revision(request: UndeleteRequest, revision: int) -> Step:
    command = _command(request, revision, _selection_words(request.selection))
    say = "Unless that deletion was intended, start from the revision before it."
    return Step(say, command + _export_words(request))


def from_snapshot_of_fix(request: UndeleteRequest, path: Path) -> Step:
    words = [*_selection_words(request.selection), "--from-snapshot", str(path)]
    moment = request.revision or datetime.fromtimestamp(request.since or 0, UTC)
    say = "Use the snapshot that fix saved before its last compaction."
    return Step(say, _command(request, moment, words) + _export_words(request))


def _export_words(request: UndeleteRequest) -> str:
    return f" --export {_quoted(request.export)}" if request.export else ""


def command_line(words: Iterable[str | bytes]) -> str:
    return " ".join(map(_quoted, words))


def _command(
    request: UndeleteRequest, moment: int | datetime, selection: Sequence[str | bytes]
) -> str:
    exact = () if request.latest_values else ("--no-latest-values",)
    if isinstance(moment, datetime):
        source = ("--since", f"{moment:%Y-%m-%dT%H:%M:%SZ}", *exact)
    else:
        source = ("--from-revision", str(moment), *exact)
    return command_line(("etcdscope", "undelete", *selection, *source, *request.flags))


def _selection_words(selection: KeySelection) -> list[str | bytes]:
    words = _prefix_words(selection.prefixes)
    for flag, values in (
        ("--namespace", selection.namespaces),
        ("--resource", selection.resources),
        ("--name", selection.names),
    ):
        words += (flag, ",".join(sorted(values))) if values else ()
    return words


def _prefix_words(prefixes: Iterable[bytes]) -> list[str | bytes]:
    words: list[str | bytes] = []
    for prefix in prefixes:
        usable = prefix.partition(b"\0")[0]  # no argument can contain that byte
        words += [b"--prefix=" + usable] if usable.startswith(b"-") else ["--prefix", usable]
    return words


def _covering(keys: Iterable[bytes]) -> tuple[bytes, ...]:
    """Return the keys, or if they are many, directories that contain them."""
    prefixes = outermost(set(keys))
    while len(prefixes) > _MAX_PREFIXES:
        depth = max(one.count(b"/", 0, -1) for one in prefixes)
        prefixes = outermost(
            {
                one[: one.rfind(b"/", 0, -1) + 1] if one.count(b"/", 0, -1) == depth else one
                for one in prefixes
            }
        )
    return prefixes


def _quoted(word: str | bytes) -> str:
    data = word if isinstance(word, bytes) else word.encode(errors="surrogateescape")
    if (text := data.decode(errors="surrogateescape")).isprintable():
        return shlex.quote(text)
    return "$'" + "".join(f"\\x{byte:02x}" for byte in data) + "'"
