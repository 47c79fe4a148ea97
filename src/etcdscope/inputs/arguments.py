"""Checks the arguments of the Python API. Errors name the type, since a value may be a secret."""

from collections.abc import Iterable
from numbers import Real
from os import PathLike, fspath

from etcdscope.inputs.durations import MAX_SECONDS
from etcdscope.inputs.errors import SettingsError


def require_type(name: str, value: object, kind: type, wanted: str) -> None:
    if not isinstance(value, kind):
        raise _wrong_type(name, value, wanted)


def require_seconds(name: str, value: object) -> None:
    if isinstance(value, bool) or not isinstance(value, Real):
        raise _wrong_type(name, value, "a number of seconds")
    if value < 0 or not value <= MAX_SECONDS:
        raise SettingsError(f"{name}={value}: use a number of seconds from 0.")


def require_path(name: str, value: object) -> None:
    path = fspath(value) if isinstance(value, PathLike) else value
    if not isinstance(path, str):
        raise _wrong_type(name, path, "the path of a file")
    if "\0" in path:
        raise SettingsError(f"{name} contains a null character; use the path of a file.")


def strings_of(name: str, value: object) -> list[str]:
    """Return one string or several as a list."""
    wanted = "a string, or a list of strings"
    if isinstance(value, str):
        return [value]
    if isinstance(value, bytes) or not isinstance(value, Iterable):
        raise _wrong_type(name, value, wanted)
    items = [*value]
    for item in items:
        require_type(f"an item of {name}", item, str, "a string")
    return items


def _wrong_type(name: str, value: object, wanted: str) -> SettingsError:
    return SettingsError(f"{name} has the type {type(value).__name__}; use {wanted}.")
