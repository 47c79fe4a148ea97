"""Follows a systemd unit through a ``journalctl`` process."""

import asyncio
import contextlib
from asyncio.subprocess import DEVNULL, PIPE, Process
from typing import Final

from etcdscope.agent.sources.logs.lines import CHUNK_BYTES, LinesError, Splitter
from etcdscope.model.reading import Failure

# The number of past lines to read at startup.
_BACKLOG_LINES: Final = 5000
_STOP_GRACE_SECONDS: Final = 2.0


class JournaldLines:
    """Follows the journal of a unit.

    Errors: LinesError if journalctl is missing or has exited. The next batch restarts it.
    """

    skipped = 0
    at_end = False

    def __init__(self, unit: str, program: str = "journalctl") -> None:
        self._unit = unit
        self._program = program
        self._process: Process | None = None
        self._splitter = Splitter()

    async def batch(self, timeout_seconds: float) -> list[bytes]:
        process = self._process or await self._start()
        assert process.stdout is not None
        try:
            async with asyncio.timeout(timeout_seconds):
                chunk = await process.stdout.read(CHUNK_BYTES)
        except TimeoutError:
            return []
        if chunk:
            return self._splitter.split(chunk)
        raise LinesError(Failure.CLOSED, await self._exit_message(process))

    async def aclose(self) -> None:
        """Stop journalctl with SIGTERM, and with SIGKILL after a grace period."""
        process, self._process = self._process, None
        if process is None or process.returncode is not None:
            return
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        try:
            async with asyncio.timeout(_STOP_GRACE_SECONDS):
                await process.wait()
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.wait()

    async def _start(self) -> Process:
        command = (self._program, "-f", "-o", "json", "--no-pager", "-n", str(_BACKLOG_LINES))
        try:
            self._process = await asyncio.create_subprocess_exec(
                *command, "-u", self._unit, stdin=DEVNULL, stdout=PIPE, stderr=PIPE
            )
        except OSError as error:
            reason = (error.strerror or str(error)).lower()
            raise LinesError(Failure.UNREACHABLE, f"{self._program}: {reason}") from None
        self._splitter = Splitter()
        return self._process

    async def _exit_message(self, process: Process) -> str:
        assert process.stderr is not None
        output = (await process.stderr.read(4096)).decode(errors="replace").strip()
        code = await process.wait()
        self._process = None
        reason = output.splitlines()[-1][:200] if output else f"exit code {code}"
        return f"journalctl -u {self._unit}: {reason}"
