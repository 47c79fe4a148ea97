"""Finds all outputs of etcdctl in what a terminal shows: several commands, or one several times."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from etcdscope.model.regex import regex
from etcdscope.paste.outputs.reader import printed, unreached_in
from etcdscope.paste.outputs.rows import Printed, Row
from etcdscope.reference.patterns import Patterns

# Each such line begins an output: the head of a table, of talosctl's columns, or JSON.
_HEAD: Final = regex(
    r"[|│] ++(?:ENDPOINT|ID) ++[|│]|\bNODE ++(?:ID|MEMBER) "
    r'|\[\{"[Ee]ndpoint":|\{(?:"header":\{[^{}]*+\},)?"(?:members|alarms)"'
)
# Simple output has no head: another one begins where the form of the lines changes.
_FORMS: Final = Patterns(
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
_COMPLAINT: Final = regex(r"Failed to get the \w+ of endpoint|retrying of unary invoker")
_PROMPT: Final = regex(r"(?m)^\[?[\w.\-]{1,40}+@([\w.\-]{1,80}+)[: ][^\s#$]{0,200}+ ?[#$] ")
_LOOPBACK: Final = regex(
    r"(?:127\.0\.0\.1|localhost)(?=:\d++(?: is (?:un)?healthy| ++[|│] ++(?:true|false) ))"
)


def by_host(text: str) -> dict[str, str]:
    """Return what stands behind the prompts of each host; nothing unless there are several."""
    found = defaultdict[str, str](str)
    for host, shown in _behind_prompts(text):
        found[host] += shown
    return found if len(found) > 1 else {}


def _behind_prompts(text: str) -> Iterator[tuple[str, str]]:
    pieces = _PROMPT.split(text) if "@" in text else []
    return zip(pieces[1::2], pieces[2::2], strict=True)


def _with_hosts(text: str) -> str:
    """Name the hosts that have each checked the health of 127.0.0.1: no ID tells them apart."""
    if sum(bool(_LOOPBACK.search(one)) for one in by_host(text).values()) < 2:
        return text
    named = (_LOOPBACK.sub(host, shown) for host, shown in _behind_prompts(text))
    return "$ ".join((_PROMPT.split(text, 1)[0], *named))


def with_cleared_alarms(text: str) -> str:
    """Mark the lines of `alarm disarm` in the log's words: it prints the same as `alarm list`."""
    lines, cleared = text.split("\n"), False
    for at, line in enumerate(lines):
        if cleared and line.startswith("memberID:") and "NOSPACE" in line:
            lines[at] = f"alarm disarmed {line}"
        else:
            cleared = "etcdctl " in line and " alarm disarm" in line
    return "\n".join(lines)


def outputs_in(text: str) -> list[Printed]:
    """Return the outputs. Those of one command on several members count as one."""
    text = _with_hosts(text)
    if (whole := printed(text)) is None:
        failed = _unanswered(text.splitlines()) if "Failed to get the" in text else None
        return [failed] if failed and len(failed.unreached) > 1 else []
    lines = text.splitlines()
    pieces = (lines[a:b] for a, b in pairwise([0, *_cuts(lines), len(lines)]))
    found = [one for piece in pieces if (one := printed("\n".join(piece)) or _unanswered(piece))]
    joined = list[Printed]()
    for one in found if len(found) > 1 else [whole]:
        before = next((other for other in reversed(joined) if other.kind == one.kind), None)
        if before is None or _asks_again(before, one) or _lists_others(before, one):
            joined.append(one)
        else:
            joined.remove(before)
            unreached = {**before.unreached, **one.unreached}
            joined.append(
                Printed(one.kind, before.rows + one.rows, unreached, before.cut or one.cut)
            )
    return [run for one in joined for run in _runs(one)]


def newest(outputs: Sequence[Printed]) -> list[Printed]:
    """Return those that no later one replaces, by asking the same endpoints the same."""
    current = list[Printed]()
    for one in outputs:
        asked = _endpoints(one)
        old = [o for o in current if o.kind == one.kind and _endpoints(o) <= asked]
        if one.kind == "members":  # lists of two hosts may differ, and both count
            old = [other for other in old if other.column("id") <= one.column("id")]
        if old and not one.is_partial and (len(asked) > 1 or one.kind == "members"):
            # A status shows alarms too.
            old += [o for o in current if (o.kind, one.kind) == ("alarms", "status")]
            current = [other for other in current if other not in old]
        current.append(one)
    return current


def _unanswered(lines: Sequence[str]) -> Printed | None:
    missed = unreached_in(lines)
    return Printed("status", (), missed) if missed else None


def _endpoints(output: Printed) -> set[str]:
    return {*output.unreached, *output.column("endpoint")}


def _asks_again(first: Printed, second: Printed) -> bool:
    same = first.column("id") & second.column("id")
    return any(same) or len(_endpoints(first) & _endpoints(second)) > 1


def _lists_others(first: Printed, second: Printed) -> bool:
    """Return whether they list two clusters, of which neither waits for a member of the other."""
    awaited = {row["peer_addrs"] for row in first.rows + second.rows if not row["name"]}
    common = first.column("peer_addrs") & second.column("peer_addrs")
    return first.kind == "members" and awaited.isdisjoint(common)


def _cuts(lines: Sequence[str]) -> Iterator[int]:
    """Yield where each output but the first begins, with the complaints above it."""
    before: Sequence[int] | None = None
    complaint = 0
    for at, line in enumerate(lines):
        head = _HEAD.search(line)
        form = () if head else _FORMS.found_in(line)
        if _COMPLAINT.search(line):
            complaint = complaint or at
        elif head or form:
            if before is not None and (head or form != before):
                yield complaint or at
            before, complaint = form, 0
        elif "etcdctl " in line:  # the next command
            before, complaint = before and (), 0
    if complaint and before is not None and "etcdctl " in lines[complaint - 1]:
        yield complaint  # no endpoint has answered the last command


def _runs(output: Printed) -> Iterator[Printed]:
    """Split where a member comes again. Equal endpoints alone may be 127.0.0.1 of several."""
    runs, seen = [list[Row]()], set[tuple[str, str]]()
    for row in _without_service(output.rows):
        who = row["endpoint"], row["id"]
        if who in seen and (row["id"] or len(seen) > 1):
            runs.append([])
            seen.clear()
        runs[-1].append(row)
        seen.add(who)
    shorter = runs[1:] and len(runs[-1]) < len(runs[-2]) and not output.unreached
    if shorter and all(row in runs[-2] for row in runs[-1]):
        runs.pop()  # it says nothing new: a service has led to a member again
    for rows in runs:
        answered = {row["endpoint"] for row in rows}
        unreached = {one: why for one, why in output.unreached.items() if one not in answered}
        unreached = unreached if runs[1:] else {**output.unreached}
        yield Printed(output.kind, tuple(rows), unreached, output.cut and rows is runs[-1])


def _without_service(rows: Sequence[Row]) -> Sequence[Row]:
    """Leave out an address that every member advertises beside its own, as in a chart."""
    for shared, times in Counter(row["endpoint"] for row in rows).most_common(1):
        own = [row for row in rows if row["endpoint"] != shared]
        ids = {row["id"] for row in own}
        if 1 < len(ids) == len(own) <= times and ids == {row["id"] for row in rows}:
            return own
    return rows
