"""Finds the situations of ``reference/situations/`` in the lines of a text."""

import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cache
from typing import Final

from msgspec import Struct, field

from etcdscope.etcd.logs.quantities import duration, number
from etcdscope.model.formatting import count, size
from etcdscope.model.formatting import duration as spoken_duration
from etcdscope.model.numbers import whole
from etcdscope.model.regex import regex
from etcdscope.paste.matching.generic_wording import without_values
from etcdscope.paste.reading.evidence import PastedText, SeenLine
from etcdscope.reference import situations
from etcdscope.reference.patterns import Patterns

_OPTIONAL: Final = regex(r"\[([^\[\]{]*+\{\w++\}[^\[\]]*+)\]")
_VALUE: Final = regex(r"\{(\w+)\}")
_DURATIONS: Final = ("took", "drift")
_AMOUNTS: Final = ("size", "used", "loss", "share", "times", "count")  # more is worse


class Match(Struct, frozen=True):
    """A situation that the text shows: the lines that show it, and the values in them.

    ``over``: a later line shows that it has passed.
    """

    name: str
    lines: tuple[SeenLine, ...]
    values: Mapping[str, str] = field(default_factory=dict)
    over: bool = False


def matches(evidence: PastedText) -> Iterable[Match]:
    """Yield every situation that the text shows."""
    patterns = _patterns()
    every = [(line, frozenset(patterns.found_in(line.whole))) for line in evidence.lines]
    in_any = {at for _, found in every for at in found}
    for name, entry in situations().items():
        shown, anywhere = every, in_any
        if in_any.isdisjoint(map(_known().get, entry.lines)):
            continue
        wanted = _positions(entry.lines)
        if entry.last_start:
            shown = every[len(every) - len(evidence.last_start) :]
            anywhere = {at for _, fits in shown for at in fits}
        if anywhere & (skipped := _positions(entry.skips)):
            shown = [(line, fits) for line, fits in shown if not fits & skipped]
            anywhere = {at for _, fits in shown for at in fits}
        found = [
            (line, min(fitting))
            for line, fits in shown
            if not line.while_stopping and (fitting := wanted & fits)
        ]
        if not found or anywhere & _positions(entry.unless):
            continue
        if not anywhere >= _positions(entry.also):
            continue
        if entry.last and not _ends_log(found[-1][0], evidence):
            continue
        added = _checked(entry.check, evidence) if entry.check else {}
        if added is None:
            continue
        valued = ((line, patterns.groups(at, line.whole)) for line, at in found)
        slowest, worst = max(valued, key=lambda one: severity(one[1]))
        values = readable_values(worst)
        lines = (slowest, *(line for line, _ in found if line is not slowest))
        ends = _positions(entry.over)
        end = max((line for line, fits in shown if ends & fits), key=evidence.last, default=None)
        over = end is not None and evidence.follows(end, lines)
        yield Match(name, lines, {**values, **added}, over)


def match_in(name: str, lines: Sequence[SeenLine]) -> Match:
    """Return a situation as only some of its lines show it, with the values of the last."""
    patterns = Patterns(situations()[name].lines)
    found = (patterns.groups(at, one.whole) for one in lines for at in patterns.found_in(one.whole))
    return Match(name, tuple(lines), {k: v for values in found for k, v in values.items()})


def _ends_log(line: SeenLine, evidence: PastedText) -> bool:
    """Return whether only a person's words follow it. Start scripts write "==>"."""
    logged = (one for one in evidence.lines if one.parsed.level or "==> " in one.whole)
    return all(evidence.last(one) <= evidence.last(line) for one in logged)


def _checked(check: str, evidence: PastedText) -> Mapping[str, str] | None:
    from etcdscope.paste.matching.checks import CHECKS  # noqa: PLC0415  # most texts need none

    return CHECKS[check](evidence)


def filled(text: str, values: Mapping[str, str]) -> str:
    """Return a sentence with its values, without bracketed parts whose values are unknown."""

    def part(match: re.Match[str]) -> str:
        known = all(name in values for name in _VALUE.findall(match[1]))
        return match[1] if known else ""

    return _VALUE.sub(
        lambda found: values.get(found[1], found[1].upper()), _OPTIONAL.sub(part, text)
    )


def sentence(text: str, values: Mapping[str, str]) -> str:
    """Return prose with its values. If it has none of them, general words take their place."""
    required = _OPTIONAL.sub("", text)
    unknown = values.keys().isdisjoint(_VALUE.findall(text))
    return without_values(required) if unknown else filled(text, values)


def command(text: str, values: Mapping[str, str]) -> str:
    """Return a command with its values, each as one word for the shell."""
    return filled(text, {name: shlex.quote(value) for name, value in values.items()})


@cache
def _known() -> Mapping[str, int]:
    """Return every pattern of the table with its position."""
    every = (
        p for e in situations().values() for p in e.lines + e.also + e.unless + e.over + e.skips
    )
    return {pattern: at for at, pattern in enumerate(dict.fromkeys(every))}


@cache
def _patterns() -> Patterns:
    return Patterns(tuple(_known()))


def _positions(patterns: Collection[str]) -> frozenset[int]:
    return frozenset(_known()[pattern] for pattern in patterns)


def severity(values: Mapping[str, str]) -> tuple[float, ...]:
    """Return a key that is greatest for the worst of several lines with the same finding."""
    left = values.get("left", "")  # until a certificate expires; kubeadm counts days
    seconds_left = (number(left[:-1]) or 0.0) * 86_400 if left.endswith("d") else duration(left)
    return (
        *(abs(duration(values.get(name)) or 0.0) for name in _DURATIONS),
        *(number(values.get(name)) or 0.0 for name in _AMOUNTS),
        -(seconds_left or 0.0),
    )


def readable_values(values: Mapping[str, str]) -> dict[str, str]:
    """Format durations and sizes. Two sizes that would round to the same are given exactly."""
    shown = {name: _readable(name, value) for name, value in values.items() if value}
    if "size" in shown and shown["size"] == shown.get("most"):
        shown |= {name: f"{count(whole(values[name]) or 0)} bytes" for name in ("size", "most")}
    return shown


def _readable(name: str, value: str) -> str:
    """Return a time or a size as people read it."""
    if name in _DURATIONS and (seconds := duration(value)) is not None:
        return f"{seconds:.1f} s" if 1 <= seconds < 60 else spoken_duration(seconds)
    octets = whole(value) if name in ("size", "most") else None
    return value if octets is None else size(octets)
