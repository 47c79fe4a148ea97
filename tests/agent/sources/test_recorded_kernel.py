"""What is read of a real etcd under real limits, from the files of Linux 6.1 with cgroups v2.

tests/recorded/kernel/guest.sh sets up each situation, and record.sh beside it records them.
"""

import io
import os
import tarfile
from functools import cache
from ipaddress import ip_address
from pathlib import Path

import pytest
from tests.agent.sources.fakes import value, values

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.local import LocalProcesses
from etcdscope.agent.sources.procfs.storage import disk_stack
from etcdscope.inputs import zstd
from etcdscope.model import signal as s

RECORDED = Path(__file__).parents[2] / "recorded" / "kernel"


class RecordedFiles(Files):
    """Takes mount points and the results of stat from the recording."""

    def read(self, path, description="", **limit):
        text = super().read(path, description, **limit)
        is_own_mounts = path == f"{self.proc}/self/mountinfo"
        return text.replace(b" /sys/", f" {self.sys}/".encode()) if is_own_mounts else text

    def stat(self, path, description=""):
        root = Path(self.proc).parent
        for name, mode, inode, device in map(str.split, (root / "stat").read_text().splitlines()):
            if name == path.removeprefix(str(root)):
                return os.stat_result((int(mode, 16), int(inode), int(device), *[0] * 7))
        return None


class Guest:
    """Polls the two moments of a situation, through a link that is moved from one to the other."""

    def __init__(self, directory):
        self.directory, self._link = directory, directory / "now"

    def files(self):
        return RecordedFiles(f"{self._link}/proc", f"{self._link}/sys")

    def unpack(self, situation):
        for archive in archives():
            members = [one for one in archive if one.name.startswith(f"recorded/{situation}/")]
            archive.extraction_filter = lambda member, _: member  # /proc has absolute links
            archive.extractall(self.directory, members)
        return sorted((self.directory / "recorded" / situation).iterdir())

    def poll(self, moments):
        local, polls = LocalProcesses(self.files), []
        for moment in moments:
            self._link.unlink(missing_ok=True)
            self._link.symlink_to(moment)
            uptime = float((moment / "proc/uptime").read_text().split()[0])
            polls.append(local.read([ip_address("127.0.0.1")], 2379, uptime))
        return polls

    def observe(self, situation):
        return self.poll(self.unpack(situation))


@cache
def archives():
    plain = (zstd.decompress(path.read_bytes()) for path in RECORDED.glob("*.tar.zst"))
    return [tarfile.TarFile(fileobj=io.BytesIO(data)) for data in plain]


@pytest.fixture
def guest(tmp_path):
    return Guest(tmp_path)


def throttled_share(before, after):
    periods, throttled = (
        value(after, signal) - value(before, signal)
        for signal in (s.CPU_PERIODS, s.CPU_PERIODS_THROTTLED)
    )
    return throttled / periods


def test_without_limits_there_is_only_pressure(guest):
    _, seen = guest.observe("unlimited")

    assert values(seen, s.CGROUP_PRESSURE).keys() == {"cpu", "io", "memory"}
    assert values(seen, s.MEMORY_LIMIT).keys() == {"host"}
    assert not values(seen, s.CPU_LIMIT)
    assert not values(seen, s.HOST_UNREADABLE)
    assert not any(use.limit for use in values(seen, s.RESOURCE_USE).values())


@pytest.mark.parametrize(
    ("situation", "cores"),
    [("cpu-max-of-parent", 0.05), ("cpu-max-of-unit", 0.03)],
)
def test_the_cpu_limit_that_throttles_is_found(guest, situation, cores):
    before, after = guest.observe(situation)

    assert value(after, s.CPU_LIMIT) == cores
    assert throttled_share(before, after) > 0.25
    assert value(after, s.PROC_CPU) > value(before, s.PROC_CPU)
    assert "cgroup" not in values(after, s.HOST_UNREADABLE)


def test_memory_high_is_the_members_own_limit(guest):
    moments = guest.unpack("memory-high")
    high = int((moments[1] / "sys/fs/cgroup/system.slice/etcd.service/memory.high").read_text())

    _, seen = guest.poll(moments)

    assert values(seen, s.RESOURCE_USE)["memory"].limit == high
    assert values(seen, s.MEMORY_LIMIT)["cgroup"] == high
    assert values(seen, s.MEMORY_USED)["cgroup"] > 0.97 * high


def test_memory_max_is_the_limit_until_memory_high_has_throttled(guest):
    _, seen = guest.observe("memory-high-not-reached")

    assert values(seen, s.MEMORY_LIMIT)["cgroup"] == 500 << 20
    assert "memory" not in values(seen, s.RESOURCE_USE)


@pytest.mark.parametrize("device", ["vda", "dm-0"])
def test_a_limit_on_the_volume_or_on_the_disk_below_is_the_members_own(guest, device):
    _, seen = guest.observe(f"io-max-of-{device}")

    assert values(seen, s.RESOURCE_USE)["disk"].limit == 50_000
    assert value(seen, s.DISK_NAME) == "dm-0"


def test_volumes_lead_to_whole_disks(guest):
    guest.observe("writer-on-other-volume")

    below = {disk: disk_stack(guest.files(), disk).physical for disk in ("dm-0", "dm-1", "dm-3")}

    assert below == {"dm-0": {"vda"}, "dm-1": {"vda"}, "dm-3": {"vdc", "vdd"}}
