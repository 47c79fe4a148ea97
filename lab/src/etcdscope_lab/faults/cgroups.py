"""Cgroups that look like systemd's: a slice with a unit for a member and for each neighbour."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcdscope_lab.faults.machine import CGROUPS, PERIOD_US, cgroup_home, release
from etcdscope_lab.injection import Injection
from etcdscope_lab.spec import HostUnsupported

if TYPE_CHECKING:
    from etcdscope_lab.running import LabCluster

IS_V1: Final = (CGROUPS / "cpu" / "cpu.shares").exists()
# In v1, each has a tree of its own. That of systemd limits nothing, and names the units.
CONTROLLERS: Final = ("cpu", "memory", "blkio", "systemd") if IS_V1 else ("",)
DEFAULT_WEIGHT: Final = 100


@dataclass(frozen=True, slots=True)
class Cgroup:
    """``path``: below the root of each hierarchy."""

    path: str

    @classmethod
    def slice_of(cls, lab: "LabCluster", member: str) -> "Cgroup":
        return cls(f"etcdscope-lab-{lab.lab_id}-{member}.slice")

    def child(self, name: str) -> "Cgroup":
        return Cgroup(f"{self.path}/{name}")

    def directory(self, controller: str) -> Path:
        return CGROUPS / (controller if IS_V1 else "") / self.path

    def create(self, on: Injection) -> "Cgroup":
        """Create it, unless it exists. It lasts until the fault that created it is healed."""
        for controller in CONTROLLERS:
            directory = self.directory(controller)
            if directory.exists():
                continue
            on.lab.cleanup.add_cgroup(directory)
            try:
                if not IS_V1:
                    (directory.parent / "cgroup.subtree_control").write_text("+cpu +memory +io")
                directory.mkdir()
            except OSError as error:
                raise HostUnsupported(
                    f"the lab cannot create a cgroup ({error}): start it as root"
                ) from error
            home = cgroup_home(os.getpid(), controller.replace("systemd", "name=systemd"))
            on.undo.callback(release, directory, Cgroup(home).directory(controller))
        return self

    def entering(self, *, disk_of: "Cgroup | None" = None) -> tuple[str, ...]:
        """Return the command prefix that starts a program in it.

        ``disk_of``: the parent whose limit on the disk applies. In v1, no child inherits that.
        """
        groups = (
            (disk_of if disk_of and controller == "blkio" else self).directory(controller)
            for controller in CONTROLLERS
        )
        moves = "; ".join(f"echo $$ > '{group}/cgroup.procs'" for group in groups)
        return ("sh", "-ec", f'{moves}; exec "$@"', "sh")

    def set_cpu_weight(self, weight: int) -> None:
        """Set it as systemd's CPUWeight= does."""
        if IS_V1:
            self._write("cpu", "cpu.shares", max(weight * 1024 // DEFAULT_WEIGHT, 2))
        else:
            self._write("cpu", "cpu.weight", weight)

    def limit_cpu(self, cores: float | None) -> None:
        quota = cores and max(int(PERIOD_US * cores), 1_000)
        if IS_V1:
            self._write("cpu", "cpu.cfs_quota_us", quota or -1)
        else:
            self._write("cpu", "cpu.max", f"{quota or 'max'} {PERIOD_US}")

    def limit_memory(self, size: int | None) -> None:
        if IS_V1:
            self._write("memory", "memory.limit_in_bytes", size or -1)
        else:
            self._write("memory", "memory.max", size or "max")

    def limit_disk(self, device: str, kind: str, rate: int | None) -> None:
        """``device``: MAJOR:MINOR. ``kind``: read_bps, write_bps or write_iops."""
        if IS_V1:
            self._write("blkio", f"blkio.throttle.{kind}_device", f"{device} {rate or 0}")
        else:
            key = kind[0] + kind.partition("_")[2]
            self._write("blkio", "io.max", f"{device} {key}={rate or 'max'}")

    def _write(self, controller: str, name: str, value: object) -> None:
        (self.directory(controller) / name).write_text(str(value))
