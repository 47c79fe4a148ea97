"""Runs one poll so that its timeout, a bug or an impossible value affects only its reading."""

import logging
from typing import Final

from etcdscope.clients.net.deadline import POLL_CLOCK, Deadline
from etcdscope.model.protocols import LoopClock, Source
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName

log = logging.getLogger(__name__)

# A source may exceed its own timeout by this much before its poll is cancelled.
TIMEOUT_GRACE_SECONDS: Final = 0.25


async def poll_once(
    source: Source, endpoint: str, at: float, clock: LoopClock, extra_seconds: float
) -> Reading:
    """Poll an endpoint. Failures become readings. ``extra_seconds``: added to members' timeouts."""
    timeout = source.schedule.timeout + (0.0 if source.name.auxiliary else extra_seconds)
    outer_clock = POLL_CLOCK.set(clock)
    try:
        async with Deadline(timeout + TIMEOUT_GRACE_SECONDS):
            return _without_impossible_values(await source.read(endpoint, at))
    except TimeoutError:
        detail = f"{endpoint} timed out after {timeout:.1f} s"
        return Reading.failed(source.name, endpoint, at, Failure.TIMEOUT, detail, clock.now() - at)
    except Exception:  # a bug in one source must not stop the others
        log.exception("%s failed on %s", source.name, endpoint)
        return failed_by_bug(source.name, endpoint, at)
    finally:
        POLL_CLOCK.reset(outer_clock)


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
