"""Reads a host's node_exporter."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from urllib.parse import urldefrag

from etcdscope.agent.sources.exposition import IncrementalParser
from etcdscope.agent.sources.pages import PageFetcher, fetch_page, page_url
from etcdscope.agent.sources.procfs.machine import HOST
from etcdscope.agent.sources.procfs.storage import DATA
from etcdscope.agent.sources.samples import MalformedError, SeriesCache
from etcdscope.agent.sources.series import SeriesNames
from etcdscope.model import signal as signals
from etcdscope.model.reading import Observation
from etcdscope.model.signal import Kind, Signal, Unit
from etcdscope.model.source import SourceName

# A host with many disks, CPUs and containers returns a megabyte.
MAX_BYTES = 8 << 20
# The default data directory of distribution packages, kubeadm and OpenShift, and that of RKE2 and
# k3s.
DEFAULT_DATA_DIRS = ("/var/lib/etcd", "/var/lib/rancher")

MetricValues = Mapping[str, Mapping[str, float]]  # by metric name, then by label value


def _series(name: str, by: str | None = None, where: tuple[tuple[str, str], ...] = ()) -> Signal:
    return Signal(name, Unit.NONE, Kind.GAUGE, SourceName.HOST, (name,), by, where)


# The metrics to read, grouped by the label that distinguishes their series.
SERIES = {
    name: _series(name, by)
    for by, names in {
        None: """
            node_pressure_cpu_waiting_seconds_total node_pressure_io_waiting_seconds_total
            node_pressure_memory_waiting_seconds_total node_timex_sync_status
            node_timex_maxerror_seconds node_vmstat_oom_kill node_memory_MemTotal_bytes
            node_memory_MemAvailable_bytes node_netstat_Tcp_OutSegs node_netstat_Tcp_RetransSegs
            node_network_receive_errs_total node_network_transmit_errs_total
            node_network_receive_drop_total node_network_transmit_drop_total
            """,
        "mountpoint": """
            node_filesystem_avail_bytes node_filesystem_size_bytes node_filesystem_files
            node_filesystem_files_free node_filesystem_readonly
            """,
        "device": """
            node_disk_written_bytes_total node_disk_writes_completed_total
            node_disk_write_time_seconds_total node_disk_io_time_seconds_total
            """,
        "mode": "node_cpu_seconds_total",
    }.items()
    for name in names.split()
}
# Metrics that map directly to one signal.
HOST_SIGNALS = {
    "node_timex_sync_status": signals.CLOCK_SYNCED,
    "node_timex_maxerror_seconds": signals.CLOCK_ERROR,
    "node_netstat_Tcp_OutSegs": signals.TCP_SENT,
    "node_netstat_Tcp_RetransSegs": signals.TCP_RETRANSMITTED,
}
FILE_SYSTEM_SIGNALS = {
    "node_filesystem_avail_bytes": signals.FS_FREE,
    "node_filesystem_size_bytes": signals.FS_BYTES,
    "node_filesystem_files": signals.FS_INODES,
    "node_filesystem_files_free": signals.FS_INODES_FREE,
    "node_filesystem_readonly": signals.FS_READ_ONLY,
}
DISK_SIGNALS = {
    "node_disk_written_bytes_total": signals.DISK_WRITTEN,
    "node_disk_writes_completed_total": signals.DISK_WRITES,
    "node_disk_write_time_seconds_total": signals.DISK_WRITE_SECONDS,
    "node_disk_io_time_seconds_total": signals.DISK_BUSY,
}


class Exporter:
    """One node_exporter. The URL's fragment may name the WAL directory: ``…:9100#/data/etcd``."""

    def __init__(self, http: PageFetcher, url: str) -> None:
        base_url, self._directory = urldefrag(url)
        self.url = page_url(base_url, "/metrics", {})
        self._http = http
        self._parser = IncrementalParser(SeriesCache(SeriesNames(SERIES)))
        self._devices: dict[str, str] = {}

    async def read(self) -> tuple[Observation, ...]:
        """Scrape the exporter. Errors: EtcdError, MalformedError."""
        response = await fetch_page(self._http, self.url, MAX_BYTES)
        metrics: dict[str, dict[str, float]] = {}
        for observation in self._parser.read(response.body):
            if isinstance(observation.value, (int, float)):
                metrics.setdefault(observation.signal.name, {})[observation.key] = observation.value
        if not metrics:
            raise MalformedError("it has no series node_*")
        return tuple(self._parse(metrics, response.body))

    def _parse(self, metrics: MetricValues, body: bytes) -> Iterator[Observation]:
        yield Observation(signals.HOST_VIEW, "node_exporter")
        yield from host_observations(metrics)
        mount = mount_of(metrics.get("node_filesystem_size_bytes", {}), self._directory)
        if mount is None:
            return
        for name, signal in FILE_SYSTEM_SIGNALS.items():
            if (value := metrics.get(name, {}).get(mount)) is not None:
                yield Observation(signal, value, DATA)
        if mount not in self._devices:
            self._devices[mount] = device_of(body, mount)
        disk = disk_of(self._devices[mount], metrics.get("node_disk_io_time_seconds_total", {}))
        if disk:
            yield Observation(signals.DISK_NAME, disk)
            for name, signal in DISK_SIGNALS.items():
                if (value := metrics.get(name, {}).get(disk)) is not None:
                    yield Observation(signal, value)


def host_observations(metrics: MetricValues) -> Iterator[Observation]:
    """Yield the host-wide observations: pressure, clock, CPU, memory and network."""

    def metric_value(name: str) -> float | None:
        return metrics.get(name, {}).get("")

    for resource in ("cpu", "io", "memory"):
        if (waited := metric_value(f"node_pressure_{resource}_waiting_seconds_total")) is not None:
            yield Observation(signals.PRESSURE, waited, resource)
    for name, signal in HOST_SIGNALS.items():
        if (value := metric_value(name)) is not None:
            yield Observation(signal, value)
    modes = metrics.get("node_cpu_seconds_total", {})
    for mode, signal in (("steal", signals.CPU_STOLEN), ("iowait", signals.CPU_IOWAIT)):
        if mode in modes:
            yield Observation(signal, modes[mode])
    if (kills := metric_value("node_vmstat_oom_kill")) is not None:
        yield Observation(signals.OOM_KILLS, kills, HOST)
    total, free = (
        metric_value("node_memory_MemTotal_bytes"),
        metric_value("node_memory_MemAvailable_bytes"),
    )
    if total and free is not None:
        yield Observation(signals.MEMORY_USED, total - free, HOST)
        yield Observation(signals.MEMORY_LIMIT, total, HOST)
    yield from _network_total(metric_value, signals.NET_ERRORS, "errs")
    yield from _network_total(metric_value, signals.NET_DROPS, "drop")


def _network_total(
    metric_value: Callable[[str], float | None], signal: Signal, counter: str
) -> Iterator[Observation]:
    values = [
        metric_value(f"node_network_{direction}_{counter}_total")
        for direction in ("receive", "transmit")
    ]
    known = [value for value in values if value is not None]
    if known:
        yield Observation(signal, sum(known))


def mount_of(mounts: Mapping[str, float], directory: str) -> str | None:
    """Return the mount point that probably holds etcd's data.

    If ``directory`` is given, its mount point is used. Otherwise a mount point with "etcd" in its
    name is preferred to those of the default data directories.
    """
    if directory:
        return _containing_mount(mounts, directory)
    named = [mount for mount in mounts if "etcd" in mount.rsplit("/", 1)[-1]]
    if named:
        return min(named, key=len)
    candidates = [mount for path in DEFAULT_DATA_DIRS if (mount := _containing_mount(mounts, path))]
    return max(candidates, key=len, default=None)


def _containing_mount(mounts: Mapping[str, float], path: str) -> str | None:
    parents = [m for m in mounts if path == m or path.startswith(m.rstrip("/") + "/")]
    return max(parents, key=len, default=None)


def device_of(body: bytes, mount: str) -> str:
    for line in re.findall(rb"^node_filesystem_size_bytes\{([^}\n]*)\}", body, re.MULTILINE):
        pairs: list[tuple[str, str]] = re.findall(
            r'\b(\w++)="([^"]*+)"', line.decode(errors="replace")
        )
        labels = dict(pairs)
        if labels.get("mountpoint") == mount:
            return labels.get("device", "")
    return ""


def disk_of(device: str, disks: Mapping[str, float] | Sequence[str]) -> str:
    """Return the disk that holds a device. If no name matches, fall back to a sole real disk."""
    name = device.rpartition("/")[2]
    if not device.startswith("/dev/"):
        return ""  # not a block device: tmpfs, NFS
    matching = [disk for disk in disks if name.startswith(disk)]
    real_disks = [d for d in disks if not d.startswith(("zram", "loop", "ram", "sr"))]
    return max(matching, key=len, default=real_disks[0] if len(real_disks) == 1 else "")
