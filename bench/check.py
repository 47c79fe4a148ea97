"""How long ``etcdscope check`` takes from cold, beside ``etcdctl endpoint status --cluster``.

    python -m bench.check               # 10 runs each, alternating, on a healthy local cluster
    python -m bench.check --before v0.3 # and that commit's `check`

All are timed as whole processes, from their start to their end, over one endpoint of a lab of
three members without load. Prints a Markdown table, and how it was taken.
"""

import argparse
import asyncio
import compileall
import os
import platform
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from bench.monitors import ETCDSCOPE, HERE, checkout
from etcdscope_lab.cluster import Lab
from etcdscope_lab.programs import find
from etcdscope_lab.spec import LabSpec

GOAL_S = 0.35


def timed(argv: Sequence[str]) -> tuple[float, float]:
    """Run to the end; return the seconds that passed and those of CPU."""
    began, before = time.monotonic(), os.times()
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    after = os.times()
    cpu = after.children_user + after.children_system
    return time.monotonic() - began, cpu - before.children_user - before.children_system


def spread(seconds: Sequence[float]) -> str:
    """Return median and range in words."""
    return f"{statistics.median(seconds):.2f} s ({min(seconds):.2f} to {max(seconds):.2f})"


def check_of(code: Path, endpoint: str) -> tuple[str, ...]:
    """Return the `check` of a checkout, compiled as pip installs it."""
    compileall.compile_dir(code / "src", quiet=2)
    return ("env", f"PYTHONPATH={code / 'src'}", ETCDSCOPE, "check", "--endpoints", endpoint)


async def compare(checkouts: Mapping[str, Path], runs: int, etcd: str) -> float:
    """Take the figures and print them; return the median seconds of the first checkout."""
    etcdctl = await asyncio.to_thread(find, "etcdctl", etcd)
    async with Lab.start(LabSpec(members=3, version=etcd, network="loopback")) as lab:
        where, status = lab.endpoints[0], ("endpoint", "status", "--cluster")
        commands = {name: check_of(code, where) for name, code in checkouts.items()}
        commands[f"etcdctl {' '.join(status)}"] = (*etcdctl.argv, "--endpoints", where, *status)
        for command in commands.values():  # files into the page cache, as on a monitoring host
            await asyncio.to_thread(timed, command)
        taken: dict[str, list[tuple[float, float]]] = {name: [] for name in commands}
        for _ in range(runs):
            for name, command in commands.items():
                taken[name].append(await asyncio.to_thread(timed, command))
        version = lab.version
    ours = statistics.median(wall for wall, _ in next(iter(taken.values())))
    print(
        "| | from cold to the verdict | CPU | the first row against this one |\n|---|---|---|---|"
    )
    for name, times in taken.items():
        wall, cpu = zip(*times, strict=True)
        ratio = ours / statistics.median(wall)
        print(f"| {name} | {spread(wall)} | {statistics.median(cpu):.2f} s | {ratio:.2f} |")
    print(
        f"\nMedian and range of {runs} runs each, alternating, of whole processes; three"
        f" members of etcd {version} on loopback, no load; Python {platform.python_version()},"
        f" {os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}. Goal: {GOAL_S} s."
    )
    return ours


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=10)
    parser.add_argument("--etcd", default="3.5", help="version of etcd and etcdctl")
    parser.add_argument("--before", help="a commit to compare with")
    asked = parser.parse_args()
    with ExitStack() as stack:
        checkouts = {"etcdscope check": HERE}
        if asked.before:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory())) / "before"
            before = stack.enter_context(checkout(asked.before, folder))
            checkouts[f"the same of {asked.before}"] = before
        return 0 if asyncio.run(compare(checkouts, asked.runs, asked.etcd)) <= GOAL_S else 1


if __name__ == "__main__":
    sys.exit(main())
