"""Reads and writes scenarios. `tests/scenarios/README.md` describes the format."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from etcdscope.model.reading import Histogram, Value
from etcdscope.model.usage import UNIT, Consumer, ResourceUse, UsageOwner

SEPARATOR = "----"
SCENARIOS = Path(__file__).parents[1] / "scenarios"
_UNITS = {
    "ms": 0.001,
    "s": 1.0,
    "m": 60.0,
    "h": 3600.0,
    "d": 86_400.0,
    "KiB": 2.0**10,
    "MiB": 2.0**20,
    "GiB": 2.0**30,
    "%": 0.01,
    "/s": 1.0,
    "": 1.0,
}
_AMOUNT = re.compile(r"(-?\d+(?:\.\d+)?)(ms|s|m|h|d|KiB|MiB|GiB|%|/s|)")


class ScenarioError(Exception):
    """A scenario cannot be read, or describes something impossible."""


@dataclass(frozen=True)
class ScenarioEvent:
    """One thing that happens. ``who`` is empty for the whole cluster."""

    at: float
    who: str
    verb: str
    words: tuple[str, ...] = ()
    settings: Mapping[str, str] = field(default_factory=dict)

    def amount(self, name: str, default: str) -> float:
        return amount(self.settings.get(name, default))

    def __str__(self) -> str:
        words = (self.who, self.verb, *self.words, *_assignments(self.settings))
        return f"{self.at:7g}s  {' '.join(filter(None, words))}"


@dataclass(frozen=True)
class Scenario:
    """A cluster, its agent, and what happens to them. Times are seconds from the start.

    ``expected``: the lines below the separator.
    """

    title: str
    members: tuple[str, ...]
    settings: Mapping[str, str]
    flags: frozenset[str]
    events: tuple[ScenarioEvent, ...]
    end: float
    expected: tuple[str, ...] = ()

    def amount(self, name: str, default: str = "0") -> float:
        return amount(self.settings.get(name, default))

    def __str__(self) -> str:
        cluster = " ".join(("cluster", *self.members, *_assignments(self.settings)))
        events = (*self.events, ScenarioEvent(self.end, "", "end"))
        lines = (f"# {self.title}", cluster, *sorted(self.flags), *map(str, events), SEPARATOR)
        return "".join(f"{line}\n" for line in (*lines, *self.expected))


def amount(text: str) -> float:
    """Return a number with a unit as seconds, bytes or a fraction."""
    match = _AMOUNT.fullmatch(text)
    if not match:
        raise ScenarioError(f"{text!r} is not an amount such as 300ms, 2GiB, 80% or 17")
    return float(match[1]) * _UNITS[match[2]]


def value(text: str) -> Value:
    """Read a number, a word or a histogram: ``3*2500`` is three observations of 2500."""
    if text.startswith("taken-by:"):
        return _taken(*text.split(":")[1:])
    count, times, each = text.partition("*")
    if times:
        return Histogram((float("inf"),), (amount(count),), amount(count) * amount(each))
    try:
        return amount(text)
    except ScenarioError:
        return text


def _taken(unit: str, capacity: str, stalls: str) -> ResourceUse:
    """Return a resource that is used up, nearly all of it by this unit."""
    whole = amount(capacity)
    consumer = Consumer(UsageOwner(UNIT, unit), 0.9 * whole, ties=())
    return ResourceUse(whole, whole, consumers=(consumer,), stalls=amount(stalls))


def read(path: Path) -> Scenario:
    try:
        return parse(path.read_text())
    except ScenarioError as error:
        raise ScenarioError(f"{path.name}: {error}") from None


def named(name: str) -> Scenario:
    return read(SCENARIOS / f"{name}.txt")


def parse(text: str) -> Scenario:
    script, _, expected = text.partition(f"{SEPARATOR}\n")
    lines = [line for line in script.splitlines() if line.strip()]
    title = " ".join(line.lstrip("# ") for line in lines if line.startswith("#"))
    rest = [line.split("  #")[0].strip() for line in lines if not line.startswith("#")]
    if not rest or not rest[0].startswith("cluster "):
        raise ScenarioError("the first line must name the members: cluster m1 m2 m3 leader=m1")
    members, settings = _split(rest[0].split()[1:])
    flags = frozenset(line for line in rest[1:] if not line[0].isdigit())
    events = [event for line in rest[1:] if line[0].isdigit() for event in parse_events(line)]
    ends = [event.at for event in events if event.verb == "end"]
    if not ends or events != sorted(events, key=lambda event: event.at):
        raise ScenarioError("times must increase, and the last line must be like: 30s end")
    happening = tuple(event for event in events if event.verb != "end")
    return Scenario(
        title, members, settings, flags, happening, ends[0], tuple(expected.splitlines())
    )


def parse_events(line: str) -> list[ScenarioEvent]:
    """Read a time and the events that follow it, which two spaces separate."""
    time, _, rest = line.strip().partition(" ")
    parts = re.split(r"\s{2,}|;", rest.strip())
    return [_event(amount(time), part.split()) for part in parts if part.strip()]


def _event(at: float, tokens: Sequence[str]) -> ScenarioEvent:
    words, settings = _split(tokens)
    if len(words) == 1 and not settings:
        return ScenarioEvent(at, "", words[0])
    who, verb = (*words, "", "")[:2]
    return ScenarioEvent(at, who, verb, words[2:], settings)


def _split(tokens: Sequence[str]) -> tuple[tuple[str, ...], Mapping[str, str]]:
    settings = dict(token.split("=", 1) for token in tokens if "=" in token)
    return tuple(token for token in tokens if "=" not in token), settings


def _assignments(settings: Mapping[str, str]) -> list[str]:
    return [f"{name}={text}" for name, text in settings.items()]
