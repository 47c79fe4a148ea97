"""Converts any value of the model to msgpack's types and back, without loss.

Objects become maps with their type: ``{"!": "cluster.Member", …fields}``. ``stored_types``
lists the classes and their stored names.
"""

from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from functools import cache
from operator import call
from types import UnionType
from typing import Any, Final, Literal, Union, get_args, get_type_hints

from etcdscope.agent.store.migration.values import COMPLETIONS
from etcdscope.agent.store.stored_types import FORMER_TYPES, STORED_FIELDS, STORED_TYPES

_TAG: Final = "!"
_NAME_OF: Final = {kind: name for name, kind in STORED_TYPES.items()}
_CLASS_OF: Final = {**FORMER_TYPES, **STORED_TYPES}
_LEAST, _PAST = -(2**63), 2**64  # range of msgpack's integers


Plain = Any  # a type of msgpack: None, numbers, text, bytes, lists, and maps with a tag
Made = Any  # any value of the model
_Check = Callable[[Made], bool]


class UnknownFact(ValueError):
    """This version cannot encode or decode the value."""


def plain(value: object) -> Plain:
    """Convert a value to msgpack's types. Errors: ``UnknownFact``."""
    if value is None or isinstance(value, bool) or type(value) in {float, str, bytes}:
        return value
    if type(value) is int:
        return value if _LEAST <= value < _PAST else {_TAG: "int", "=": hex(value)}
    if type(value) is tuple:
        return [plain(item) for item in value]
    if isinstance(value, Mapping):
        return {_TAG: "dict", "=": [[plain(k), plain(v)] for k, v in value.items()]}
    if type(value) in {list, set, frozenset}:
        return {_TAG: type(value).__name__, "=": [plain(item) for item in value]}  # type: ignore[attr-defined]
    return _plain_of_the_model(value)


def _plain_of_the_model(value: object) -> Plain:
    kind: type = type(value)
    tag = _NAME_OF.get(kind)
    if tag is None:
        return _plain_number_or_word(value)
    if isinstance(value, Enum):
        return {_TAG: tag, "=": plain(value.value)}
    try:
        return {_TAG: tag} | {
            stored: plain(getattr(value, name)) for name, stored in _fields(kind).items()
        }
    except TypeError as error:
        raise UnknownFact(str(error)) from error


def _plain_number_or_word(value: object) -> Plain:
    if isinstance(value, (int, float, str)) and not isinstance(value, Enum):  # numpy's scalars
        base = next(kind for kind in (int, float, str) if isinstance(value, kind))
        return plain(base(value))
    raise UnknownFact(f"{type(value).__qualname__} is not listed in STORED_TYPES")


@cache
def _fields(kind: type[Any]) -> Mapping[str, str]:
    """Return the field names of a class, and their names in the file."""
    renamed = STORED_FIELDS.get(kind, {})
    for listed in ("__struct_fields__", "_fields"):  # of msgspec, of a named tuple
        if hasattr(kind, listed):
            return {name: renamed.get(name, name) for name in getattr(kind, listed)}
    raise TypeError(f"{kind.__qualname__} is neither an enumeration nor a record")


_BUILTIN: Final[Mapping[str, Callable[[Any], Any]]] = {
    "int": lambda text: int(text, 16),
    "dict": lambda pairs: {made(key): made(value) for key, value in pairs},
    "list": lambda items: [made(item) for item in items],
    "set": lambda items: {made(item) for item in items},
    "frozenset": lambda items: frozenset(made(item) for item in items),
}


def made(value: Plain) -> Made:
    """Convert the result of ``plain`` back. Errors: ``UnknownFact``.

    Unknown fields are ignored, missing ones are filled in or get their default.
    """
    if isinstance(value, list):
        return tuple([made(item) for item in value])
    if not isinstance(value, dict):
        return value
    try:
        tag = value[_TAG]
        if tag in _BUILTIN:
            return _BUILTIN[tag](value["="])
        if tag not in _CLASS_OF:
            raise TypeError("unknown type")
        kind: Any = _CLASS_OF[tag]
        if issubclass(kind, Enum):
            return kind(made(value["="]))
        record = kind(**_checked_fields(kind, value))
        return COMPLETIONS[kind](record, value) if kind in COMPLETIONS else record
    except (TypeError, ValueError, KeyError, AttributeError, NameError) as error:
        raise UnknownFact(f"{value.get(_TAG)}: {error}") from error


def _checked_fields(kind: Made, stored: Mapping[str, Plain]) -> dict[str, Made]:
    """Errors: TypeError, if a field has another type than the class declares."""
    fields = {}
    for name, stored_as, hint, fits in _declared(kind):
        # Some versions stored a field under its present name.
        at = stored_as if stored_as in stored else name
        if at in stored:
            fields[name] = value = made(stored[at])
            if not fits(value):
                raise TypeError(f"{name} is no {hint}")
    return fields


@cache
def _declared(kind: Made) -> list[tuple[str, str, Made, _Check]]:
    hints = get_type_hints(kind)
    return [(name, at, hints[name], _check(hints[name])) for name, at in _fields(kind).items()]


def _check(hint: Made) -> _Check:
    """Return a test for values of that type. Inspecting the hint takes far longer than a test."""
    if hint is float or hint is int:
        return lambda value: isinstance(value, (int, float))
    kind: Made = getattr(hint, "__origin__", hint)
    if kind is Literal:
        return lambda value: isinstance(value, str)
    parts = [_check(part) for part in get_args(hint) if part is not ...]
    if kind is Union or isinstance(hint, UnionType):
        return lambda value: any(fits(value) for fits in parts)
    if not parts:
        return lambda value: isinstance(value, kind)
    fits_items = _check_of_items(hint, parts)
    return lambda value: isinstance(value, kind) and fits_items(value)


def _check_of_items(hint: Made, parts: Sequence[_Check]) -> _Check:
    if issubclass(hint.__origin__, Mapping):
        return lambda value: all(map(parts[0], value)) and all(map(parts[1], value.values()))
    if hint.__origin__ is tuple and get_args(hint)[-1] is not ...:
        return lambda value: len(value) == len(parts) and all(map(call, parts, value))
    return lambda value: all(map(parts[0], value))
