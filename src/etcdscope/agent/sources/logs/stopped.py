"""Reads the logs of unresponsive members, to find out why they stopped.

A source is an object that the agent polls. Each poll returns a reading, which holds the observed
values or the reason for a failure.
"""

from collections.abc import Callable, Mapping
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.logs.lines import Lines
from etcdscope.agent.sources.logs.source import LogSource
from etcdscope.core.detect.facts.apiserver_storage import healthy_members_out_of_use
from etcdscope.core.detect.facts.nodes import apiservers
from etcdscope.model.reading import Failure
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

_UNRESPONSIVE_FAILURES: Final = (Failure.REFUSED, Failure.TIMEOUT)


class MemberLog(Struct, frozen=True):
    """A member's name, and a function that opens its log."""

    log_name: str
    open: Callable[[], Lines]


class StoppedLogs:
    """Starts reading a member's log when it first fails to respond, or to serve an API server.

    ``logs``: returns the available logs by endpoint.
    ``identify``: returns the hex id for a member name.
    ``always``: read logs without waiting for a failure, for setups in which only the log
        distinguishes a shutdown from a crash.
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
        self._sources: dict[str, LogSource] = {}

    @property
    def sources(self) -> Mapping[str, LogSource]:
        """Return the sources by their endpoint ``log:NAME``."""
        window = self._window()
        # Only its log shows that a member rejects the certificate of an API server.
        unused = {m for e in apiservers(window) for m in healthy_members_out_of_use(window, e)}
        for endpoint, log in self._logs().items():
            status = window.targets.get((SourceName.STATUS, endpoint))
            log_endpoint = f"log:{log.log_name}"
            if (
                log_endpoint in self._sources
                or not status
                or not (
                    self._always
                    or status.failure in _UNRESPONSIVE_FAILURES
                    or status.member in unused
                )
            ):
                continue
            # Wait for the member's id, so that events can be attributed to it. Any running member
            # provides the id quickly; without one, stop waiting after the second failure.
            if self._identify(log.log_name) or (not window.members and status.failures > 1):
                self._sources[log_endpoint] = LogSource(log.log_name, log.open(), self._identify)
        return self._sources

    async def aclose(self) -> None:
        for source in self._sources.values():
            await source.aclose()
