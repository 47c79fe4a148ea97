"""The logs of members that do not answer: they say why."""

from collections.abc import Callable, Mapping
from typing import Final

from msgspec import Struct

from etcdscope.model.reading import Failure
from etcdscope.model.source import SourceName
from etcdscope.model.window import Window
from etcdscope.sources.logs.lines import Lines
from etcdscope.sources.logs.source import LogSource

_SILENT: Final = (Failure.REFUSED, Failure.TIMEOUT)


class MemberLog(Struct, frozen=True):
    """The log of one member. ``open``: begins to read it."""

    named: str
    open: Callable[[], Lines]


class StoppedLogs:
    """Reads a member's log from its first failure to answer on.

    ``logs``: returns them by endpoint. ``identify``: returns the hex id of a member's name.
    ``always``: read from the start, where only the log tells a shutdown from a crash.
    """

    def __init__(
        self,
        logs: Callable[[], Mapping[str, MemberLog]],
        window: Callable[[], Window],
        identify: Callable[[str], str],
        *,
        always: bool = False,
    ) -> None:
        self._always = always
        self._logs = logs
        self._window = window
        self._identify = identify
        self._open: dict[str, LogSource] = {}

    @property
    def sources(self) -> Mapping[str, LogSource]:
        """Return the sources by their endpoint ``log:NAME``."""
        window = self._window()
        for endpoint, log in self._logs().items():
            status = window.targets.get((SourceName.STATUS, endpoint))
            at = f"log:{log.named}"
            if at in self._open or not status or not (self._always or status.failure in _SILENT):
                continue
            # Other members name it at once; else its events would be of a nameless log.
            if self._identify(log.named) or (not window.members and status.failures > 1):
                self._open[at] = LogSource(log.named, log.open(), self._identify)
        return self._open

    async def aclose(self) -> None:
        for source in self._open.values():
            await source.aclose()
