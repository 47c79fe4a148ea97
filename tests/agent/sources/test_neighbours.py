"""Who uses a local member's cores, memory and disk, from the text of /proc and of cgroups."""

import os

import pytest

from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.machine import Disk
from etcdscope.agent.sources.procfs.matches import ProcessMatch
from etcdscope.agent.sources.procfs.neighbours import HostPoll, Neighbours
from etcdscope.agent.sources.procfs.owners import Owners
from etcdscope.agent.sources.procfs.process import process_observations
from etcdscope.agent.sources.procfs.scarcity import MemoryPool
from etcdscope.agent.sources.procfs.storage import DataPaths
from etcdscope.model.signal import NEIGHBOUR_USE, RESOURCE_USE
from etcdscope.model.usage import UsageOwner
from etcdscope.model.values.location import ProcessSetup

ETCD, MIB, UPTIME = 10, 1 << 20, 9_000
UID = "0a2d3fc7-592e-46b5-8d02-a23af4b3de99"
SESSION = "0::/user.slice/user-0.slice/session-3.scope\n"


class Machine:
    """Two cores, of which etcd may use the second."""

    def __init__(self, root):
        self.root, self.files = root, Files(f"{root}/proc", f"{root}/sys")
        self.neighbours, self.cgroups = Neighbours(), {}
        self.disk, self.below = "sda", ["sda"]
        self.write("sys/block/sda/dev", "8:0\n")
        self.write(f"proc/{ETCD}/status", "Cpus_allowed_list:\t1\n")
        self.process(ETCD, "etcd", cgroup="0::/system.slice/etcd.service\n")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def process(self, pid, name, *, cgroup=SESSION, written=0, mib=1, **stat):
        pages = mib * MIB // os.sysconf("SC_PAGE_SIZE")
        fields = [stat.get("state", "R"), stat.get("parent", 1), *[0] * 40]
        fields[9], fields[11], fields[13] = (stat.get(n, 0) for n in ("faults", "ticks", "reaped"))
        fields[19], fields[21], fields[36] = stat.get("started", 1), pages, stat.get("core", 1)
        fields[3] = stat.get("session", pid)
        for directory in (f"proc/{pid}", f"proc/{pid}/task/{pid}"):
            self.write(f"{directory}/stat", f"{pid} ({name}) {' '.join(map(str, fields))}")
        self.write(f"proc/{pid}/cgroup", cgroup)
        self.write(f"proc/{pid}/oom_score_adj", f"{stat.get('oom', 0)}\n")
        self.write(f"proc/{pid}/io", f"write_bytes: {written}\n")
        self.write(f"proc/{pid}/statm", f"{pages} {pages} 0")
        self.write(f"proc/{pid}/cmdline", f"{name}\0--password=secret\0")

    def poll(self, at, *, idle=0.0, waited=0.0, written=0.0, memory=0.1):
        self.write("proc/uptime", f"{UPTIME + at} 0")
        self.write("proc/stat", f"cpu 0\ncpu0 0 0 0 0 0\ncpu1 0 0 0 {idle * 100:.0f} 0\n")
        self.write(f"proc/{ETCD}/task/{ETCD}/schedstat", f"1 {waited * 1e9:.0f} 1")
        disks = dict.fromkeys(self.below, Disk(written, 0.0, 0.0, at if written else 0.0))
        pool = MemoryPool(memory * 1000 * MIB, 1000.0 * MIB)
        own = (self.root / f"proc/{ETCD}/cgroup").read_bytes()
        setup, paths = ProcessSetup(pid=ETCD), DataPaths(disk=self.disk)
        match = ProcessMatch(ETCD, 1, "S", paths, self.cgroups, own, setup=setup)
        host = HostPoll(self.files, at, frozenset({ETCD}), pool, disks, f"{self.root}/pods")
        self.seen = self.neighbours.read(host, match)
        return {one.key: one.value for one in self.seen if one.signal is RESOURCE_USE}


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def amounts(use):
    return [(one.owner.label, round(one.amount, 2)) for one in use.consumers]


def test_processes_of_a_program_are_summed_and_other_cores_left_out(machine):
    for at in (0, 2):
        for pid in (21, 22, 23):
            machine.process(pid, "cc1", ticks=30 * at)
        machine.process(30, "indexer", ticks=100 * at, core=0)
        uses = machine.poll(at, waited=0.9 * at)

    assert amounts(uses["cpu"]) == [("program cc1", 0.9)]
    assert (uses["cpu"].consumers[0].pids, uses["cpu"].stalls) == ((21, 22, 23), 0.9)
    assert [one.key for one in machine.seen if one.signal is NEIGHBOUR_USE["cpu"]] == [
        "program cc1"
    ]
    assert "secret" not in repr(machine.seen)


@pytest.mark.parametrize(("idle", "waited"), [(0.5, 0.9), (0.0, 0.01)])
def test_nobody_is_listed_unless_the_cores_are_busy_and_etcd_waits(machine, idle, waited):
    for at in (0, 2, 4):
        machine.process(21, "indexer", ticks=100 * at)
        assert machine.poll(at, idle=idle * at, waited=waited * at) == {}


@pytest.mark.parametrize(("state", "stalls"), [("R", 1.0), ("S", None)])
def test_a_wait_for_a_core_counts_before_it_has_ended(machine, state, stalls):
    for at in (0, 2):
        machine.process(ETCD, "etcd", state=state)
        machine.process(21, "cc1", ticks=100 * at)
        uses = machine.poll(at, waited=5.0)

    assert (uses["cpu"].stalls if uses else None) == stalls


def test_a_child_that_exits_counts_once(machine):
    machine.process(20, "make")
    machine.process(21, "cc1", parent=20, ticks=5_000)
    machine.poll(0)
    (machine.root / "proc/21/stat").unlink()
    machine.process(20, "make", reaped=5_000 + 160)

    assert amounts(machine.poll(2, waited=2)["cpu"]) == [("program make", 0.8)]


def test_use_is_dated_from_when_it_rose(machine):
    for at, ticks in ((0, 0), (2, 20), (4, 40), (6, 230), (8, 420)):
        machine.process(21, "cc1", ticks=ticks)
        uses = machine.poll(at, waited=at)

    assert uses["cpu"].consumers[0].seconds == 4


def test_writers_share_what_the_disk_has_written(machine):
    for at in (0, 2):
        machine.process(21, "dd", written=90 * MIB * at, cgroup="0::/system.slice/backup.service\n")
        machine.process(22, "logger", written=10 * MIB * at)
        uses = machine.poll(at, idle=at, written=50.0 * MIB * at)

    assert amounts(uses["disk"]) == [("backup.service", 45 * MIB), ("program logger", 5 * MIB)]


@pytest.mark.parametrize(
    ("of_etcd", "of_writer", "written", "named"),
    [
        pytest.param(["sda"], ["sda"], 50, [50], id="one disk"),
        pytest.param(["sda", "sdb"], ["sda", "sdb"], 50, [50], id="mirrors"),
        pytest.param(["sda", "sdb"], ["sda", "sdb"], 25, [50], id="stripes"),
        pytest.param(["sda"], ["sdb"], 50, [], id="another disk"),
    ],
)
def test_volumes_share_the_disks_below_them(machine, of_etcd, of_writer, written, named):
    machine.disk, machine.below = "dm-0", of_etcd
    machine.write("proc/21/fd/1", "")
    device = (machine.root / "proc/21/fd/1").stat().st_dev
    links = {f"dev/block/{os.major(device)}:{os.minor(device)}": "dm-1"}
    for volume, disks in (("dm-0", of_etcd), ("dm-1", of_writer)):
        for disk in disks:
            machine.write(f"sys/block/{volume}/slaves/{disk}", "")
            links[f"class/block/{disk}"] = disk
    for link, name in links.items():
        (machine.root / "sys" / link).parent.mkdir(parents=True, exist_ok=True)
        (machine.root / "sys" / link).symlink_to(f"../../block/{name}")
    for at in (0, 2):
        machine.process(21, "dd", written=50 * MIB * at)
        uses = machine.poll(at, idle=at, written=float(written * MIB * at))

    assert [one.amount / MIB for one in uses["disk"].consumers] == named
    assert uses["disk"].used == 50 * MIB


@pytest.mark.parametrize(("writes", "limit"), [(19, 10), (5, 0)])
@pytest.mark.parametrize(
    ("controller", "limits", "counter"),
    [
        (
            "",
            ("io.max", "8:0 rbps=max wbps=max riops=max wiops=10"),
            ("io.stat", "8:0 rios=7 wios="),
        ),
        (
            "blkio",
            ("blkio.throttle.write_iops_device", "8:0 10"),
            ("blkio.throttle.io_serviced", "8:0 Read 7\n8:0 Write "),
        ),
    ],
)
def test_a_limit_on_writes_counts_once_it_is_reached(
    machine, controller, limits, counter, writes, limit
):
    group = "sys/fs/cgroup/system.slice/etcd.service"
    machine.cgroups = {controller: (f"{machine.root}/{group}",)}
    machine.write(f"{group}/{limits[0]}", limits[1])
    for at, total in ((0, 0), (2, writes)):
        machine.write(f"{group}/{counter[0]}", f"{counter[1]}{total}")
        uses = machine.poll(at, idle=at)

    assert (uses["disk"].limit if uses else 0) == limit


def test_memory_shows_who_has_grown_since_it_was_plentiful(machine):
    machine.process(21, "database", mib=600)
    machine.process(22, "leak", mib=10)
    assert machine.poll(0, memory=0.65) == {}
    machine.process(22, "leak", mib=350)

    use = machine.poll(2, idle=2, memory=0.99)["memory"]

    grown = [(one.owner.name, one.growth / MIB) for one in use.consumers]
    assert grown == [("database", 0), ("leak", 340)]


def test_only_those_in_a_full_cgroup_compete_for_it(machine):
    group = "sys/fs/cgroup/shared.slice"
    machine.cgroups = {"": (f"{machine.root}/{group}/etcd.service", f"{machine.root}/{group}")}
    machine.write(f"{group}/memory.max", str(200 * MIB))
    machine.write(f"{group}/memory.current", str(199 * MIB))
    machine.write(f"{group}/job.service/cgroup.procs", "22\n")
    machine.process(21, "database", mib=600)
    machine.process(22, "job", mib=150)

    use = machine.poll(0)["memory"]

    assert (amounts(use), use.capacity, use.limit) == ([("program job", 150 * MIB)], 200 * MIB, 0)


@pytest.mark.parametrize(
    ("cgroup", "label"),
    [
        ("0::/system.slice/backup.service", "backup.service"),
        ("4:cpu:/\n1:name=systemd:/system.slice/backup.service", "backup.service"),
        (f"0::/kubepods/burstable/pod{UID}/{'a' * 64}", "pod shop/web-0"),
        (f"0::/kubepods.slice/kubepods-pod{UID.replace('-', '_')}.slice/x.scope", "pod shop/web-0"),
        (f"0::/kubepods/pod{'b' * 32}/{'a' * 64}", "program dd"),
        (f"0::/system.slice/docker-{'c' * 64}.scope", f"container {'c' * 12}"),
        ("0::/system.slice/cron.service", "program dd"),
        ("0::/user.slice/user-7.slice/user@7.service/app.slice/term.service", "program dd"),
        ("0::/system.slice/backup.service/payload", "backup.service"),
        pytest.param("0::/system.slice/store.service", "program dd", id="the unit of etcd"),
    ],
)
def test_the_owner_follows_from_the_cgroup(machine, cgroup, label):
    machine.write(f"pods/shop_web-0_{UID}/log", "")
    machine.process(21, "dd", cgroup=f"{cgroup}\n")
    owners = Owners(machine.files, b"0::/system.slice/store.service\n", f"{machine.root}/pods")

    assert owners.of(21, "dd").label == label


@pytest.mark.parametrize(
    ("pod", "workload"),
    [
        ("web-65744b8455-lqhkt", "Deployment web"),
        ("report-28912345-x2x4k", "CronJob report"),
        ("fluent-bit-x2x4k", "DaemonSet or Job fluent-bit"),
        ("kube-apiserver-alpha", ""),
    ],
)
def test_the_workload_follows_from_a_generated_name(pod, workload):
    assert UsageOwner("pod", pod, "shop").workload == workload


@pytest.mark.parametrize(("table_size", "counted"), [(16, [9.0]), (4, [])])
def test_an_old_kernel_has_descriptors_listed_near_their_limit(machine, table_size, counted):
    class BeforeLinux62(Files):
        def stat(self, path, description=""):
            return None

    machine.write(f"proc/{ETCD}/limits", "Max open files 10 10 files\n")
    machine.write(f"proc/{ETCD}/status", f"FDSize:\t{table_size}\n")
    for number in range(9):
        machine.write(f"proc/{ETCD}/fd/{number}", "")

    seen = process_observations(BeforeLinux62(machine.files.proc), ETCD, "S")

    assert [one.value for one in seen if one.signal.name == "proc_fds"] == counted
