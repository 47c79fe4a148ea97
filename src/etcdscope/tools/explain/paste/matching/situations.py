"""Finds the situations of ``core/reference/situations/`` in the lines of a text.

A situation is a known problem that is recognized from one or more lines. These fields define when
it matches:

- ``lines``: at least one of these patterns must match a line.
- ``also``: each of these patterns must match some line as well.
- ``unless``: none of these patterns may match any line.
- ``skips``: lines that match one of these patterns are ignored.
- ``over``: a later line that matches one of these patterns shows a recovery.
- ``last_start``: only the lines since etcd last started are searched.
- ``last``: the matching line must end the log.
- ``check``: the name of a further condition in ``checks.py``.

Each pattern is identified by its position in the list of all patterns. The hits of a line are the
positions of the patterns that match it.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cache
from typing import Final

from msgspec import Struct, field

from etcdscope.clients.etcd.logs.quantities import number, parse_go_duration
from etcdscope.core.reference import situations
from etcdscope.core.reference.entries import SituationEntry
from etcdscope.core.reference.patterns import Patterns
from etcdscope.model.text.formatting import count, etcdctl_size
from etcdscope.model.text.formatting import duration as spoken_duration
from etcdscope.model.text.numbers import parse_uint
from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.matching.generic_wording import without_values
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine

_OPTIONAL: Final = regex(r"\[([^\[\]{]*+\{\w++\}[^\[\]]*+)\]")
_VALUE: Final = regex(r"\{(\w+)\}")
_DURATIONS: Final = ("took", "drift")
_AMOUNTS: Final = ("size", "used", "loss", "share", "times", "count")  # more is worse


class Match(Struct, frozen=True):
    """A matched situation, with its lines and the values extracted from them.

    ``resolved`` means that a later line shows the situation to be resolved.
    """

    name: str
    lines: tuple[SeenLine, ...]
    values: Mapping[str, str] = field(default_factory=dict)
    resolved: bool = False


def match_situations(paste: PastedText) -> Iterable[Match]:
    """Yield every situation that the text shows."""
    patterns = _patterns()
    all_lines = [(line, frozenset(patterns.found_in(line.full_text))) for line in paste.lines]
    all_hits = {index for _, found in all_lines for index in found}
    for name, entry in situations().items():
        scope, scope_hits = all_lines, all_hits
        if all_hits.isdisjoint(map(_pattern_positions().get, entry.lines)):
            continue
        wanted = _positions(entry.lines)
        if entry.last_start:
            scope = all_lines[len(all_lines) - len(paste.last_start) :]
            scope_hits = {index for _, hits in scope for index in hits}
        if scope_hits & (skipped := _positions(entry.skips)):
            scope = [(line, hits) for line, hits in scope if not hits & skipped]
            scope_hits = {index for _, hits in scope for index in hits}
        found = [
            (line, min(matching))
            for line, hits in scope
            if not line.while_stopping and (matching := wanted & hits)
        ]
        if not found or scope_hits & _positions(entry.unless):
            continue
        if not scope_hits >= _positions(entry.also):
            continue
        if entry.last and not _ends_log(found[-1][0], paste):
            continue
        check_values = _run_check(entry.check, paste) if entry.check else {}
        if check_values is None:
            continue
        with_values = ((line, patterns.groups(index, line.full_text)) for line, index in found)
        worst_line, worst = max(with_values, key=lambda pair: severity(pair[1]))
        values = readable_values(worst)
        lines = (worst_line, *(line for line, _ in found if line is not worst_line))
        recovery_patterns = _positions(entry.over)
        recovery = max(
            (line for line, hits in scope if recovery_patterns & hits),
            key=paste.last_number,
            default=None,
        )
        resolved = recovery is not None and paste.follows(recovery, lines)
        yield Match(name, lines, {**values, **check_values}, resolved)


def match_in(name: str, lines: Sequence[SeenLine]) -> Match:
    """Build a match from a subset of a situation's lines. Later values override earlier ones."""
    patterns = Patterns(situations()[name].lines)
    found = (
        patterns.groups(index, line.full_text)
        for line in lines
        for index in patterns.found_in(line.full_text)
    )
    return Match(name, tuple(lines), {k: v for values in found for k, v in values.items()})


def _ends_log(line: SeenLine, paste: PastedText) -> bool:
    """Return whether no log line follows this one. Lines of start scripts contain "==>"."""
    logged = (other for other in paste.lines if other.parsed.level or "==> " in other.full_text)
    return all(paste.last_number(other) <= paste.last_number(line) for other in logged)


def _run_check(check: str, paste: PastedText) -> Mapping[str, str] | None:
    from etcdscope.tools.explain.paste.matching.checks import CHECKS  # rarely needed

    return CHECKS[check](paste)


def fill_template(text: str, values: Mapping[str, str]) -> str:
    """Return a sentence with its values, without bracketed parts whose values are unknown."""

    def part(match: re.Match[str]) -> str:
        known = all(name in values for name in _VALUE.findall(match[1]))
        return match[1] if known else ""

    return _VALUE.sub(
        lambda found: values.get(found[1], found[1].upper()), _OPTIONAL.sub(part, text)
    )


def format_sentence(text: str, values: Mapping[str, str]) -> str:
    """Fill in a sentence, or use generic wording if none of its values is known."""
    required = _OPTIONAL.sub("", text)
    unknown = values.keys().isdisjoint(_VALUE.findall(text))
    return without_values(required) if unknown else fill_template(text, values)


def format_command(text: str, values: Mapping[str, str]) -> str:
    """Fill in a command, quoting each value for the shell."""
    return fill_template(text, {name: shlex.quote(value) for name, value in values.items()})


@cache
def _pattern_positions() -> Mapping[str, int]:
    """Return every pattern of the table with its position."""
    patterns = (
        pattern
        for entry in situations().values()
        for pattern in entry.lines + entry.also + entry.unless + entry.over + entry.skips
    )
    return {pattern: index for index, pattern in enumerate(dict.fromkeys(patterns))}


@cache
def _patterns() -> Patterns:
    return Patterns(tuple(_pattern_positions()))


def _positions(patterns: Collection[str]) -> frozenset[int]:
    return frozenset(_pattern_positions()[pattern] for pattern in patterns)


def longest_delay(entry: SituationEntry, lines: Iterable[SeenLine]) -> float | None:
    """Return the most seconds that the situation's patterns find as ``took`` in these lines."""
    patterns = Patterns([*entry.lines, *(variant.line for variant in entry.when)])
    delays = (
        parse_go_duration(patterns.groups(index, line.full_text).get("took"))
        for line in lines
        for index in patterns.found_in(line.full_text)
    )
    return max((seconds for seconds in delays if seconds is not None), default=None)


def severity(values: Mapping[str, str]) -> tuple[float, ...]:
    """Return a key that is greatest for the worst of several lines with the same finding."""
    left = values.get("left", "")  # until a certificate expires; kubeadm counts days
    seconds_left = (
        (number(left[:-1]) or 0.0) * 86_400 if left.endswith("d") else parse_go_duration(left)
    )
    return (
        *(abs(parse_go_duration(values.get(name)) or 0.0) for name in _DURATIONS),
        *(number(values.get(name)) or 0.0 for name in _AMOUNTS),
        -(seconds_left or 0.0),
    )


def readable_values(values: Mapping[str, str]) -> dict[str, str]:
    """Format durations and sizes. Two sizes that would round to the same are given exactly."""
    shown = {name: _format_value(name, value) for name, value in values.items() if value}
    if "size" in shown and shown["size"] == shown.get("most"):
        shown |= {
            name: f"{count(parse_uint(values[name]) or 0)} bytes" for name in ("size", "most")
        }
    return shown


def _format_value(name: str, value: str) -> str:
    """Format a duration or a size for display."""
    if name in _DURATIONS and (seconds := parse_go_duration(value)) is not None:
        return f"{seconds:.1f} s" if 1 <= seconds < 60 else spoken_duration(seconds)
    size_bytes = parse_uint(value) if name in ("size", "most") else None
    return value if size_bytes is None else etcdctl_size(size_bytes)
