"""Time and memory of `logs` and `explain` on a large must-gather.

    python -m bench.bundle   # 2 GB, of which 100 MB are etcd's logs; about three minutes

The reference is `gzip -d` on the archive plus `logs` on etcd's unpacked files. All are measured as
whole processes.
"""

import argparse
import os
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from bench.logs import long_log

MEMBERS = ("master-0", "master-1", "master-2")
POD_BYTES, MANIFEST_BYTES, MANIFESTS_PER_POD = 1_000_000, 10_000, 9
ETCDSCOPE = (sys.executable, "-m", "etcdscope")


class Usage(NamedTuple):
    seconds: float
    cpu_seconds: float
    megabytes: float


def measure(*command: str | Path) -> Usage:
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        _, status, used = os.wait4(process.pid, 0)
    if status:
        raise SystemExit(f"{command} failed.")
    cpu_seconds = used.ru_utime + used.ru_stime
    return Usage(time.monotonic() - began, cpu_seconds, used.ru_maxrss * 1024 / 1e6)


def write_lines(path: Path, lines: Iterator[str], size_bytes: float) -> Path:
    with path.open("w") as file:
        while size_bytes > 0:
            size_bytes -= file.write(next(lines))
    return path


def write_bundle(path: Path, logs: list[Path], other_bytes: float) -> None:
    """Put etcd's logs last, so that the first lines of every other log must be examined."""
    lines = (
        line.replace('"caller":"', '"caller":"app/')
        for line in long_log("3.5.30.very-slow-disk-leader")
    )
    manifest = write_lines(path.with_name("manifest"), lines, MANIFEST_BYTES)
    log = write_lines(path.with_name("log"), lines, POD_BYTES - MANIFESTS_PER_POD * MANIFEST_BYTES)
    with tarfile.open(path, "w:gz", compresslevel=6, format=tarfile.GNU_FORMAT) as archive:
        for number in range(round(other_bytes / POD_BYTES)):
            pod = f"must-gather/namespaces/shop/pods/app-{number}"
            archive.add(log, f"{pod}/app/app/logs/current.log")
            for index in range(MANIFESTS_PER_POD):
                archive.add(manifest, f"{pod}/{index}.yaml")
        for file in logs:
            pod = f"must-gather/namespaces/openshift-etcd/pods/etcd-{file.stem}"
            archive.add(file, f"{pod}/etcd/etcd/logs/current.log")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=2000, help="a twentieth is etcd's")
    size_bytes = parser.parse_args().megabytes * 1e6
    etcd_bytes = size_bytes / 20
    with tempfile.TemporaryDirectory() as folder:
        bundle, lines = Path(folder, "bundle.tar.gz"), long_log("3.5.30.very-slow-disk-leader")
        logs = [
            write_lines(Path(folder, f"{name}.log"), lines, etcd_bytes / len(MEMBERS))
            for name in MEMBERS
        ]
        write_bundle(bundle, logs, size_bytes - etcd_bytes)
        unpack, files = measure("gzip", "-dc", bundle), measure(*ETCDSCOPE, "logs", *logs)
        rows = {
            "`gzip -d`": unpack,
            "`logs` on etcd's files": files,
            "`logs` on the bundle": measure(*ETCDSCOPE, "logs", bundle),
            "`explain` on the bundle": measure(*ETCDSCOPE, "explain", bundle),
        }
    print("| command | time | CPU | CPU relative to the first two | memory |\n" + "|---" * 5 + "|")
    for name, used in rows.items():
        ratio = used.cpu_seconds / (unpack.cpu_seconds + files.cpu_seconds)
        times = f"{used.seconds:.1f} s | {used.cpu_seconds:.1f} s"
        print(f"| {name} | {times} | {ratio:.2f} | {used.megabytes:.0f} MB |")


if __name__ == "__main__":
    main()
