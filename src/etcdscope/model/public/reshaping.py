"""Converts between model values and public JSON objects, which have ISO-8601 timestamps."""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import cache
from inspect import signature
from math import isfinite
from typing import Annotated, Any, TypeVar

from msgspec import Meta

T = TypeVar("T")
Moment = Annotated[
    str,
    Meta(
        pattern=r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$",
        extra_json_schema={"format": "date-time"},
    ),
]


def moment(at: float) -> str:
    """Return unix seconds as ISO-8601 in UTC with milliseconds."""
    return datetime.fromtimestamp(at, UTC).isoformat(timespec="milliseconds")[:-6] + "Z"


@cache
def _fields(target_type: type[Any]) -> tuple[tuple[str, bool], ...]:
    """Return (name, has a default) of each field."""
    parameters = signature(target_type).parameters.values()
    return tuple((p.name, p.default is not p.empty) for p in parameters)


def reshape(target_type: Callable[..., T], value: object, /, **overrides: object) -> T:
    """Convert ``value`` to another class by copying same-named fields, except ``overrides``.

    An optional field keeps its default if the value is missing, None, "", NaN or infinity.
    """
    for name, optional in _fields(target_type):
        if name not in overrides:
            field_value = getattr(value, name, None) if optional else getattr(value, name)
            absent = (
                field_value is None
                or field_value == ""
                or (type(field_value) is float and not isfinite(field_value))
            )
            if not (optional and absent):
                overrides[name] = field_value
    return target_type(**overrides)


def parse_iso_time(text: str) -> float:
    """Return unix seconds of an ISO-8601 time."""
    return datetime.fromisoformat(text).timestamp()
