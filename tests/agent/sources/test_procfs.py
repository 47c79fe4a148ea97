"""What is read of /proc: by its parts from text, and as a whole from this very machine."""

import asyncio
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from ipaddress import ip_address
from pathlib import Path
from threading import Event

import pytest
from tests.agent.sources.fakes import FakePages, value, values
from tests.deadline import HANG_S

from etcdscope.agent.sources.host import HostSource
from etcdscope.agent.sources.procfs import cgroup, command, machine, sockets, storage
from etcdscope.agent.sources.procfs.cgroup_paths import Cgroups, cgroup_directories
from etcdscope.agent.sources.procfs.files import Files
from etcdscope.agent.sources.procfs.local import LocalProcesses
from etcdscope.agent.sources.procfs.matches import ProcessMatcher
from etcdscope.agent.sources.procfs.pressure import stall_seconds
from etcdscope.agent.sources.procfs.process import read_stat
from etcdscope.agent.sources.procfs.throttling import Throttling
from etcdscope.model import signal as s
from etcdscope.model.reading import Failure, Observation

Write = Callable[[str, str], None]


@pytest.fixture
def files(tmp_path: Path) -> Files:
    return Files(str(tmp_path / "proc"), str(tmp_path / "sys"))


@pytest.fixture
def write(tmp_path: Path) -> Write:
    def to(name: str, text: str) -> None:
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    return to


# --- sockets -----------------------------------------------------------------------------------

TCP = (
    b"  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout"
    b" inode\n"
    b"   0: 0203120A:094B 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0"
    b" 80591 1 0000000059b298b5 100 0 0 10 0\n"
    b"   1: 0203120A:094B 0103120A:C350 01 00000000:00000000 00:00000000 00000000     0        0"
    b" 634 1 0000000088ad22d0 20 4 30 10 -1\n"
)
TCP6 = (
    b"  sl  local_address                         remote_address                        st\n"
    b"   0: 00000000000000000000000000000000:094B 00000000000000000000000000000000:0000 0A"
    b" 00000000:00000000 00:00000000 00000000     0        0 777 1 0000000000000000 100 0 0 10 0\n"
    b"   1: 0000000000000000FFFF00000203120A:094C 00000000000000000000000000000000:0000 0A"
    b" 00000000:00000000 00:00000000 00000000     0        0 778 1 0000000000000000 100 0 0 10 0\n"
)


def test_listeners_are_read_and_connections_left_out() -> None:
    assert list(sockets.parse_listeners(TCP)) == [
        sockets.ListeningSocket(ip_address("10.18.3.2"), 2379, 80591)
    ]


def test_ipv6_listeners_are_read_and_mapped_ones_are_ipv4() -> None:
    assert list(sockets.parse_listeners(TCP6)) == [
        sockets.ListeningSocket(ip_address("::"), 2379, 777),
        sockets.ListeningSocket(ip_address("10.18.3.2"), 2380, 778),
    ]


def test_only_own_addresses_are_local() -> None:
    trie = (
        b"Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 0.0.0.0\n        /0 universe UNICAST\n"
        b"     |-- 127.0.0.0\n        /8 host LOCAL\n     |-- 10.18.3.0\n        /24 link UNICAST\n"
        b"     |-- 10.18.3.2\n        /32 host LOCAL\n     |-- 10.18.3.255\n"
        b"        /32 link BROADCAST\n"
    )

    assert list(sockets.parse_routes(trie)) == [ip_address("10.18.3.2")]


# --- processes ---------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "state"),
    [
        pytest.param("7 (etcd) S 1 7 7 0 -1 4194560 " + "0 " * 12 + "4711 0", "S", id="plain"),
        pytest.param("7 (a) b) (c) T 1 7 7 0 -1 0 " + "0 " * 12 + "4711 0", "T", id="odd name"),
        pytest.param("7 (etcd) Z 1 7 7 0 -1 0 " + "0 " * 12 + "4711 0", None, id="a zombie"),
        pytest.param("", None, id="gone"),
        pytest.param("7 (etcd) S 1", None, id="cut"),
    ],
)
def test_state_and_start_are_read(files: Files, write: Write, text: str, state: str | None) -> None:
    write("proc/7/stat", text)

    seen = read_stat(files, f"{files.proc}/7")

    assert (seen and (seen.state, seen.started)) == (state and (state, 4711))


@pytest.mark.parametrize(
    ("argv", "environ", "data", "wal"),
    [
        ("etcd --data-dir=/d", "", "/d", "/d/member/wal"),
        ("etcd -data-dir /d --wal-dir /w", "", "/d", "/w"),
        ("etcd", "ETCD_DATA_DIR=/e", "/e", "/e/member/wal"),
        ("etcd --data-dir=/d", "ETCD_DATA_DIR=/e", "/d", "/d/member/wal"),
        ("k3s server", "", "/var/lib/rancher/k3s/server/db/etcd",
         "/var/lib/rancher/k3s/server/db/etcd/member/wal"),
    ],
)  # fmt: skip
def test_data_directory_is_what_etcd_was_given(
    files: Files, write: Write, argv: str, environ: str, data: str, wal: str
) -> None:
    write("proc/7/cmdline", argv.replace(" ", "\0") + "\0")
    write("proc/7/environ", environ.replace(" ", "\0"))

    assert command.configured_directories(files, 7) == command.ConfiguredDirectories(data, wal)


def test_relative_data_directory_is_where_the_process_was_started(
    files: Files, write: Write, tmp_path: Path
) -> None:
    write("proc/7/cmdline", "etcd\0--name\0m1\0")
    (tmp_path / "proc/7/cwd").symlink_to("/srv")

    assert command.configured_directories(files, 7).data_dir == "/srv/m1.etcd"


def test_configuration_file_stands_above_flags(files: Files, write: Write) -> None:
    write("proc/7/cmdline", "etcd\0--config-file=/etc/etcd.yml\0--data-dir=/ignored\0")
    write("proc/7/root/etc/etcd.yml", "name: m1\ndata-dir: '/of/the/file'  \nwal-dir: /w\n")

    assert command.configured_directories(files, 7) == command.ConfiguredDirectories(
        "/of/the/file", "/w"
    )


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        ("db", ""),
        ("0000000000000002-00000000000186a1.snap", ""),
        ("db.tmp.123456", "db.tmp"),
        ("0000000000abcdef.snap.db", "snap.db"),
        ("tmp123456", "tmp"),
        ("0000000000000002-00000000000186a1.snap.broken", "broken"),
    ],
)
def test_leftovers_are_distinguished_from_what_etcd_uses(name: str, kind: str) -> None:
    assert storage.leftover_kind(name) == kind


@pytest.mark.parametrize(
    ("names", "missing"),
    [
        pytest.param(["member/wal/0-0.wal"], [0.0], id="it has its data"),
        pytest.param(["member/snap/db"], [1.0], id="etcd began anew, and was refused"),
        pytest.param([], [1.0], id="an empty volume"),
    ],
)
def test_data_that_is_gone_is_seen(
    files: Files, tmp_path: Path, names: list[str], missing: list[float]
) -> None:
    for name in names:
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()

    seen = storage.wal_missing(files, storage.DataPaths(str(tmp_path), str(tmp_path)))

    assert [one.value for one in seen] == missing


def test_only_old_leftovers_count(files: Files, tmp_path: Path) -> None:
    folder = tmp_path / "member" / "snap"
    folder.mkdir(parents=True)
    for name, age in (("db.tmp.1", 3600), ("db.tmp.2", 10), ("db", 3600)):
        (folder / name).write_bytes(b"x" * 100)
        os.utime(folder / name, (1000.0 - age, 1000.0 - age))

    seen = tuple(storage.leftover_observations(files, str(tmp_path), 1000.0))

    assert values(seen, s.LEFTOVER_BYTES)["db.tmp"] == 100
    assert values(seen, s.LEFTOVER_FILES)["db.tmp"] == 1


# --- cgroups -----------------------------------------------------------------------------------


def of_cgroups(files: Files, cgroups: Cgroups) -> tuple[Observation, ...]:
    return (*cgroup.cgroup_observations(files, cgroups), *Throttling().observations(files, cgroups))


def test_cgroup_of_version_two_is_read(files: Files, write: Write) -> None:
    write("g/cpu.max", "50000 100000\n")
    write("g/cpu.stat", "usage_usec 5\nnr_periods 100\nnr_throttled 40\nthrottled_usec 2500000\n")
    write("g/memory.current", "1000\n")
    write("g/memory.max", "2000\n")
    write("g/memory.stat", "anon 600\nactive_file 100\ninactive_file 250\nslab_reclaimable 50\n")
    write("g/memory.events", "low 0\nmax 9\noom 1\noom_kill 1\n")
    write("g/io.pressure", "some avg10=0.00 avg60=0.00 avg300=0.00 total=1500000\nfull avg10=0\n")
    folder = str(Path(files.proc).parent / "g")

    seen = of_cgroups(files, {"": (folder,)})

    assert value(seen, s.CPU_LIMIT) == 0.5
    assert value(seen, s.CPU_THROTTLED) == 2.5
    assert (value(seen, s.CPU_PERIODS), value(seen, s.CPU_PERIODS_THROTTLED)) == (100, 40)
    assert values(seen, s.MEMORY_USED) == {"cgroup": 600}
    assert values(seen, s.MEMORY_LIMIT) == {"cgroup": 2000}
    assert values(seen, s.OOM_KILLS) == {"cgroup": 1}
    assert values(seen, s.CGROUP_PRESSURE) == {"io": 1.5}


def test_cgroup_of_version_one_is_read(files: Files, write: Write) -> None:
    write("c/cpu.cfs_quota_us", "5000\n")
    write("c/cpu.cfs_period_us", "100000\n")
    write("c/cpu.stat", "nr_periods 10\nnr_throttled 9\nthrottled_time 3000000000\n")
    write("m/memory.limit_in_bytes", "2000\n")
    write("m/memory.usage_in_bytes", "1500\n")
    write("m/memory.stat", "total_active_file 300\ntotal_inactive_file 200\n")
    write("m/memory.oom_control", "oom_kill_disable 0\nunder_oom 0\noom_kill 3\n")
    root = Path(files.proc).parent

    seen = of_cgroups(files, {"cpu": (f"{root}/c",), "memory": (f"{root}/m",)})

    assert (value(seen, s.CPU_LIMIT), value(seen, s.CPU_THROTTLED)) == (0.05, 3.0)
    assert values(seen, s.MEMORY_USED) == {"cgroup": 1000}
    assert values(seen, s.OOM_KILLS) == {"cgroup": 3}


def test_no_limit_is_no_observation(files: Files, write: Write) -> None:
    write("g/cpu.max", "max 100000\n")
    write("g/memory.current", "1000\n")
    write("g/memory.max", "max\n")
    write("m/memory.limit_in_bytes", "9223372036854771712\n")
    write("m/memory.usage_in_bytes", "1500\n")
    root = Path(files.proc).parent

    assert not of_cgroups(files, {"": (f"{root}/g",), "memory": (f"{root}/m",)})
    assert not of_cgroups(files, {"": (f"{root}/g",)})


def test_folders_of_cgroups_follow_the_mounts(files: Files, write: Write) -> None:
    top = f"{files.sys}/fs/cgroup"
    write(
        "proc/self/mountinfo",
        f"24 1 0:22 / {top}/memory rw - cgroup cgroup rw,memory\n"
        f"25 1 0:23 / {top}/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n"
        f"26 1 0:24 / {top}/unified rw - cgroup2 cgroup2 rw\n"
        f"27 1 0:25 /docker/c {top}/blkio rw - cgroup cgroup rw,blkio\n",
    )
    for root in ("memory", "cpu,cpuacct"):
        write(f"{top}/{root}/cgroup.sane_behavior", "0\n")
    for own in ("memory/a/b", "cpu,cpuacct", "unified/system.slice/etcd.service", "blkio"):
        write(f"{top}/{own}/cgroup.procs", "7\n")
    told = b"4:blkio:/docker/c\n3:memory:/a/b\n2:cpu,cpuacct:/\n0::/system.slice/etcd.service\n"

    assert cgroup_directories(files, 7, told) == {
        "blkio": (f"{top}/blkio",),
        "memory": (f"{top}/memory/a/b", f"{top}/memory/a"),
        "": (f"{top}/unified/system.slice/etcd.service", f"{top}/unified/system.slice"),
    }


@pytest.mark.parametrize(
    ("path", "own_root", "root_of_etcd", "found"),
    [
        pytest.param("/", "/", "", "sys/fs/cgroup", id="in the same container"),
        pytest.param("/../etcd", "/../..", "", "sys/fs/cgroup/b/etcd", id="the host's mount"),
        pytest.param("/../etcd", "/", "/../etcd", "proc/7/root/cg", id="etcd in a container"),
        pytest.param("/../etcd", "/", "/../..", "proc/7/root/cg/b/etcd", id="etcd on the host"),
        pytest.param("/../etcd", "/", "", "", id="no mount has it"),
    ],
)
def test_cgroup_is_found_from_a_private_namespace_or_is_unreadable(
    files: Files, write: Write, path: str, own_root: str, root_of_etcd: str, found: str
) -> None:
    for pid, root, point in (
        ("self", own_root, f"{files.sys}/fs/cgroup"),
        (7, root_of_etcd, "/cg"),
    ):
        write(f"proc/{pid}/mountinfo", root and f"1 1 0:2 {root} {point} rw - cgroup2 cgroup2 rw")
    write("sys/fs/cgroup/a/etcd/cgroup.procs", "8\n")
    write("sys/fs/cgroup/a/etcd/cpu.max", "90000 100000\n")
    directory = found or "sys/fs/etcd"  # where ".." leads outside the mount
    write(f"{directory}/cgroup.procs", "7\n")
    write(f"{directory}/cgroup.events", "populated 1\n")
    write(f"{directory}/cpu.max", "50000 100000\n")

    seen = of_cgroups(files, cgroup_directories(files, 7, f"0::{path}\n".encode()))

    assert values(seen, s.CPU_LIMIT) == ({"": 0.5} if found else {})
    assert files.denied == (set() if found else {"cgroup"})


def test_memory_is_compared_with_the_lower_limit_of_a_parent(files: Files, write: Write) -> None:
    write("sys/pod/etcd/memory.current", "1000\n")
    write("sys/pod/etcd/memory.max", "4000\n")
    write("sys/pod/memory.high", "1100\n")
    write("sys/pod/memory.events", "low 0\nhigh 7\n")

    seen = of_cgroups(files, {"": (f"{files.sys}/pod/etcd", f"{files.sys}/pod")})

    assert values(seen, s.MEMORY_LIMIT) == {"cgroup": 1100}


def test_throttling_does_not_jump_when_another_limit_takes_over(files: Files, write: Write) -> None:
    cgroups = {"": (f"{files.sys}/slice/unit", f"{files.sys}/slice")}
    write("sys/slice/unit/cpu.max", "50000 100000\n")
    write("sys/slice/cpu.max", "200000 100000\n")
    throttling, seen = Throttling(), []
    # The unit throttles, then neither, then the slice, and then the unit after its restart.
    for unit, of_slice in (
        ((100, 50), (9000, 900)),
        ((110, 50), (9010, 900)),
        ((120, 51), (9020, 909)),
        ((5, 5), (9030, 909)),
    ):
        for name, (periods, throttled) in (("slice/unit", unit), ("slice", of_slice)):
            write(f"sys/{name}/cpu.stat", f"nr_periods {periods}\nnr_throttled {throttled}\n")
        poll = tuple(throttling.observations(files, cgroups))
        seen += [[value(poll, n) for n in (s.CPU_LIMIT, s.CPU_PERIODS, s.CPU_PERIODS_THROTTLED)]]

    assert seen == [[0.5, 100, 50], [0.5, 110, 50], [2, 120, 59], [0.5, 125, 64]]


# --- the machine -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        (b"some avg10=1.95 avg60=1.54 total=15495274\nfull avg10=0 total=1\n", 15.495274),
        (b"", None),
        (b"some avg10=1.95\n", None),
    ],
)  # fmt: skip
def test_pressure_is_the_total(text: bytes, seconds: float | None) -> None:
    assert stall_seconds(text) == seconds


def test_disks_are_read(files: Files, write: Write) -> None:
    write("proc/diskstats", " 254 0 vda 11 5 14 71 138980 97213 9107880 68531 0 15836 82753 9\n")

    assert machine.read_diskstats(files) == {
        "vda": machine.Disk(9107880 * 512.0, 138980.0, 68.531, 15.836)
    }


def test_network_is_read_by_names_not_by_columns(files: Files, write: Write) -> None:
    write("proc/7/net/snmp", "Tcp: InSegs OutSegs RetransSegs\nTcp: 5 700 3\nUdp: A\nUdp: 1\n")
    write(
        "proc/7/net/dev",
        "Inter-|\n face |\n  eth0: 100 2 3 4 0 0 0 0 200 5 6 7 0 0 0 0\n"
        "    lo:1 1 1 1 0 0 0 0 1 1 1 1 0 0 0 0\n",
    )

    seen = tuple(machine.network_observations(files, 7))

    assert (value(seen, s.TCP_SENT), value(seen, s.TCP_RETRANSMITTED)) == (700, 3)
    assert (value(seen, s.NET_ERRORS), value(seen, s.NET_DROPS)) == (11, 13)


def test_kernel_without_pressure_has_none(files: Files, write: Write) -> None:
    write("proc/meminfo", "MemTotal: 1000 kB\nMemAvailable: 400 kB\n")

    seen = tuple(machine.machine_observations(files))

    assert files.denied == {"pressure"}
    assert values(seen, s.MEMORY_USED) == {"host": 600 * 1024.0}


def test_clock_state_is_readable_without_rights() -> None:
    (synced, error) = machine.clock_observations()

    assert synced.signal is s.CLOCK_SYNCED
    assert synced.value in (0.0, 1.0)
    assert isinstance(error.value, float)


# --- this very machine -------------------------------------------------------------------------

_LISTENS = """
import socket, sys, time
one = socket.create_server(("127.0.0.1", 0))
print(one.getsockname()[1], flush=True)
time.sleep(60)
"""


@pytest.fixture
def etcd(tmp_path: Path) -> Iterator[tuple[subprocess.Popen[str], int]]:
    """Give a process that is called etcd, and the port where it listens."""
    program = tmp_path / "etcd"
    program.symlink_to(Path(sys.executable).resolve())
    argv = [str(program), "-I", "-S", "-c", _LISTENS, f"--data-dir={tmp_path}"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        yield process, int(process.stdout.readline())
        process.kill()


def here(
    port: int, local: LocalProcesses | None = None, now: float = 0.0
) -> tuple[Observation, ...] | None:
    return (local or LocalProcesses()).read((ip_address("127.0.0.1"),), port, now)


@pytest.mark.system
def test_process_is_found_by_its_listening_socket(
    etcd: tuple[subprocess.Popen[str], int], tmp_path: Path
) -> None:
    process, port = etcd

    seen = here(port)

    assert seen
    assert value(seen, s.PROC_PID) == process.pid
    assert value(seen, s.PROC_STATE) in {"S", "R"}
    assert values(seen, s.FS_BYTES)["data"] == pytest.approx(
        os.statvfs(tmp_path).f_blocks * os.statvfs(tmp_path).f_frsize
    )


def test_sockets_of_other_namespaces_are_not_listed_for_a_loopback_address(tmp_path: Path) -> None:
    read = []

    class Watched(Files):
        def read(self, path: str, what: str = "", *, limit: int = 4096) -> bytes:
            read.append(path.removeprefix(f"{tmp_path}/"))
            return super().read(path, what, limit=limit)

    for pid, namespace in {"self": 1, "10": 1, "20": 2}.items():
        (tmp_path / pid / "ns").mkdir(parents=True)
        (tmp_path / pid / "ns/net").symlink_to(f"net:[{namespace}]")
        (tmp_path / pid / "comm").write_text("etcd\n")
    local = LocalProcesses(lambda: Watched(str(tmp_path)))

    assert here(2379, local) is None
    assert here(22379, local) is None
    assert sorted(read) == ["10/comm", "10/net/tcp", "10/net/tcp6", "20/comm"]


def test_nobody_is_found_where_somebody_else_listens() -> None:
    with socket.create_server(("127.0.0.1", 0)) as mine:
        assert here(mine.getsockname()[1]) is None


@pytest.mark.system
def test_stopped_and_ended_processes_are_seen_as_such(
    etcd: tuple[subprocess.Popen[str], int],
) -> None:
    process, port = etcd
    look = LocalProcesses()
    assert here(port, look)

    process.send_signal(19)  # SIGSTOP
    stopped = _until(lambda: here(port, look, 1.0), s.PROC_STATE, "T")
    process.kill()
    process.wait()
    gone = here(port, look, 2.0)

    assert stopped
    assert gone
    assert (value(gone, s.PROC_STATE), value(gone, s.PROC_PID)) == ("gone", 0.0)
    assert values(gone, s.FS_FREE)  # where it last sat is looked at all the same


@pytest.mark.system
def test_the_successor_of_a_process_is_searched_among_new_ones(
    etcd: tuple[subprocess.Popen[str], int], tmp_path: Path
) -> None:
    asked = []

    class Watched(Files):
        def link(self, path: str, what: str = "") -> str:
            asked.append(path)
            return super().link(path, what)

    def start(port: int) -> subprocess.Popen[str]:
        argv = [str(tmp_path / "etcd"), "-I", "-S", "-c", _LISTENS.replace(", 0)", f", {port})")]
        return subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)

    (process, port), look = etcd, LocalProcesses(Watched)
    with start(0) as beside:
        assert beside.stdout
        beside.stdout.readline()  # until it listens, it could still become the successor
        assert here(port, look)
        process.kill()
        process.wait()
        asked.clear()
        with start(port) as successor:
            assert successor.stdout
            successor.stdout.readline()
            seen = here(port, look, 2.0)
            successor.kill()
        beside.kill()

    assert seen
    assert value(seen, s.PROC_PID) == successor.pid
    assert not [path for path in asked if f"/{beside.pid}/" in path]


def _until(
    look: Callable[[], tuple[Observation, ...] | None], signal: s.Signal, wanted: str
) -> bool:
    deadline = time.monotonic() + HANG_S
    while time.monotonic() < deadline:
        if (seen := look()) and value(seen, signal) == wanted:
            return True
    return False


@pytest.mark.system
@pytest.mark.live
def test_a_look_costs_little(etcd: tuple[subprocess.Popen[str], int]) -> None:
    """The budget is 3 ms; 0.6 ms are usual. The best of several, since machines are shared."""
    look = LocalProcesses()
    here(etcd[1], look)
    costs = []
    for i in range(20):
        before = time.thread_time()
        here(etcd[1], look, float(i))
        costs.append(time.thread_time() - before)

    assert min(costs) < 0.003


def test_member_of_another_machine_is_looked_for_but_seldom(files: Files, write: Write) -> None:
    seats, elsewhere = ProcessMatcher(), ip_address("192.0.2.77")
    write("proc/7/comm", "etcd\n")

    assert seats.find(files, elsewhere, 2379, 0.0) is None
    asked = Path(files.proc, "7", "comm")
    asked.unlink()  # what is not looked at again is not missed
    assert seats.find(files, elsewhere, 2379, 1.0) is None


# --- the source --------------------------------------------------------------------------------


def source(
    exporters: dict[str, str] | None = None, look: LocalProcesses | None = None
) -> HostSource:
    return HostSource(FakePages(b""), exporters or {}, lambda _: ("m2",), look)


async def test_host_that_is_not_seen_gives_an_empty_reading() -> None:
    reading = await source().read("http://192.0.2.77:2379", 100.0)

    assert (reading.failure, reading.observations) == (None, ())


def test_member_that_was_not_found_needs_no_thread_until_the_next_search() -> None:
    local, address = LocalProcesses(), (ip_address("192.0.2.77"),)
    assert not local.is_known_remote(address, 2379, 100.0)

    assert local.read(address, 2379, 100.0) is None

    assert local.is_known_remote(address, 2379, 105.0)
    assert not local.is_known_remote(address, 2379, 131.0)


@pytest.mark.system
async def test_local_member_is_seen_through_proc(etcd: tuple[subprocess.Popen[str], int]) -> None:
    reading = await source().read(f"http://127.0.0.1:{etcd[1]}", 100.0)

    assert value(reading, s.HOST_VIEW) == "proc"


class Hangs(LocalProcesses):
    """A machine whose files do not answer until the test is over."""

    def __init__(self) -> None:
        super().__init__()
        self.over = Event()

    def read(self, *_: object) -> tuple[Observation, ...] | None:
        self.over.wait()
        return ()


async def test_read_that_hangs_is_not_started_again() -> None:
    machine = Hangs()
    one = source(look=machine)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.01):
            await one.read("http://192.0.2.77:2379", 100.0)

    reading = await one.read("http://192.0.2.77:2379", 101.0)
    machine.over.set()

    assert reading.failure is Failure.TIMEOUT


@pytest.mark.parametrize(
    ("argv", "environ", "file", "quota"),
    [
        ("/bin/etcd", "", "", 2**31),
        ("etcd --quota-backend-bytes 4096", "ETCD_QUOTA_BACKEND_BYTES=1", "", 4096),
        ("etcd", "ETCD_QUOTA_BACKEND_BYTES=8192", "", 8192),
        ("etcd --quota-backend-bytes=0", "", "", 2**31),
        ("etcd --quota-backend-bytes=0x10", "", "", None),
        ("etcd --config-file=/c --quota-backend-bytes=1", "", "quota-backend-bytes: 7\r\n", 7),
        ("etcd --config-file=/c", "", '{"quota-backend-bytes": 7}', None),
        ("etcd gateway start", "", "", None),
        ("haproxy", "", "", None),
    ],
)
def test_the_quota_of_a_process_is_never_guessed(files, write, argv, environ, file, quota):
    write("proc/7/cmdline", argv.replace(" ", "\0") + "\0")
    write("proc/7/environ", environ)
    write("proc/7/root/c", file)

    assert command.configured_quota(files, 7) == quota
