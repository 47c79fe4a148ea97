"""`undelete` beside a loop of `etcdctl put`, or beside another installation, on the same member.

python -m bench.undelete [--keys 100000] [--megabytes 1000] [--puts 300] [--against PYTHON]

The loop is timed for --puts keys and extrapolated to all. --against names the Python of another
installation of etcdscope, such as the last release; the runs of both then alternate.
"""

import argparse
import asyncio
import os
import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import NamedTuple

from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope_lab.access import caller_of
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

PREFIX = b"/lost/"
VALUE_BYTES = 1000
OTHER_VALUE_BYTES = 4000  # about the size of a Kubernetes object
PUTS_PER_TRANSACTION = 125


class Cost(NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_mb: float


def measure(*command: str | Path) -> Cost:
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        assert process.stdout
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(output.decode())
    cpu_seconds = usage.ru_utime + usage.ru_stime
    return Cost(time.monotonic() - began, cpu_seconds, usage.ru_maxrss * 1024 / 1e6)


def undelete(python: str, *words: str) -> Cost:
    prefix = f"--prefix={PREFIX.decode()}"
    return measure(python, "-P", "-m", "etcdscope", "undelete", prefix, *words)


async def write_keys(lab: Lab, prefix: bytes, keys: int, value: bytes) -> None:
    async with caller_of(lab) as caller:
        for first in range(0, keys, PUTS_PER_TRANSACTION):
            numbers = range(first, min(first + PUTS_PER_TRANSACTION, keys))
            puts = [{"request_put": {"key": prefix + b"%d" % n, "value": value}} for n in numbers]
            await caller.once("KV", "Txn", deadline_seconds=60, success=puts)


async def delete_keys(lab: Lab, expected: int, *, compact: bool) -> int:
    """Return the last revision that had the keys."""
    async with caller_of(lab) as caller:
        answer = await caller.once("KV", "DeleteRange", key=PREFIX, range_end=prefix_end(PREFIX))
        if compact:
            await caller.once("KV", "Compact", revision=answer.header.revision, physical=True)
    assert answer.deleted == expected
    return int(answer.header.revision) - 1


async def compare(lab: Lab, snapshot: Path, arguments: argparse.Namespace) -> None:
    keys, value = arguments.keys, os.urandom(VALUE_BYTES // 2).hex()
    await write_keys(lab, PREFIX, keys, value.encode())
    other_keys = (arguments.megabytes * 10**6 - keys * VALUE_BYTES) // OTHER_VALUE_BYTES
    await write_keys(lab, b"/pods/", other_keys, os.urandom(OTHER_VALUE_BYTES))
    target = f"--endpoints={lab.endpoints[0]}"
    etcdctl = (*find("etcdctl").argv, target)
    measure(*etcdctl, "snapshot", "save", snapshot)
    megabytes = (await asyncio.to_thread(snapshot.stat)).st_size / 1e6
    print(f"{keys} keys of {VALUE_BYTES} bytes, snapshot of {megabytes:.0f} MB")
    if not arguments.against:
        puts = [measure(*etcdctl, "put", f"/loop/{n}", value) for n in range(arguments.puts)]
        loop_seconds = sum(one.seconds for one in puts) / len(puts) * keys
        print(f"loop of etcdctl put: {loop_seconds:.1f} s, extrapolated from {len(puts)} keys")
    pythons = [*filter(None, [arguments.against]), sys.executable]
    # A snapshot is needed only after a compaction; with the history, undelete also searches that.
    for case in arguments.cases:
        runs: list[list[Cost]] = [[] for _ in pythons]
        for _ in range(arguments.rounds):
            for python, costs in zip(pythons, runs, strict=True):
                revision = await delete_keys(lab, keys, compact=case == "snapshot")
                source = f"--from-revision={revision}"
                if case != "history":
                    source = f"--from-snapshot={snapshot}"
                costs.append(undelete(python, source, target, "--yes"))
        *others, own = (Cost(*map(median, zip(*costs, strict=True))) for costs in runs)
        print(f"{case}: {own.seconds:.1f} s, CPU {own.cpu_seconds:.1f} s, {own.peak_mb:.0f} MB")
        if others:
            ratios = (
                f"{name} {a / b:.2f}"
                for name, a, b in zip(own._fields, own, others[0], strict=True)
            )
            print(f"  as a ratio to the other installation: {', '.join(ratios)}")
        else:
            print(f"  {loop_seconds / own.seconds:.0f} times as fast as the loop")


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--puts", type=int, default=300)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--against", metavar="PYTHON")
    cases = ["history", "snapshot", "snapshot-and-history"]
    parser.add_argument("--cases", nargs="+", choices=cases, default=cases[:2])
    arguments = parser.parse_args()
    async with Lab.start(LabSpec(members=1, network="loopback", quota_bytes=8 * 2**30)) as lab:
        with TemporaryDirectory() as directory:
            await compare(lab, Path(directory, "snapshot.db"), arguments)


if __name__ == "__main__":
    asyncio.run(main())
