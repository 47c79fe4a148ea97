"""Opens the logs of one cluster, both the configured ones and those posted over HTTP.

A source is an object that the agent polls. Each poll returns a reading, which holds the observed
values or the reason for a failure.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.logs.files import FileLines
from etcdscope.agent.sources.logs.journald import JournaldLines
from etcdscope.agent.sources.logs.lines import Lines
from etcdscope.agent.sources.logs.source import LogSource
from etcdscope.agent.sources.logs.streams import PipedLines, PostedLines
from etcdscope.clients.etcd.errors import SettingsError

_NAME = re.compile(r"[\w.\-]{1,63}")
_JOURNALD: Final = "journald:"
# The number of distinct logs that are accepted over HTTP.
MAX_POSTED_LOGS: Final = 64


class LogSettings(Struct, frozen=True):
    """One log: a member's name or hex id, and a path, ``journald:UNIT``, or ``-``."""

    log_name: str
    location: str


def parse(text: str) -> LogSettings:
    """Parse ``NAME=PATH|journald:UNIT|-``. Errors: SettingsError."""
    name, separator, location = text.partition("=")
    if not separator or not _NAME.fullmatch(name) or location in ("", _JOURNALD):
        raise SettingsError(
            f"--log {text}: use NAME=PATH, NAME=journald:UNIT, or NAME=- for standard input, where"
            " NAME is the member's name or id."
        )
    return LogSettings(name, location)


def unique_logs(settings: Sequence[LogSettings]) -> tuple[LogSettings, ...]:
    """Return the logs without duplicates. Errors: SettingsError, if a name or ``-`` repeats."""
    logs = tuple(dict.fromkeys(settings))
    names = [log.log_name for log in logs]
    for name in names:
        if names.count(name) > 1:
            raise SettingsError(f"--log {name} is given twice; a member has only one log.")
    if sum(log.location == "-" for log in logs) > 1:
        raise SettingsError("--log: only one log can come from standard input.")
    return logs


def _open_lines(location: str) -> Lines:
    if location == "-":
        return PipedLines()
    if location.startswith(_JOURNALD):
        return JournaldLines(location.removeprefix(_JOURNALD))
    return FileLines(Path(location))


class Logs:
    """The sources of all logs, keyed by their endpoint ``log:NAME``.

    ``identify`` returns the hex id for a member name, or an empty string if it is unknown.
    """

    def __init__(
        self, settings: Sequence[LogSettings], identify: Callable[[str], str] = lambda _: ""
    ) -> None:
        self._identify = identify
        self._posted: dict[str, PostedLines] = {}
        self._sources: dict[str, LogSource] = {}
        for log in settings:
            self._add(LogSource(log.log_name, _open_lines(log.location), identify))

    @property
    def sources(self) -> Mapping[str, LogSource]:
        """Return the sources. A posted log is added when its first line arrives."""
        return self._sources

    def take(self, name: str, body: bytes) -> int | None:
        """Queue the posted lines of a member's log. Return their number, or None if rejected."""
        lines = [line for line in body.split(b"\n") if line.strip()]
        if name not in self._posted:
            unavailable = f"log:{name}" in self._sources or len(self._posted) >= MAX_POSTED_LOGS
            if unavailable or not _NAME.fullmatch(name):
                return None
            self._posted[name] = PostedLines()
            self._add(LogSource(name, self._posted[name], self._identify))
        self._posted[name].put(lines)
        return len(lines)

    async def aclose(self) -> None:
        for source in self._sources.values():
            await source.aclose()

    def _add(self, source: LogSource) -> None:
        self._sources[source.endpoint] = source
