"""The host of one member, with what systemd and the process list would do there."""

import asyncio
import re
import shlex
import shutil
from dataclasses import dataclass, field
from pathlib import Path

from tests.deadline import HANG_S

from etcdscope_lab.cluster import Fault, Lab, LabError, LabMember
from etcdscope_lab.faults.cgroups import Cgroup


@dataclass
class Host:
    """``cut``: the fault that makes the machine unreachable. ``slow_disk``: that of its disk.

    ``units``: each etcd of the host by the name of its unit; ``member`` is among them.
    ``edited``: the member's flags in a unit file that systemd has not read again yet.
    """

    lab: Lab
    member: LabMember
    units: dict[str, LabMember] = field(default_factory=dict)
    edited: tuple[str, ...] | None = None
    has_lost_disk: bool = False
    cut: Fault | None = None
    slow_disk: Fault | None = None

    @property
    def name(self):
        return self.member.name

    async def lose_disk(self):
        self.has_lost_disk = True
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

    @property
    def spare_place(self):
        return self.member.place + len(self.lab.members)

    @property
    def spare_peer_url(self):
        """Return the peer URL on a machine that is still free."""
        address = self.lab.network.address(self.spare_place)
        return self.member.peer_url.replace(self.member.address, address)

    async def move(self):
        """Set up that machine for the member. etcd is not started."""
        network, member, place = self.lab.network, self.member, self.spare_place
        await network.attach(place)
        member.place, member.address = place, network.address(place)
        member.inside = network.inside(place)
        self.lab.renew_certificate(self.name)

    async def repair_disk(self):
        if self.slow_disk:
            await self.lab.heal(self.slow_disk)
        self.slow_disk = None

    def configure(self, *flags, without=None):
        before = self.member.flags.extra if self.edited is None else self.edited
        self.edited = (*(flag for flag in before if flag != without), *flags)

    def reload(self):
        if self.edited is not None:
            self.member.with_flags(*self.edited)
        self.edited = None

    async def play(self, words):
        """Do what one of `programs.PLAYED` would do. Return shell code that gives its result."""
        return await self._play_systemd(words) or self._play_process_list(words)

    async def _play_systemd(self, words):
        match [word.removesuffix(".service") for word in words]:
            case ["systemctl", "daemon-reload"]:
                self.reload()
                return "exit 0"
            case ["systemctl", "list-units", *_]:
                return shlex.join(("printf", r"%s.service\n", *self.units))
            case ["systemctl", "set-property", "--runtime", unit, *properties]:
                # The stand-in loses the quotes around a value with a space.
                pairs = re.findall(r"(\w+)=(.*?)(?= \w+=|$)", " ".join(properties))
                return self._set_properties(unit, dict(pairs))
            case ["systemctl", verb, unit, *flags] if unit in self.units:
                return await self._systemctl(
                    verb, self.units[unit], waits="--no-block" not in flags
                )
            case ["journalctl", "-u", unit, *flags] if unit in self.units:
                lines = flags[flags.index("-n") + 1] if "-n" in flags else "+1"
                return shlex.join(("tail", "-n", lines, str(self.units[unit].log_path)))
        return ""

    def _set_properties(self, unit, properties):
        """Write to the cgroup of a neighbour on a small host."""
        group = Cgroup.slice_of(self.lab, self.name).child(f"{unit}.service")
        if not group.directory("cpu").exists():
            return error(f"Unit {unit}.service not found.")
        for name, value in properties.items():
            match name, value.split():
                case "CPUWeight", [weight]:
                    group.set_cpu_weight(int(weight))
                case "CPUQuota", [percent]:
                    group.limit_cpu(int(percent.removesuffix("%")) / 100)
                case "IOWriteBandwidthMax", [disk, rate]:
                    number = Path("/sys/block", Path(disk).name, "dev").read_text().strip()
                    group.limit_disk(number, "write_bps", 1000 * int(rate.removesuffix("K")))
                    for pid in (group.directory("cpu") / "cgroup.procs").read_text().split():
                        (group.directory("blkio") / "cgroup.procs").write_text(pid)
                case _:
                    return error(f"The drill cannot play the property {name}={value}.")
        return "exit 0"

    def _play_process_list(self, words):
        pids = ",".join(str(member.pid) for member in self.units.values() if member.pid)
        match words:
            case ["pidof", "etcd"]:
                return f"echo {pids.replace(',', ' ')}" if pids else "exit 1"
            case ["ps", *flags, "-C" | "-p", which]:
                chosen = pids if which == "etcd" else which
                return (
                    shlex.join((shutil.which("ps"), *flags, "-p", chosen)) if chosen else "exit 1"
                )
            case ["iotop", *_]:  # the real one does not work in a network namespace
                return f"grep write_bytes /proc/{self.member.pid}/io"
        return error(f"The drill cannot play `{' '.join(words)}`.")

    async def _systemctl(self, verb, member, *, waits):
        if verb == "status":
            return "echo active" if member.running else "echo inactive; exit 3"
        if verb == "cat":
            return f"echo ExecStart=etcd --listen-peer-urls={member.peer_url}"
        if verb not in ("start", "stop", "restart"):
            return error(f"The drill cannot play `systemctl {verb}`.")
        if verb != "start":
            await member.stop()
        if verb != "stop":
            await member.start()
            if waits and not await self._gets_ready(member):
                return error(f"Job for etcd.service failed: {member.exit_reason()}")
        return "exit 0"

    async def _gets_ready(self, member):
        """etcd's unit has Type=notify, so systemd waits until the member serves, 90 s at most."""
        try:
            async with asyncio.timeout(HANG_S):
                while member.running:
                    if await self._serves(member):
                        return True
                    await asyncio.sleep(0.2)
        except TimeoutError:
            pass
        return False

    async def _serves(self, member):
        try:
            async with asyncio.timeout(2):
                return "etcdserver" in await self.lab.gateway.get(f"{member.gateway_url}/version")
        except (LabError, TimeoutError):
            return False


def error(message):
    return f"echo {shlex.quote(message)} >&2; exit 1"
