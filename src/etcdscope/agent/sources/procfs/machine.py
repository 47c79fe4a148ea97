"""Reads the whole machine: pressure, CPU time, memory, disks, network, clock."""

import ctypes
from collections.abc import Iterator, Mapping
from functools import cache

from msgspec import Struct

from etcdscope.agent.sources.procfs.files import Files, parse_counters
from etcdscope.agent.sources.procfs.pressure import stall_seconds
from etcdscope.agent.sources.procfs.process import ticks_per_second
from etcdscope.model import signal as signals
from etcdscope.model.reading import Observation

HOST = "host"
NO_PRESSURE = "pressure"  # reported as unreadable on a kernel without PSI
_SECTOR_BYTES = 512  # /proc/diskstats uses this unit regardless of the device's sector size


def machine_observations(files: Files) -> Iterator[Observation]:
    """Yield the machine-wide pressure, CPU, memory and clock observations."""
    for resource in ("cpu", "io", "memory"):
        seconds = stall_seconds(files.read(f"{files.proc}/pressure/{resource}"))
        if seconds is None:
            files.denied.add(NO_PRESSURE)
        else:
            yield Observation(signals.PRESSURE, seconds, resource)
    yield from _cpu(files.read(f"{files.proc}/stat"))
    memory = dict(parse_counters(files.read(f"{files.proc}/meminfo"), colon=True))
    if total := 1024.0 * memory.get("MemTotal", 0):
        yield Observation(signals.MEMORY_USED, total - 1024.0 * memory.get("MemAvailable", 0), HOST)
        yield Observation(signals.MEMORY_LIMIT, total, HOST)
    kills = dict(parse_counters(files.read(f"{files.proc}/vmstat"))).get("oom_kill")
    if kills is not None:
        yield Observation(signals.OOM_KILLS, float(kills), HOST)
    yield from clock_observations()


def _cpu(stat: bytes) -> Iterator[Observation]:
    lines = stat.splitlines()
    fields = lines[0].split() if lines else []
    if len(fields) > 8:  # cpu user nice system idle iowait irq softirq steal …
        yield Observation(signals.CPU_IOWAIT, int(fields[5]) / ticks_per_second())
        yield Observation(signals.CPU_STOLEN, int(fields[8]) / ticks_per_second())
        cpus = sum(1 for line in lines[1:] if line.startswith(b"cpu"))
        yield Observation(signals.CPUS, float(cpus))


# --- disks -------------------------------------------------------------------------------------


class Disk(Struct, frozen=True):
    """A device's counters since boot, from /proc/diskstats."""

    written: float  # bytes
    writes: float
    write_seconds: float
    busy_seconds: float


def read_diskstats(files: Files) -> Mapping[str, Disk]:
    """Return every block device by name (Documentation/admin-guide/iostats.rst)."""
    devices = {}
    for line in files.read(f"{files.proc}/diskstats").splitlines():
        fields = line.split()
        if len(fields) > 12:
            writes, sectors, write_ms, busy_ms = (int(fields[i]) for i in (7, 9, 10, 12))
            devices[fields[2].decode()] = Disk(
                float(sectors * _SECTOR_BYTES), float(writes), write_ms / 1000, busy_ms / 1000
            )
    return devices


def disk_observations(name: str, counters: Disk) -> Iterator[Observation]:
    yield Observation(signals.DISK_NAME, name)
    yield Observation(signals.DISK_WRITTEN, counters.written)
    yield Observation(signals.DISK_WRITES, counters.writes)
    yield Observation(signals.DISK_WRITE_SECONDS, counters.write_seconds)
    yield Observation(signals.DISK_BUSY, counters.busy_seconds)


# --- network -----------------------------------------------------------------------------------


def network_observations(files: Files, pid: int | str) -> Iterator[Observation]:
    """Yield the counters of a process's network namespace."""
    tcp = [line.split() for line in files.read(f"{files.proc}/{pid}/net/snmp").splitlines()]
    names, *values = [line[1:] for line in tcp if line[:1] == [b"Tcp:"]] or [[]]
    counters = dict(zip(names, values[0] if values else [], strict=False))
    if b"RetransSegs" in counters:
        yield Observation(signals.TCP_SENT, float(counters[b"OutSegs"]))
        yield Observation(signals.TCP_RETRANSMITTED, float(counters[b"RetransSegs"]))
    rows = files.read(f"{files.proc}/{pid}/net/dev").splitlines()[2:]
    interfaces = [fields for row in rows if len(fields := row.partition(b":")[2].split()) > 11]
    # The receive columns are bytes, packets, errs, drop and so on. The transmit columns repeat them
    # from index 8.
    if interfaces:
        yield Observation(
            signals.NET_ERRORS, float(sum(int(row[2]) + int(row[10]) for row in interfaces))
        )
        yield Observation(
            signals.NET_DROPS, float(sum(int(row[3]) + int(row[11]) for row in interfaces))
        )


# --- clock -------------------------------------------------------------------------------------

_UNSYNC = 0x0040  # STA_UNSYNC in include/uapi/linux/timex.h
_ERROR_STATE = 5  # TIME_ERROR in adjtimex(2)


class _Timex(ctypes.Structure):
    _fields_ = (
        ("modes", ctypes.c_uint),
        ("offset", ctypes.c_long),
        ("freq", ctypes.c_long),
        ("maxerror", ctypes.c_long),
        ("esterror", ctypes.c_long),
        ("status", ctypes.c_int),
        ("rest", ctypes.c_byte * 256),
    )


@cache
def _libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def clock_observations() -> Iterator[Observation]:
    """Yield the state of the kernel's clock; reading it needs no permissions."""
    timex = _Timex(modes=0)
    state = _libc().adjtimex(ctypes.byref(timex))
    if state >= 0:
        synced = state != _ERROR_STATE and not timex.status & _UNSYNC
        yield Observation(signals.CLOCK_SYNCED, float(synced))
        yield Observation(signals.CLOCK_ERROR, timex.maxerror / 1e6)
