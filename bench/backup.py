"""`backup save` beside `etcdctl snapshot save`, on the same member and disk.

python -m bench.backup [--megabytes 1000] [--rounds 3]
"""

import argparse
import asyncio
import json
import os
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from etcdscope.etcd.clients import Clients
from etcdscope.etcd.settings import Access
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

VALUE_BYTES = 4000  # about the size of a Kubernetes object
PUTS_PER_TRANSACTION = 125


@dataclass(frozen=True)
class Measured:
    seconds: float
    peak_mb: float
    output: bytes


def measure(*command: str | Path) -> Measured:
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        assert process.stdout
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(output.decode())
    return Measured(time.monotonic() - began, usage.ru_maxrss * 1024 / 1e6, output)


async def fill(endpoint: str, megabytes: int) -> None:
    value = os.urandom(VALUE_BYTES)
    async with Clients(Access((endpoint,))).caller(endpoint, 60) as caller:
        for first in range(0, megabytes * 10**6 // VALUE_BYTES, PUTS_PER_TRANSACTION):
            numbers = range(first, first + PUTS_PER_TRANSACTION)
            puts = [{"request_put": {"key": b"/pods/%d" % n, "value": value}} for n in numbers]
            await caller.once("KV", "Txn", deadline_seconds=60, success=puts)


def compare(endpoint: str, rounds: int) -> None:
    etcdscope = (sys.executable, "-m", "etcdscope", "backup")
    etcdctl, target = find("etcdctl").argv, f"--endpoints={endpoint}"
    theirs, ours = [], []
    for number in range(1, rounds + 1):
        with TemporaryDirectory() as directory:
            theirs.append(measure(*etcdctl, target, "snapshot", "save", f"{directory}/etcdctl.db"))
        with TemporaryDirectory() as directory:
            ours.append(measure(*etcdscope, "save", directory, target, "--json"))
            if number == rounds:
                restore = measure(*etcdscope, "verify", "--restore", directory)
    reports = [json.loads(one.output) for one in ours]
    reference = median(one.seconds for one in theirs)
    print(f"{reports[0]['bytes'] / 1e6:.0f} MB, {reports[0]['keys']} keys, median of {rounds}")
    for what, seconds in (
        ("etcdctl snapshot save", reference),
        ("backup save: transfer and fsync", median(one["transfer_seconds"] for one in reports)),
        ("backup save: whole command", median(one.seconds for one in ours)),
        ("backup verify --restore (one run)", restore.seconds),
    ):
        print(f"{what:36}{seconds:6.2f} s {seconds / reference:6.2f} x")
    for what, runs in (("etcdctl", theirs), ("backup save", ours)):
        print(f"peak memory of {what}: at most {max(one.peak_mb for one in runs):.0f} MB")


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    os.environ["PATH"] = f"{find('etcdutl').path.parent}:{os.environ['PATH']}"
    async with Lab.start(LabSpec(members=1, network="loopback", quota_bytes=8 * 2**30)) as lab:
        await fill(lab.endpoints[0], arguments.megabytes)
        await asyncio.to_thread(compare, lab.endpoints[0], arguments.rounds)


if __name__ == "__main__":
    asyncio.run(main())
