"""What watching costs: our CPU and memory beside Prometheus', and what etcd feels of it.

    python -m bench.cost                        # 120 s, then 181 slices: about 35 minutes
    python -m bench.cost --seconds 60 --pairs 5

On one real three-member cluster under load. First ``etcdscope watch --json``, ``etcdscope serve
--data-dir`` and a Prometheus that scrapes the same members every second run side by side, all from
the kernel's books (/proc). Then slices without anything and with one monitor alternate
(A B A C A D A B …): each is compared with the mean of the two A around it, so that a drift counts
on both sides. In B ``watch`` competes with etcd for the cores. In C it gets only those that are
idle, as if it had a host of its own: what is left comes from being polled. D has that Prometheus.
"""

import argparse
import asyncio
import json
import os
import platform
import random
import signal
import statistics
import sys
import tempfile
from asyncio.subprocess import DEVNULL, Process
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path
from urllib.parse import urlsplit

from bench.process_usage import cpu_seconds, kb
from etcdscope_lab.cluster import Lab
from etcdscope_lab.programs import find
from etcdscope_lab.spec import LabSpec, LoadSpec

LOAD = LoadSpec(rate=200)
# Start-up is not counted: imports, first connections, Prometheus' own WAL.
WARM_S = 10.0
NOBODY, WATCH, APART = "without", "with `watch`", "with `watch` on idle cores"
SCRAPED = "with Prometheus"
# Seconds before a slice: `watch` is calm after ten, and Prometheus finds its targets after five.
SETTLE_S = {NOBODY: 0.0, WATCH: 13.0, APART: 13.0, SCRAPED: 7.0}
BESIDE = (WATCH, APART, SCRAPED)
ETCDSCOPE = str(Path(sys.executable).with_name("etcdscope"))


# --- the kernel's books ----------------------------------------------------------------------


@dataclass(frozen=True)
class Memory:
    """In MB, 10^6 bytes. ``pss`` shares what several processes have in common."""

    rss: float
    pss: float
    peak: float

    @classmethod
    def of(cls, pid: int) -> "Memory":
        """Read it."""
        rollup = Path(f"/proc/{pid}/smaps_rollup").read_text()
        status = Path(f"/proc/{pid}/status").read_text()
        return cls(kb(rollup, "Rss"), kb(rollup, "Pss"), kb(status, "VmHWM"))


# --- who is measured -------------------------------------------------------------------------


@asynccontextmanager
async def process(*argv: str) -> AsyncIterator[Process]:
    """Run a program for the length of the block."""
    running = await asyncio.create_subprocess_exec(*argv, stdout=DEVNULL, stderr=DEVNULL)
    try:
        yield running
    finally:
        if running.returncode is None:
            running.send_signal(signal.SIGTERM)
        await running.wait()


def watch(lab: Lab) -> tuple[str, ...]:
    """Return the command that watches the lab."""
    return (ETCDSCOPE, "watch", "--json", "--endpoints", lab.endpoints[0])


def serve(lab: Lab, folder: Path) -> tuple[str, ...]:
    """Return the command of an agent that keeps history."""
    flags = ("--listen", "127.0.0.1:0", "--data-dir", str(folder / "agent"))
    return (ETCDSCOPE, "serve", "--json", "--endpoints", lab.endpoints[0], *flags)


def prometheus(lab: Lab, folder: Path, argv: Sequence[str], names: int = 1) -> tuple[str, ...]:
    """Return the command of a Prometheus that scrapes every member each second, by each name."""
    members = [{"targets": [urlsplit(url).netloc for url in lab.endpoints]}]
    jobs = [{"job_name": f"etcd{i}", "static_configs": members} for i in range(names)]
    config = folder / "prometheus.yml"
    config.write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}))
    return (
        *argv,
        f"--config.file={config}",
        f"--storage.tsdb.path={folder / 'prometheus'}",
        "--web.listen-address=127.0.0.1:0",
    )


# --- side by side ----------------------------------------------------------------------------


async def side_by_side(lab: Lab, seconds: float, folder: Path) -> None:
    """Print what each costs on the same cluster at the same time."""
    program = await asyncio.to_thread(find, "prometheus", "3.5")
    commands = {
        "`etcdscope watch --json`": watch(lab),
        "`etcdscope serve --data-dir`": serve(lab, folder),
        f"Prometheus {program.version}, 1 s": prometheus(lab, folder, program.argv),
    }
    async with AsyncExitStack() as stack:
        pids = {
            name: (await stack.enter_async_context(process(*argv))).pid
            for name, argv in commands.items()
        }
        await asyncio.sleep(WARM_S)
        before = {name: cpu_seconds(pid) for name, pid in pids.items()}
        await asyncio.sleep(seconds)
        spent = {name: cpu_seconds(pid) - before[name] for name, pid in pids.items()}
        memory = {name: Memory.of(pid) for name, pid in pids.items()}
    print(f"\n### Side by side, {seconds:.0f} s after {WARM_S:.0f} s of warming up\n")
    print("| | CPU, % of a core | CPU against Prometheus | RSS MB | PSS MB | peak RSS MB |")
    print("|---|---|---|---|---|---|")
    theirs = spent[list(pids)[-1]]
    for name in pids:
        held = memory[name]
        print(
            f"| {name} | {100 * spent[name] / seconds:.2f} | {spent[name] / theirs:.2f} ×"
            f" | {held.rss:.0f} | {held.pss:.0f} | {held.peak:.0f} |"
        )


# --- what etcd feels -------------------------------------------------------------------------


@dataclass(frozen=True)
class Slice:
    """One stretch: etcd's CPU in % of a core a member, the other's, the load's latencies in ms."""

    beside: str
    etcd_cpu: float
    other_cpu: float
    p50: float
    p99: float
    writes: int


async def take(lab: Lab, seconds: float, beside: str, argv: Sequence[str]) -> Slice:
    """Measure one slice, after things have settled."""
    async with AsyncExitStack() as stack:
        other = await stack.enter_async_context(process(*argv)) if argv else None
        await asyncio.sleep(SETTLE_S[beside])
        pids = [member.pid for member in lab.members if member.pid]
        since = datetime.now(UTC)
        before = sum(map(cpu_seconds, pids))
        other_before = cpu_seconds(other.pid) if other else 0.0
        await asyncio.sleep(seconds)
        spent = sum(map(cpu_seconds, pids)) - before
        other_spent = cpu_seconds(other.pid) - other_before if other else 0.0
        assert lab.load
        report = lab.load.report(since)
    share = 100 / seconds
    return Slice(
        beside,
        spent * share / len(pids),
        other_spent * share,
        1000 * (report.quantile(0.5) or 0.0),
        1000 * (report.quantile(0.99) or 0.0),
        report.ok,
    )


def against(slices: Sequence[Slice], beside: str, what: str) -> list[float]:
    """Return each slice of that kind against the mean of its two neighbours."""
    values = [float(getattr(one, what)) for one in slices]
    return [
        values[i] / statistics.mean((values[i - 1], values[i + 1]))
        for i, one in enumerate(slices)
        if one.beside == beside
    ]


async def felt(lab: Lab, pairs: int, seconds: float, folder: Path) -> None:
    """Print what etcd and its clients feel of being watched."""
    program = await asyncio.to_thread(find, "prometheus", "3.5")
    commands = {
        NOBODY: (),
        WATCH: watch(lab),
        APART: ("chrt", "--idle", "0", *watch(lab)),
        SCRAPED: prometheus(lab, folder, program.argv),
    }
    order = [NOBODY, *(kind for one in BESIDE * pairs for kind in (one, NOBODY))]
    slices = [await take(lab, seconds, beside, commands[beside]) for beside in order]

    def middle(what: str, beside: str) -> float:
        return statistics.median(float(getattr(s, what)) for s in slices if s.beside == beside)

    print(f"\n### What etcd feels: {pairs} slices of {seconds:.0f} s of each kind\n")
    print(f"| | {NOBODY} |", *(f"{beside} | ratio (95 %) |" for beside in BESIDE))
    print("|---|---|" + "---|---|" * len(BESIDE))
    for what, name in (
        ("etcd_cpu", "etcd's CPU, % of a core a member"),
        ("p50", "write latency p50, ms"),
        ("p99", "write latency p99, ms"),
        ("other_cpu", "CPU of the other process, %"),
    ):
        row = [name, f"{middle(what, NOBODY):.2f}"]
        for beside in BESIDE:
            row.append(f"{middle(what, beside):.2f}")
            row.append("" if what == "other_cpu" else _spread(against(slices, beside, what)))
        print(f"| {' | '.join(row)} |")
    bare = [one for one in slices if one.beside == NOBODY]
    same = [abs(a.p99 / b.p99 - 1) for a, b in pairwise(bare)]
    writes = statistics.median(one.writes for one in slices)
    print(
        f"\nMedians. About {writes:.0f} writes a slice; from one slice without anything to the next"
        f" the p99 differs by {100 * statistics.median(same):.0f} % (median)."
    )


def _spread(found: Sequence[float]) -> str:
    """Return the median and its 95 % confidence interval, by the bootstrap."""
    draw = random.Random(0)
    medians = [statistics.median(draw.choices(found, k=len(found))) for _ in range(2_000)]
    low, *_, high = statistics.quantiles(medians, n=40)
    return f"{statistics.median(found):.3f} ({low:.3f} to {high:.3f})"


async def main() -> None:
    """Take all figures and print them."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=120.0, help="side by side; 0: leave out")
    parser.add_argument("--pairs", type=int, default=30, help="slices with us; 0: leave out")
    parser.add_argument("--slice", type=float, default=6.0, help="seconds; the first is left out")
    parser.add_argument("--etcd", default="3.5")
    asked = parser.parse_args()
    spec = LabSpec(members=3, version=asked.etcd, network="loopback", load=LOAD)
    with tempfile.TemporaryDirectory(prefix="etcdscope-cost-") as folder:
        async with Lab.start(spec) as lab:
            print(
                f"Three members of etcd {lab.version} on loopback, {LOAD.rate:.0f} writes a second;"
                f" default cadences; Python {platform.python_version()}, {os.cpu_count()} cores,"
                f" load average before {os.getloadavg()[0]:.1f}."
            )
            if asked.seconds:
                await side_by_side(lab, asked.seconds, Path(folder))
            if asked.pairs:
                await felt(lab, asked.pairs, asked.slice, Path(folder))


if __name__ == "__main__":
    asyncio.run(main())
