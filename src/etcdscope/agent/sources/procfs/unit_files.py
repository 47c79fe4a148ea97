"""Finds the unit of a member that does not run, by the address in the files of this machine."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from posixpath import basename

from etcdscope.agent.sources.procfs.command import is_proxy, parse_flags, parse_variables
from etcdscope.agent.sources.procfs.unit_syntax import (
    UNIT_DIRECTORIES,
    command_words,
    drop_ins,
    file_variables,
    service_settings,
    unit_variables,
)
from etcdscope.clients.etcd.config_file import file_settings
from etcdscope.model.knowledge.place import SYSTEMD
from etcdscope.model.text.addresses import Socket, sockets
from etcdscope.model.values.location import ProcessSetup

_MAX_FILE_CHARS = 1 << 16
_RESCAN_SECONDS = 60.0


class UnitFiles:
    """The units of etcd on this machine, by the client addresses that they configure.

    localhost does not count, because a tunnel may lead from there to another machine.
    """

    def __init__(self, root: Path = Path("/")) -> None:
        self._root = root
        self._scanned_at = float("-inf")
        self._setups: dict[Socket, set[ProcessSetup]] = {}

    def scan(self, now: float) -> None:
        """Read the files, unless that was done recently. Blocks."""
        if now - self._scanned_at < _RESCAN_SECONDS:
            return
        setups: dict[Socket, set[ProcessSetup]] = {}
        for name, text in self._units():
            settings = self._etcd_settings(text)
            urls = (settings.get(f"{kind}-client-urls", "") for kind in ("advertise", "listen"))
            data_dir, wal_dir = (_absolute(settings.get(f"{n}-dir", "")) for n in ("data", "wal"))
            for address in sockets(",".join(urls).split(",")):
                setups.setdefault(address, set()).add(
                    ProcessSetup(name, data_dir, wal_dir, SYSTEMD)
                )
        self._setups, self._scanned_at = setups, now

    def at(self, endpoint: str) -> ProcessSetup | None:
        """Return the only unit with that address, as of the last scan."""
        if not self._setups:
            return None
        found = [setup for key in sockets([endpoint]) for setup in self._setups.get(key, ())]
        return found[0] if len(found) == 1 else None

    def _units(self) -> Iterator[tuple[str, str]]:
        """Yield the name and the text, with its drop-ins, of each unit that is named after etcd."""
        for file in self._first_of_each_name("*etcd*.service"):
            is_alias = file.resolve().name != file.name
            if not (is_alias or "@" in file.name):
                more = (self._root / path[1:] for path in drop_ins(file.stem, self._files_in))
                yield file.stem, "\n".join(map(_read, (file, *more)))

    def _files_in(self, directory: str) -> list[str]:
        try:
            return [file.name for file in (self._root / directory[1:]).iterdir()]
        except OSError:
            return []

    def _first_of_each_name(self, pattern: str) -> list[Path]:
        files: dict[str, Path] = {}
        for directory in reversed(UNIT_DIRECTORIES):
            with suppress(OSError):
                files |= {file.name: file for file in (self._root / directory[1:]).glob(pattern)}
        return [files[name] for name in sorted(files)]

    def _etcd_settings(self, unit: str) -> Mapping[str, str]:
        """Return etcd's settings by the names of its flags; none if the unit starts no member."""
        service = service_settings([unit])
        variables = unit_variables(service)
        for path in service.get("EnvironmentFile", ()):
            variables |= file_variables(_read(self._root / path.lstrip("-/")))
        argv = command_words("".join(service.get("ExecStart", ())[-1:]), variables)
        if not any(basename(word).startswith("etcd") for word in argv) or is_proxy(argv):
            return {}
        settings = {
            **parse_variables(f"{n}={v}" for n, v in variables.items()),
            **parse_flags(argv),
        }
        if config := settings.get("config-file"):  # etcd then ignores flags and variables
            return file_settings(_read(self._root / config.lstrip("/")).encode()) or {}
        return settings


def _absolute(path: str) -> str:
    """Return "" for a relative path, and for one with a specifier of systemd such as %H."""
    return path if path.startswith("/") and "%" not in path else ""


def _read(file: Path) -> str:
    try:
        with file.open() as opened:
            return opened.read(_MAX_FILE_CHARS)
    except (OSError, ValueError):
        return ""
