"""Paths from flags, variables and configuration files, which no shell has expanded."""

from os import PathLike, fspath
from pathlib import Path

from etcdscope.inputs.errors import SettingsError


def expand_path(value: str | PathLike[str]) -> Path:
    """Expand ``~`` and ``~USER``. As in a shell, the name of an unknown user stays as it is."""
    if "\0" in fspath(value):
        raise SettingsError(f"The path {fspath(value)!r} contains a NUL character.")
    try:
        return Path(value).expanduser()
    except RuntimeError:
        return Path(value)


def optional_path(value: str | PathLike[str] | None) -> Path | None:
    """Like ``expand_path``, but an empty string means "not set" and not the current directory."""
    return expand_path(value) if value else None
