"""Paths from flags, variables and configuration files, which no shell has expanded."""

from collections.abc import Mapping
from os import PathLike, environ, fspath, statvfs
from pathlib import Path

from etcdscope.inputs.errors import NoHomeError, SettingsError

_KEEP_FREE_BYTES = 128 * 2**20  # two of etcd's WAL segments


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


def unit_state_directory(variables: Mapping[str, str] = environ) -> Path | None:
    """Return the StateDirectory of our systemd unit, if there is one."""
    return optional_path(variables.get("STATE_DIRECTORY", "").partition(":")[0])


def state_directory() -> Path:
    """Return where etcdscope keeps what must outlast a run. The directory may not exist yet.

    Errors: ``NoHomeError``.
    """
    if of_unit := unit_state_directory():
        return of_unit
    # The XDG specification says to ignore a relative path.
    for base in (Path(environ.get("XDG_STATE_HOME", "")), expand_path("~/.local/state")):
        if base.is_absolute():
            return base / "etcdscope"
    raise NoHomeError("this user has no home directory, and XDG_STATE_HOME is not set")


def usable_bytes(directory: str | PathLike[str]) -> int:
    """Return how much may be written there. A reserve stays free: etcd may use the same disk."""
    disk = statvfs(directory)
    if not disk.f_blocks:  # some FUSE file systems report no size
        return 2**63
    reserve = min(_KEEP_FREE_BYTES, disk.f_blocks * disk.f_frsize // 10)
    return max(disk.f_bavail * disk.f_frsize - reserve, 0)
