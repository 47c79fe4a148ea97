"""Follows a system clock that was set back.

Windows, schedules and deadlines rely on a clock that never runs backwards. So the monitoring
stops, the stored times are corrected, and it starts again with a new clock, as after a restart.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress

from etcdscope.agent.wiring.settings import Settings
from etcdscope.app.storage import correct_stored_times
from etcdscope.model.text.formatting import length
from etcdscope.runtime.clock import SystemClock

log = logging.getLogger(__name__)
Run = Callable[[SystemClock], Awaitable[None]]


async def on_system_time(settings: Settings, run: Run) -> None:
    """Await ``run``, and begin it anew whenever the system clock has been set back."""
    while await _is_interrupted(run, clock := SystemClock()):
        if correction := clock.correction():
            log.warning(
                "the system clock was set back by %s, and monitoring continues at its time",
                length(correction.seconds),
            )
            await correct_stored_times(settings, correction)


async def _is_interrupted(run: Run, clock: SystemClock) -> bool:
    loop, limit = asyncio.get_running_loop(), asyncio.timeout(None)

    def interrupt() -> None:
        with suppress(RuntimeError):  # the run is ending already
            limit.reschedule(loop.time())

    clock.on_set_back = lambda: loop.call_soon_threadsafe(interrupt)
    try:
        async with limit:
            await run(clock)
    except TimeoutError:
        if not limit.expired():
            raise
    return limit.expired()
