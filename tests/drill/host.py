"""The host of one member, with what systemd and the process list would do there."""

import asyncio
import shlex
import shutil
from dataclasses import dataclass

from tests.deadline import HANG_S

from etcdscope_lab.cluster import Fault, Lab, LabError, LabMember

_UNITS = ("etcd", "etcd.service")


@dataclass
class Host:
    """``cut``: the fault that makes the machine unreachable. ``slow_disk``: that of its disk."""

    lab: Lab
    member: LabMember
    cut: Fault | None = None
    slow_disk: Fault | None = None

    @property
    def name(self):
        return self.member.name

    async def lose_disk(self):
        await self.member.kill()
        await asyncio.to_thread(shutil.rmtree, self.member.data_dir)
        self.member.data_dir.mkdir(mode=0o700)

    async def lose(self):
        self.cut = await self.lab.fault("host-cut", self.name)
        await self.lose_disk()

    async def replace(self):
        """Set up a machine with the same name, address and configuration. etcd is not started."""
        if self.cut:
            await self.lab.heal(self.cut)
        self.cut = None

    async def repair_disk(self):
        if self.slow_disk:
            await self.lab.heal(self.slow_disk)
        self.slow_disk = None

    def configure(self, *flags, without=None):
        kept = (flag for flag in self.member.flags.extra if flag != without)
        self.member.with_flags(*kept, *flags)

    async def play(self, words):
        """Do what one of `programs.PLAYED` would do. Return shell code that gives its result."""
        member = self.member
        match words:
            case ["systemctl", verb, unit, *flags] if unit in _UNITS:
                return await self._systemctl(verb, waits="--no-block" not in flags)
            case ["journalctl", "-u", unit, *flags] if unit in _UNITS:
                lines = flags[flags.index("-n") + 1] if "-n" in flags else "+1"
                return shlex.join(("tail", "-n", lines, str(member.log_path)))
            case ["pidof", "etcd"]:
                return f"echo {member.pid}" if member.pid else "exit 1"
            case ["ps", *flags, "-C", "etcd"]:
                ps = (shutil.which("ps"), *flags, "-p", str(member.pid))
                return shlex.join(ps) if member.pid else "exit 1"
            case ["iotop", *_]:  # the real one does not work in a network namespace
                return f"grep write_bytes /proc/{member.pid}/io"
        return error(f"The drill cannot play `{' '.join(words)}`.")

    async def _systemctl(self, verb, *, waits):
        if verb == "status":
            return "echo active" if self.member.running else "echo inactive; exit 3"
        if verb not in ("start", "stop", "restart"):
            return error(f"The drill cannot play `systemctl {verb}`.")
        if verb != "start":
            await self.member.stop()
        if verb != "stop":
            await self.member.start()
            if waits and not await self._gets_ready():
                return error(f"Job for etcd.service failed: {self.member.exit_reason()}")
        return "exit 0"

    async def _gets_ready(self):
        """etcd's unit has Type=notify, so systemd waits until the member serves, 90 s at most."""
        try:
            async with asyncio.timeout(HANG_S):
                while self.member.running:
                    if await self._serves():
                        return True
                    await asyncio.sleep(0.2)
        except TimeoutError:
            pass
        return False

    async def _serves(self):
        try:
            async with asyncio.timeout(2):
                return "etcdserver" in await self.lab.gateway.get(
                    f"{self.member.gateway_url}/version"
                )
        except (LabError, TimeoutError):
            return False


def error(message):
    return f"echo {shlex.quote(message)} >&2; exit 1"
