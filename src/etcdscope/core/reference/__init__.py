"""What people read about etcd: its errors, log messages, metrics, alerts, flags and terms.

The texts stand in the TOML files beside this one; ``entries.py`` says what an entry may hold. Each
table is read when somebody asks for it: `check` never does.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import cache
from types import MappingProxyType
from typing import TypeVar

import msgspec
from msgspec import Struct

from etcdscope.core.reference.entries import (
    AlertEntry,
    CodeEntry,
    Entry,
    ErrorEntry,
    FlagEntry,
    LookAlikeEntry,
    MessageEntry,
    MetricEntry,
    OwnSteps,
    PlaceEntry,
    RuleEntry,
    SituationEntry,
    TermEntry,
)
from etcdscope.core.reference.step_markup import parse_step
from etcdscope.core.reference.tables import table
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, Remedy, offer_fix

# What the entries of each table are; signals and steps are plain texts.
KINDS: dict[str, type[Struct]] = {}
_Entry = TypeVar("_Entry", bound=Struct)


def _read(name: str, kind: type[_Entry]) -> Callable[[], dict[str, _Entry]]:
    """Return what reads a table of such entries, once."""
    KINDS[name] = kind
    return cache(lambda: msgspec.json.decode(table(name), type=dict[str, kind]))  # type: ignore[valid-type]


errors = _read("errors", ErrorEntry)  # by their text
codes = _read("codes", CodeEntry)  # gRPC's, by name
messages = _read("messages", MessageEntry)  # of etcd's log, by id
metrics = _read("metrics", MetricEntry)  # by family
alerts = _read("alerts", AlertEntry)  # of Prometheus rules, by name
situations = _read("situations", SituationEntry)  # troubles that pasted texts show, by id
places = _read("places", PlaceEntry)  # ways to run etcd
rules = _read("rules", RuleEntry)  # our own Prometheus alerts, by cause
flags = _read("flags", FlagEntry)  # of the server, without dashes
terms = _read("terms", TermEntry)
look_alike_pairs = _read("lookalikes", LookAlikeEntry)  # by "cause or other-cause"


@cache
def signals() -> dict[str, str]:
    """Return what each of our signals is, by its name."""
    return msgspec.json.decode(table("signals"), type=dict[str, str])


def steps(
    texts: Iterable[str], replaces: Mapping[str, OwnSteps] = MappingProxyType({})
) -> tuple[Step, ...]:
    """Return steps by their texts. "@name" is a shared one, or what ``replaces`` has for it.

    A procedure stays one ``Remedy``, which ``runbooks.advice`` expands.
    """
    found = list[Step]()
    for text in texts:
        if text.startswith("@") and text[1:] in _shared():
            own = replaces[name] if (name := text[1:]) in replaces else _shared()[name]
            others = {one: said for one, said in replaces.items() if one != name}
            found += steps((own,) if isinstance(own, str) else own, others)
        else:
            found.append(step(text))
    return tuple(found)


def brief(entry: Entry) -> str:
    """Return the first sentence of what an entry means, for the middle of another sentence."""
    first = entry.means.partition(". ")[0].rstrip(".")
    return first if first[1:2].isupper() else first[:1].lower() + first[1:]


def step(text: str) -> Step:
    """Return a step by its text: "A sentence. $ the command".

    "@procedure[/platform] [argument]" stands for the command or for the whole step.
    "@fix procedure" offers the etcdscope command that runs a procedure.
    ``step_markup`` describes the other markers.
    """
    parsed = parse_step(text)
    if not parsed.run.startswith("@"):
        return parsed
    name, _, argument = parsed.run[1:].partition(" ")
    if name == "fix":
        return offer_fix(Procedure(argument))
    name, _, platform = name.partition("/")
    return Remedy(
        parsed.say,
        heading=parsed.heading,
        procedure=Procedure(name),
        argument=argument,
        platform=platform,
    )


@cache
def _shared() -> dict[str, OwnSteps]:
    return msgspec.json.decode(table("steps"), type=dict[str, OwnSteps])


def not_a_place(name: str) -> str:
    """Return why a user's word names no place; nothing if it does, or is empty."""
    known = not name or name in places()
    return "" if known else f"{name}: write one of {', '.join(sorted(places()))}."
