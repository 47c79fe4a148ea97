"""A program of the control plane, which is started again after it exits, as by a kubelet."""

import asyncio
import re
import time
from asyncio.subprocess import Process
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Final

from etcdscope_lab.children import end, spawn

APISERVER: Final = "kube-apiserver"
CONTROLLER_MANAGER: Final = "kube-controller-manager"
SCHEDULER: Final = "kube-scheduler"
CONTROLLERS: Final = (CONTROLLER_MANAGER, SCHEDULER)

# The kubelet's first back-off, and a pod's default terminationGracePeriodSeconds.
RESTART_AFTER_S: Final = 10.0
GRACE_S: Final = 30.0
_ACQUIRED: Final = re.compile(r"^I(\d{4} [\d:.]+) .*successfully acquired lease", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Exit:
    """``at`` is in Unix seconds. ``planned``: the lab has stopped the program."""

    at: float
    program: str
    node: str
    code: int
    lost_lease: bool
    planned: bool


@dataclass(slots=True)
class Component:
    """``command`` is the program with the prefix that it runs under."""

    program: str
    node: str
    command: Sequence[str]
    flags: Sequence[str]
    log: Path
    lab_id: str
    exits: list[Exit] = field(default_factory=list)
    process: Process | None = None
    _log_offset: int = 0
    _supervisor: asyncio.Task[None] | None = None

    @property
    def running(self) -> bool:
        return self.process is not None and self.process.returncode is None

    @property
    def leading(self) -> bool:
        """Whether this process has acquired the Lease. It exits when it loses it."""
        return self.running and "successfully acquired lease" in self._output()

    def takeovers(self) -> list[float]:
        """Return when it has acquired the Lease, in Unix seconds. klog writes local time."""
        year, stamps = datetime.now().astimezone().year, _ACQUIRED.findall(self.log.read_text())
        times = (
            datetime.strptime(f"{year}{one}", "%Y%m%d %H:%M:%S.%f").astimezone() for one in stamps
        )
        return [one.timestamp() for one in times]

    async def start(self) -> None:
        await self._spawn()
        self._supervisor = asyncio.create_task(self._supervise())

    async def stop(self, grace_s: float = GRACE_S) -> None:
        if self._supervisor:
            self._supervisor.cancel()
            await asyncio.gather(self._supervisor, return_exceptions=True)
        if self.process and self.running:
            await end(self.process, grace_s=grace_s)
            self._record(await self.process.wait(), planned=True)

    async def _spawn(self) -> None:
        self._log_offset = self.log.stat().st_size if self.log.exists() else 0
        self.process = await spawn((*self.command, *self.flags), lab_id=self.lab_id, log=self.log)

    async def _supervise(self) -> None:
        while self.process:
            self._record(await self.process.wait(), planned=False)
            await asyncio.sleep(RESTART_AFTER_S)
            await self._spawn()

    def _record(self, code: int, *, planned: bool) -> None:
        lost = not planned and "leaderelection lost" in self._output()
        self.exits.append(Exit(time.time(), self.program, self.node, code, lost, planned))

    def _output(self) -> str:
        """Return what the latest process has logged, in lower case."""
        with self.log.open("rb") as log:
            log.seek(self._log_offset)
            return log.read().decode(errors="replace").lower()
