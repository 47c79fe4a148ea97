"""Runs a command's coroutine: signals and the exit."""

import asyncio
import os
import resource
import signal
import sys
import threading
from asyncio.sslproto import SSLProtocol
from collections.abc import Coroutine
from typing import Any, TypeVar

from etcdscope.cli.process.gc_tuning import collect

Result = TypeVar("Result")
TERMINATED, HUNG_UP = 143, 129
STARTED = 2.0  # seconds after which all is imported; a `check` is over by then
# After each system call the loop waits so long for a busy thread, such as the history's; else 5 ms.
SWITCH = 0.0003
# asyncio's read buffer for each TLS connection. Its 256 KiB would be most of a cluster's memory.
TLS_BUFFER_BYTES = 16 << 10


def run(
    work: Coroutine[Any, Any, Result],
    *,
    terminated: int = TERMINATED,
    within: float | None = None,
) -> Result:
    """Run it; SIGTERM and SIGHUP cancel it, as Ctrl-C does, so that it can tidy up.

    ``terminated``: our exit code after SIGTERM. ``within``: seconds after such a signal in which we
    end, whatever still waits for something.
    """
    exit_code: int | None = None
    sys.setswitchinterval(SWITCH)
    SSLProtocol.max_size = TLS_BUFFER_BYTES

    async def until_signalled() -> Result:
        def stop(code: int) -> None:
            nonlocal exit_code
            exit_code = code if exit_code is None else exit_code
            task.cancel()
            if within is not None:
                _end_within(within, code)

        task = asyncio.ensure_future(work)
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTERM, stop, terminated)
        if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:  # nohup
            loop.add_signal_handler(signal.SIGHUP, stop, HUNG_UP)
        loop.call_later(STARTED, collect)
        return await task

    try:
        return asyncio.run(until_signalled())
    except asyncio.CancelledError:
        if exit_code is not None:
            raise SystemExit(exit_code) from None
        raise


def use_all_descriptors() -> None:
    """Raise the limit of open files to the highest allowed one: each cluster takes dozens."""
    highest = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (highest, highest))


def _end_within(seconds: float, code: int) -> None:
    """Exit by then: a DNS lookup that hangs blocks its thread, and with it a normal exit."""
    last = threading.Timer(seconds, os._exit, [code])
    last.daemon = True
    last.start()
