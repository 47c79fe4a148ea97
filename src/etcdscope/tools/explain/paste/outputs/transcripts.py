"""Splits a terminal transcript into the outputs of its etcdctl commands."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from etcdscope.core.reference.patterns import Patterns
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.cleanup.prompts import HOST_PROMPT
from etcdscope.tools.explain.paste.outputs.reader import find_unreachable, parse_output
from etcdscope.tools.explain.paste.outputs.rows import EtcdctlOutput, Row

# The first line of an output: a table header of etcdctl or talosctl, or the start of JSON.
_HEADER: Final = regex(
    r"[|│] ++(?:ENDPOINT|ID) ++[|│]|\bNODE ++(?:ID|MEMBER) "
    r'|\[\{"[Ee]ndpoint":|\{(?:"header":\{[^{}]*+\},)?"(?:members|alarms)"'
)
# The simple format has no header, so a new output starts where the row format changes.
_ROW_FORMATS: Final = Patterns(
    (
        r" is (?:un)?healthy: ",
        r", (?:un)?started, ",
        r"[0-9a-f], \d+\.\d+\.\d+\S*, ",
        r":\d+, \d+(?:, \d+)?\s*$",
        r"^\s*memberID:\d+ alarm",
        r'^"\w+" : ',
    )
)
# etcdctl writes these to standard error, before its table.
_CLIENT_ERROR: Final = regex(r"Failed to get the \w+ of endpoint|retrying of unary invoker")
_LOOPBACK: Final = regex(
    r"(?:127\.0\.0\.1|localhost)(?=:\d++(?: is (?:un)?healthy| ++[|│] ++(?:true|false) ))"
)
_PLACEHOLDER_ENDPOINT: Final = regex(
    r'(?m)(?<=\[)(?:\{"endpoint":"unixs?://[^"]++(?<=:0)"[^{}]*+\},){1,9}'
    r'|,\{"endpoint":"unixs?://[^"]++(?<=:0)"[^{}]*+\}'
    r"|^(?:[|│] ++|Failed to get the status of endpoint )?unixs?://\S++(?<=:0) .*\n"
)


def without_placeholder_endpoints(text: str) -> str:
    """Drop the failures of unixs://IP:0, which OpenShift's members advertise but never serve."""
    return _PLACEHOLDER_ENDPOINT.sub("", text) if "unix" in text else text


def split_by_host(text: str) -> dict[str, str]:
    """Group the transcript by the host in its shell prompts. Return {} unless there are several."""
    found = defaultdict[str, str](str)
    for host, transcript in _split_at_prompts(text):
        found[host] += transcript
    return found if len(found) > 1 else {}


def _split_at_prompts(text: str) -> Iterator[tuple[str, str]]:
    pieces = HOST_PROMPT.split(text) if "@" in text else []
    return zip(pieces[1::2], pieces[2::2], strict=True)


def _replace_loopback(text: str) -> str:
    """Replace 127.0.0.1 with the prompt's host in health output, which has no member IDs."""
    if sum(bool(_LOOPBACK.search(transcript)) for transcript in split_by_host(text).values()) < 2:
        return text
    named = (_LOOPBACK.sub(host, transcript) for host, transcript in _split_at_prompts(text))
    return "$ ".join((HOST_PROMPT.split(text, 1)[0], *named))


def mark_disarmed_alarms(text: str) -> str:
    """Rewrite the output of `alarm disarm` as log messages, since it looks like `alarm list`."""
    lines, cleared = text.split("\n"), False
    for index, line in enumerate(lines):
        if cleared and line.startswith("memberID:") and "NOSPACE" in line:
            lines[index] = f"alarm disarmed {line}"
        else:
            cleared = "etcdctl " in line and " alarm disarm" in line
    return "\n".join(lines)


def outputs_in(text: str) -> list[EtcdctlOutput]:
    """Return all outputs, merging those of one command that was run on several members."""
    text = _replace_loopback(text)
    if (combined := parse_output(text)) is None:
        failed = _failed_output(text.splitlines()) if "Failed to get the" in text else None
        return [failed] if failed and len(failed.unreachable) > 1 else []
    lines = text.splitlines()
    pieces = (lines[a:b] for a, b in pairwise([0, *_output_starts(lines), len(lines)]))
    found = [
        output
        for piece in pieces
        if (output := parse_output("\n".join(piece)) or _failed_output(piece))
    ]
    joined = list[EtcdctlOutput]()
    for output in found if len(found) > 1 else [combined]:
        previous = next((other for other in reversed(joined) if other.kind == output.kind), None)
        if (
            previous is None
            or _is_rerun(previous, output)
            or _are_separate_clusters(previous, output)
        ):
            joined.append(output)
        else:
            joined.remove(previous)
            unreached = {**previous.unreachable, **output.unreachable}
            joined.append(
                EtcdctlOutput(
                    output.kind,
                    previous.rows + output.rows,
                    unreached,
                    previous.truncated or output.truncated,
                )
            )
    return [run for output in joined for run in _split_runs(output)]


def latest_outputs(outputs: Sequence[EtcdctlOutput]) -> list[EtcdctlOutput]:
    """Drop each output that a later run of the command on the same endpoints supersedes."""
    current = list[EtcdctlOutput]()
    for output in outputs:
        queried = _endpoints(output)
        old = [
            other for other in current if other.kind == output.kind and _endpoints(other) <= queried
        ]
        if output.kind == "members":  # lists of two hosts may differ, and both count
            old = [other for other in old if other.column("id") <= output.column("id")]
        if old and not output.is_partial and (len(queried) > 1 or output.kind == "members"):
            # A status shows alarms too.
            old += [other for other in current if (other.kind, output.kind) == ("alarms", "status")]
            current = [other for other in current if other not in old]
        current.append(output)
    return current


def _failed_output(lines: Sequence[str]) -> EtcdctlOutput | None:
    unreachable = find_unreachable(lines)
    return EtcdctlOutput("status", (), unreachable) if unreachable else None


def _endpoints(output: EtcdctlOutput) -> set[str]:
    return {*output.unreachable, *output.column("endpoint")}


def _is_rerun(first: EtcdctlOutput, second: EtcdctlOutput) -> bool:
    same = first.column("id") & second.column("id")
    return any(same) or len(_endpoints(first) & _endpoints(second)) > 1


def _are_separate_clusters(first: EtcdctlOutput, second: EtcdctlOutput) -> bool:
    """Return whether two member lists are from separate clusters, with no join pending."""
    awaited = {row["peer_addrs"] for row in first.rows + second.rows if not row["name"]}
    common = first.column("peer_addrs") & second.column("peer_addrs")
    return first.kind == "members" and awaited.isdisjoint(common)


def _output_starts(lines: Sequence[str]) -> Iterator[int]:
    """Yield the first line of each output after the first, including the errors above it."""
    previous: Sequence[int] | None = None
    error_line = 0
    for index, line in enumerate(lines):
        header = _HEADER.search(line)
        row_format = () if header else _ROW_FORMATS.found_in(line)
        if _CLIENT_ERROR.search(line):
            error_line = error_line or index
        elif header or row_format:
            if previous is not None and (header or row_format != previous):
                yield error_line or index
            previous, error_line = row_format, 0
        elif "etcdctl " in line:  # the next command
            previous, error_line = previous and (), 0
    if error_line and previous is not None and "etcdctl " in lines[error_line - 1]:
        yield error_line  # no endpoint responded to the last command


def _split_runs(output: EtcdctlOutput) -> Iterator[EtcdctlOutput]:
    """Split an output into runs wherever a member repeats.

    A repeated endpoint alone is not enough, because several members may be queried as 127.0.0.1.
    """
    runs, seen = [list[Row]()], set[tuple[str, str]]()
    for row in _without_service(output.rows):
        identity = row["endpoint"], row["id"]
        if identity in seen and (row["id"] or len(seen) > 1):
            runs.append([])
            seen.clear()
        runs[-1].append(row)
        seen.add(identity)
    shorter = runs[1:] and len(runs[-1]) < len(runs[-2]) and not output.unreachable
    if shorter and all(row in runs[-2] for row in runs[-1]):
        runs.pop()  # a duplicate: a Service routed to a member that is already listed
    for rows in runs:
        responded = {row["endpoint"] for row in rows}
        unreached = {
            endpoint: error
            for endpoint, error in output.unreachable.items()
            if endpoint not in responded
        }
        unreached = unreached if runs[1:] else {**output.unreachable}
        yield EtcdctlOutput(
            output.kind, tuple(rows), unreached, output.truncated and rows is runs[-1]
        )


def _without_service(rows: Sequence[Row]) -> Sequence[Row]:
    """Drop the rows of a Service address that all members advertise, as in a Helm chart."""
    for shared, times in Counter(row["endpoint"] for row in rows).most_common(1):
        member_rows = [row for row in rows if row["endpoint"] != shared]
        ids = {row["id"] for row in member_rows}
        if 1 < len(ids) == len(member_rows) <= times and ids == {row["id"] for row in rows}:
            return member_rows
    return rows
