"""What ``etcdscope registry changes`` costs on a long history, beside ``etcdctl watch --rev``.

    python -m bench.changes                        # a million revisions; 3 GB in /dev/shm
    python -m bench.changes --revisions 200000 --only-latency

Three real members start on a database that is written directly, because a million requests would
take minutes. Its values are Kubernetes objects in protobuf, with managedFields.

etcdctl is stopped once it has run as long as our command, because the members' work for it grows
with the square of the revisions. The clients' p99 is compared between phases that alternate, so
that what else the machine does falls on all of them. Prints rows of Markdown tables.
"""

import argparse
import asyncio
import json
import math
import os
import random
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from tests.clients.etcd.bolt.written import Put, Written, history

from bench.monitors import ETCDSCOPE
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.process_usage import cpu_seconds, peak_mb
from etcdscope_lab.programs import find

# The resource, its writer, how many objects it has, and its share of the writes.
KINDS = (
    ("leases", b"kubelet", 5_000, 50),
    ("pods", b"kube-controller-manager", 50_000, 30),
    ("configmaps", b"runaway-operator", 5, 15),
    ("widgets", b"widget-controller", 2_000, 5),
)
WRITES_PER_SECOND = 1_000
DELETED_SHARE = 0.02
DEFAULT_RATE = 20e6
LOAD = LoadSpec(rate=200, watches=0, leases=0)
IDLE_SECONDS, START_SECONDS = 6.0, 2.0
WATCHED_REVISIONS = 10_000  # with the revisions before them, the most that a watch reads


class Usage(NamedTuple):
    """``output``: the start of what was printed. ``keys``: the lines that are a key."""

    seconds: float
    cpu: float
    peak_mb: float
    etcd_cpu: float
    keys: int
    output: bytes


def field(number: int, content: bytes | int) -> bytes:
    """Encode a field of a protobuf message."""
    if isinstance(content, int):
        return varint(number << 3) + varint(content)
    return varint(number << 3 | 2) + varint(len(content)) + content


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def changes(revisions: int) -> Iterator[Put]:
    dice, versions = random.Random(7), defaultdict[bytes, int](int)
    began, values = int(time.time()) - revisions // WRITES_PER_SECOND, {}
    kinds = dice.choices(KINDS, [share for *_, share in KINDS], k=revisions)
    for number, (resource, manager, objects, _) in enumerate(kinds):
        index, at = dice.randrange(objects), began + number // WRITES_PER_SECOND
        key = f"/registry/{resource}/team-{index % 50}/object-{index:06}".encode()
        if objects > 5 and versions[key] and dice.random() < DELETED_SHARE:
            del versions[key]
            yield Put(key, None)
            continue
        if (manager, at) not in values:
            entry = field(1, manager) + field(4, field(1, at)) + field(7, field(1, b"f" * 80))
            stored = field(1, field(8, field(1, began)) + field(17, entry)) + field(2, b"s" * 250)
            values[manager, at] = b"k8s\0" + field(2, stored)
        versions[key] += 1
        yield Put(key, values[manager, at], versions[key])


async def fill(lab: Lab, revisions: int) -> int:
    """Replace the keys of all members, and return the size of the database."""
    await asyncio.gather(*(member.stop() for member in lab.members))
    paths = [member.data_dir / "member/snap/db" for member in lab.members]
    every = []
    for path in paths:
        with BoltFile(path) as file:
            every.append(
                {
                    name: [(one.key, file.value(one)) for one in file.bucket_ascending(name)]
                    for name in file.bucket_names()
                }
            )
    # Each member applies its log from this index on, so it must be one that all have.
    buckets = min(every, key=lambda one: dict(one[b"meta"]).get(b"consistent_index", b""))
    database = Written().database(buckets | {b"key": history([*changes(revisions)])})
    for path in paths:
        path.write_bytes(database)
    await asyncio.gather(*(member.start() for member in lab.members))
    await lab.ready()
    return len(database)


def run(lab: Lab, argv: Sequence[str], seconds: float = math.inf) -> Usage:
    """Run a program until it ends, or for so many seconds."""

    def etcd_cpu() -> float:
        return sum(cpu_seconds(member.pid or 0) for member in lab.members)

    began, before, peak = time.monotonic(), etcd_cpu(), 0.0
    with tempfile.TemporaryFile() as output, subprocess.Popen(argv, stdout=output) as process:
        while not os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            try:
                peak = peak_mb(process.pid)
            except AssertionError:  # it is just ending
                continue
            if time.monotonic() - began > seconds:
                process.terminate()
            time.sleep(0.05)
        took, usage = time.monotonic() - began, os.wait4(process.pid, 0)[2]
        output.seek(0)
        start, cpu = output.read(1 << 22), usage.ru_utime + usage.ru_stime
        output.seek(0)
        keys = sum(line.startswith(b"/registry/") for line in output)
    return Usage(took, cpu, peak, etcd_cpu() - before, keys, start)


def row(name: str, revisions: int, used: Usage) -> str:
    rates = " | ".join(f"{revisions / s:,.0f}" for s in (used.seconds, used.cpu + used.etcd_cpu))
    return (
        f"| {name} | {revisions:,} | {used.seconds:.1f} | {used.cpu:.1f} | {used.etcd_cpu:.1f} |"
        f" {rates} | {used.peak_mb:.0f} MB |"
    )


async def speed(lab: Lab, ours: Sequence[str], revisions: int) -> None:
    used = await asyncio.to_thread(run, lab, [*ours, "--rate=0"])
    summary = json.loads(used.output)
    assert summary["writes"] + summary["deletions"] == revisions, summary["notes"]
    follower = f"--endpoints={summary['of'].split()[0]}"
    watch = [*find("etcdctl", "3.5").argv, "watch", "--prefix", "", "--rev=2", follower]
    theirs = await asyncio.to_thread(run, lab, watch, used.seconds)
    print(summary["headline"])
    print("| | revisions | s | CPU s | etcd's CPU s | per s | per CPU s of both | peak memory |")
    print(row("`registry changes --rate 0`", revisions, used))
    print(row("`etcdctl watch --rev`", theirs.keys, theirs), flush=True)


async def latency(lab: Lab, ours: Sequence[str], rounds: int, db_bytes: int) -> None:
    load = await lab.start_load(LOAD)
    await asyncio.sleep(IDLE_SECONDS / 3)
    phases = defaultdict[str, list[tuple[float, float]]](list)
    for _ in range(rounds):
        for name in ("no command", "the whole history", "no command", "by a watch"):
            began = time.time()
            if name == "no command":
                await asyncio.sleep(IDLE_SECONDS)
            else:
                last = await lab.gateway.call(lab.endpoints[0], "kv/range", key="AA==")
                recent = int(last["header"]["revision"]) - WATCHED_REVISIONS
                flags = [f"--from-revision={recent}"] if name == "by a watch" else []
                # After the transfer the command only reads a file, which would dilute the result.
                seconds = math.inf if flags else START_SECONDS + db_bytes / DEFAULT_RATE
                await asyncio.to_thread(run, lab, [*ours, *flags], seconds)
            phases[name].append((began, time.time()))
    await asyncio.sleep(2.0)  # the load reports once a second
    requests = load.requests()

    def p99(spans: Sequence[tuple[float, float]]) -> float:
        took = [seconds for sent, seconds in requests if any(a <= sent < b for a, b in spans)]
        return statistics.quantiles(took, n=100)[-1]

    print("| phase | s | p99 | ratio | p99 of each phase, ms |")
    for name, spans in phases.items():
        each = ", ".join(f"{1000 * p99([span]):.1f}" for span in spans)
        seconds, ratio = sum(b - a for a, b in spans), p99(spans) / p99(phases["no command"])
        print(f"| {name} | {seconds:.0f} | {1000 * p99(spans):.1f} ms | {ratio:.2f} | {each} |")


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--revisions", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only-latency", action="store_true")
    asked = parser.parse_args()
    spec = LabSpec(3, "3.5", "loopback", directory=Path("/dev/shm"), quota_bytes=8 << 30)
    async with Lab.start(spec) as lab:
        db_bytes = await fill(lab, asked.revisions)
        print(f"{db_bytes / 1e6:.0f} MB; load average {os.getloadavg()}")
        ours = [ETCDSCOPE, "registry", "changes", "--json", f"--endpoints={lab.endpoints[0]}"]
        if not asked.only_latency:
            await speed(lab, ours, asked.revisions)
        if asked.rounds:
            await latency(lab, ours, asked.rounds, db_bytes)
        print(f"load average {os.getloadavg()}")


if __name__ == "__main__":
    asyncio.run(main())
