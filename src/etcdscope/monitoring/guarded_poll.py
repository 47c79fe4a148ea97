"""Runs one poll so that its timeout, a bug or an impossible value affects only its reading."""

import asyncio
import logging
from contextlib import closing
from typing import Final

from etcdscope.model.protocols import LoopClock, Source
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName

log = logging.getLogger(__name__)

# A source may exceed its own timeout by this much before its poll is cancelled.
TIMEOUT_GRACE_SECONDS: Final = 0.25
# The agent's own lag postpones a deadline if it exceeds the minimum, in all by at most the maximum.
MIN_EXTENSION_SECONDS: Final = 0.3
MAX_EXTENSION_SECONDS: Final = 3.0


class _Deadline:
    """Ends a timeout scope after some seconds, without counting the lag of the event loop.

    A cancelled poll loses its connection. A lagging agent would then spend its CPU on handshakes
    that time out too, and a healthy member would seem frozen.
    """

    def __init__(self, scope: asyncio.Timeout, seconds: float, clock: LoopClock) -> None:
        self._scope, self._clock = scope, clock
        self._lag_at_start, self._extended_by = clock.late(), 0.0
        self._timer = asyncio.get_running_loop().call_later(seconds, self._expire)

    def close(self) -> None:
        self._timer.cancel()

    def _expire(self) -> None:
        loop = asyncio.get_running_loop()
        lag = min(self._clock.late() - self._lag_at_start, MAX_EXTENSION_SECONDS)
        extension, self._extended_by = lag - self._extended_by, lag
        if extension > MIN_EXTENSION_SECONDS:
            self._timer = loop.call_later(extension, self._expire)
        else:
            self._scope.reschedule(loop.time())


async def poll_once(
    source: Source, endpoint: str, at: float, clock: LoopClock, extra_seconds: float
) -> Reading:
    """Poll an endpoint. Failures become readings. ``extra_seconds``: added to members' timeouts."""
    timeout = source.schedule.timeout + (0.0 if source.name.auxiliary else extra_seconds)
    try:
        async with asyncio.timeout(None) as scope:
            with closing(_Deadline(scope, timeout + TIMEOUT_GRACE_SECONDS, clock)):
                return _without_impossible_values(await source.read(endpoint, at))
    except TimeoutError:
        detail = f"{endpoint} timed out after {timeout:.1f} s"
        return Reading.failed(source.name, endpoint, at, Failure.TIMEOUT, detail, clock.now() - at)
    except Exception:  # a bug in one source must not stop the others
        log.exception("%s failed on %s", source.name, endpoint)
        return failed_by_bug(source.name, endpoint, at)


def failed_by_bug(source: SourceName, endpoint: str, at: float) -> Reading:
    return Reading.failed(source, endpoint, at, Failure.BUG, "a bug in etcdscope")


def _without_impossible_values(reading: Reading) -> Reading:
    """Drop numbers and dates that are outside any measurable range."""
    invalid = [observation for observation in reading.observations if not observation.in_bounds]
    if not invalid:
        return reading
    names = ", ".join(dict.fromkeys(observation.signal.name for observation in invalid))
    log.warning("%s: ignoring %s, which is out of all bounds", reading.endpoint, names)
    return replace(reading, observations=tuple(o for o in reading.observations if o.in_bounds))
