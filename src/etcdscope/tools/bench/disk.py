"""Tests a disk as etcd's write-ahead log uses it: small appends, each followed by fdatasync."""

import errno
import fcntl
import os
import shutil
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from etcdscope.inputs.errors import SettingsError, reason_of
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import count, duration, size
from etcdscope.tools.bench.histogram import LatencyTimeline
from etcdscope.tools.bench.options import OnProgress
from etcdscope.tools.bench.results import BenchResult, Bottleneck
from etcdscope.tools.bench.safety import WAL_SEGMENT

# The block size of the fio job that is customary for etcd.
BLOCK_BYTES: Final = 2_300
# Fewer syncs cannot show that 99 % are fast.
FEWEST_SYNCS: Final = 100
_SYNC: Final = "fdatasync"
_IN_MEMORY: Final = ("tmpfs", "ramfs", "devtmpfs")


def measure_disk(
    directory: Path, seconds: float, target_p99: float, progress: OnProgress
) -> BenchResult:
    """Write to a file without a name, which also goes away if the process is killed.

    Errors: SettingsError.
    """
    timeline = LatencyTimeline(seconds)
    try:
        _check(directory)
        with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
            elapsed = _append(file.fileno(), seconds, timeline, progress)
    except OSError as error:
        raise SettingsError(f"{directory} cannot be tested: {reason_of(error)}.") from None
    latency = timeline.summary([_SYNC])
    result = BenchResult(
        at=time.time(),
        workload="disk",
        target_p99=target_p99,
        value_bytes=BLOCK_BYTES,
        rate=latency.count / elapsed,
        duration=elapsed,
        requests=latency.count,
        latency=latency,
        operations=timeline.operations(),
        timeline=timeline.intervals([_SYNC]),
    )
    measured = f"fdatasync takes {duration(latency.p99)} at p99 (target {duration(target_p99)})"
    if latency.p99 > target_p99:
        summary = f"The disk of {directory} is too slow for etcd: {measured}."
        return replace(result, verdict="fail", summary=summary, bottleneck=Bottleneck("disk"))
    if latency.count < FEWEST_SYNCS:
        return replace(result, summary="There were too few syncs for a p99. Raise --duration.")
    summary = f"The disk of {directory} is fast enough for etcd: {measured}."
    return replace(result, verdict="pass", summary=summary)


def _check(directory: Path) -> None:
    if (kind := _file_system(directory)) in _IN_MEMORY:
        raise SettingsError(f"{directory} is in memory ({kind}). Name a directory on etcd's disk.")
    # A member on this disk must still be able to allocate its next segment.
    if (free := shutil.disk_usage(directory).free) < 3 * WAL_SEGMENT:
        raise SettingsError(
            f"{directory} has {size(free)} free, but the test needs {size(3 * WAL_SEGMENT)}."
        )


def _file_system(directory: Path) -> str:
    device = directory.stat().st_dev
    with suppress(OSError):
        for line in Path("/proc/self/mountinfo").read_bytes().splitlines():
            if line.split()[2] == b"%d:%d" % (os.major(device), os.minor(device)):
                return line.partition(b" - ")[2].split()[0].decode()
    return ""


def _append(file: int, seconds: float, timeline: LatencyTimeline, progress: OnProgress) -> float:
    began, syncs, reported = time.monotonic(), 0, 0.0
    while True:
        offset = syncs % (WAL_SEGMENT // BLOCK_BYTES) * BLOCK_BYTES
        if not offset:
            _new_segment(file)
        os.pwrite(file, os.urandom(BLOCK_BYTES), offset)
        at = time.monotonic() - began
        if syncs and at >= seconds:
            return at
        _sync(file)
        timeline.add(_SYNC, min(at, seconds), time.monotonic() - began - at)
        syncs += 1
        if at > reported + 0.25:
            reported = at
            progress(at / seconds, f"{count(syncs)} syncs")


def _new_segment(file: int) -> None:
    """Preallocate as etcd does. Overwriting old blocks would be faster than what etcd gets."""
    os.ftruncate(file, 0)
    os.ftruncate(file, WAL_SEGMENT)
    if sys.platform != "darwin":
        try:
            os.posix_fallocate(file, 0, WAL_SEGMENT)
        except OSError as error:
            if error.errno not in (errno.EOPNOTSUPP, errno.EINVAL):
                raise
    os.fsync(file)


def _sync(file: int) -> None:
    if sys.platform == "darwin":
        fcntl.fcntl(file, fcntl.F_FULLFSYNC)
    else:
        os.fdatasync(file)
