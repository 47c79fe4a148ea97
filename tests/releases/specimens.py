"""Builds a value of any stored type with every field set, also of types that no lab produces."""

from collections.abc import Mapping
from enum import Enum
from typing import Literal, get_args, get_origin, get_type_hints

SCALARS = {str: "text", int: 7, float: 1.5, bool: True, bytes: b"bytes"}


def specimen(hint):
    origin, parts = get_origin(hint), get_args(hint)
    if origin in (Mapping, dict):
        return {specimen(parts[0]): specimen(parts[1])}
    if origin in (tuple, list, set, frozenset):
        return origin(specimen(part) for part in parts if part is not ...)
    if parts:
        return parts[0] if origin is Literal else specimen(parts[0])
    if hint in SCALARS:
        return SCALARS[hint]
    if issubclass(hint, Enum):
        return next(iter(hint))
    return hint(**{name: specimen(field) for name, field in get_type_hints(hint).items()})


def specimens(kinds):
    """Yield one value of each record, and all values of each enumeration."""
    for kind in kinds:
        yield from kind if issubclass(kind, Enum) else [specimen(kind)]
