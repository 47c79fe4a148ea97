"""Finds etcd's data directory and quota from its flags, environment and configuration file."""

import re
from collections.abc import Iterable, Mapping, Sequence
from posixpath import basename

from msgspec import Struct

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES

_DATA_DESCRIPTION = "data directory"
_QUOTA = "quota-backend-bytes"
_SETTING = rb"^\s*%s\s*:\s*[\"']?([^\"'#\n]+?)[\"']?\s*$"
# k3s keeps etcd's data below its own data directory (pkg/etcd in k3s).
_K3S_DATA_DIR = "/var/lib/rancher/k3s/server/db/etcd"


class ConfiguredDirectories(Struct, frozen=True):
    """The data and WAL directories, as paths in the process's mount namespace."""

    data_dir: str
    wal_dir: str


def configured_directories(files: Files, pid: int) -> ConfiguredDirectories:
    argv = command_line(files, pid)
    settings = _settings(files, pid, argv, ("data-dir", "wal-dir", "name"))
    default = _K3S_DATA_DIR if "k3s" in argv[0] else f"{settings.get('name', 'default')}.etcd"
    data = _absolute(files, pid, settings.get("data-dir", default))
    wal = settings.get("wal-dir", "")
    return ConfiguredDirectories(data, _absolute(files, pid, wal) if wal else f"{data}/member/wal")


def known_directories(files: Files, pid: int) -> ConfiguredDirectories:
    """Return the directories that leave no doubt; that of the WAL only if it is separate."""
    argv = command_line(files, pid)
    settings = _settings(files, pid, argv, ("data-dir", "wal-dir"))
    directories = configured_directories(files, pid)
    has_database = files.stat(f"{files.proc}/{pid}/root{directories.data_dir}/member/snap/db")
    is_named = "data-dir" in settings and "k3s" not in argv[0]
    if not (directories.data_dir and (is_named or has_database)):
        return ConfiguredDirectories("", "")
    wal_dir = directories.wal_dir if settings.get("wal-dir") else ""
    return ConfiguredDirectories(directories.data_dir, wal_dir)


def is_proxy(argv: Sequence[str]) -> bool:
    return not {"gateway", "grpc-proxy"}.isdisjoint(argv)


def configured_quota(files: Files, pid: int) -> float | None:
    """Return the quota of an etcd process in bytes, or None unless its settings leave no doubt."""
    argv = command_line(files, pid)
    if basename(argv[0]) != "etcd" or is_proxy(argv):
        return None
    files = type(files)(files.proc, files.sys)  # with no denials yet
    settings = _settings(files, pid, argv, (_QUOTA,))
    if _QUOTA not in settings:
        # A file may set it in a form that is not recognized here.
        return None if files.denied or "config-file" in settings else DEFAULT_QUOTA_BYTES
    if not re.fullmatch(r"0|-?[1-9][0-9]{0,18}", settings[_QUOTA]):
        return None
    return float(settings[_QUOTA]) or DEFAULT_QUOTA_BYTES


def command_line(files: Files, pid: int) -> list[str]:
    return [word.decode(errors="replace") for word in files.of(pid, "cmdline").split(b"\0")]


def _settings(files: Files, pid: int, argv: list[str], names: Sequence[str]) -> Mapping[str, str]:
    """Return at least these settings. The environment is read unless a flag sets the first."""
    flags = parse_flags(argv)
    environ = files.of(pid, "environ", _DATA_DESCRIPTION) if names[0] not in flags else b""
    variables = parse_variables(environ.decode(errors="replace").split("\0"))
    settings = {**variables, **flags}
    if not (config := settings.get("config-file")):
        return settings
    # With a configuration file, etcd ignores flags and environment.
    text = files.read(f"{files.proc}/{pid}/root{_absolute(files, pid, config)}", _DATA_DESCRIPTION)
    return {"config-file": config} | {n: value for n in names if (value := _setting(text, n))}


def parse_flags(argv: list[str]) -> dict[str, str]:
    """Parse Go's flags: one dash or two, the value after = or as the next word."""
    values = {}
    for word, following in zip(argv, [*argv[1:], ""], strict=True):
        if word.startswith("-"):
            name, equals, value = word.lstrip("-").partition("=")
            values[name] = value if equals else following
    return values


def parse_variables(words: Iterable[str]) -> Mapping[str, str]:
    """Return the values of the ETCD_NAME=VALUE among the words, by the names of their flags."""
    pairs = (word.removeprefix("ETCD_").partition("=") for word in words if word[:5] == "ETCD_")
    return {name.lower().replace("_", "-"): value for name, _, value in pairs}


def _setting(text: bytes, name: str) -> str:
    match = re.search(_SETTING % name.encode(), text, re.MULTILINE)
    return match[1].decode(errors="replace") if match else ""


def _absolute(files: Files, pid: int, path: str) -> str:
    if path.startswith("/"):
        return path
    cwd = files.link(f"{files.proc}/{pid}/cwd", _DATA_DESCRIPTION)
    return f"{cwd}/{path}" if cwd else ""
