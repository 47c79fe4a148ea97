"""Checks `etcdscope bench` against etcdctl, fio and faults whose cause is known.

    python -m bench.loadtest etcdctl [--load xl]     # 60 s each; writes about 7 GB
    python -m bench.loadtest bottlenecks [--runs 5]  # needs root
    python -m bench.loadtest fio [--delay 0.02]      # needs strace

The exit code is 1 if a goal is missed.
"""

import argparse
import asyncio
import json
import resource
import signal
import sys
import tempfile
from asyncio.subprocess import DEVNULL, PIPE, Process
from contextlib import suppress
from typing import Any, Final

from etcdscope_lab import programs
from etcdscope_lab.cluster import Lab, LabSpec

BENCH: Final = (sys.executable, "-m", "etcdscope", "bench")
# etcdctl check perf: its rates, and keys of 276 bytes with values of 1,024 for 60 s.
RATES: Final = {"s": 150, "m": 1_000, "l": 8_000, "xl": 15_000}
AS_ETCDCTL: Final = ("--duration=60s", "--value-size=1031", f"--prefix={'k' * 256}")
# The right bottleneck, and the fault, its target and its options.
FAULTS: Final[dict[str, tuple[str, str, dict[str, float]] | None]] = {
    "disk": ("slow-disk", "leader", {"delay_s": 0.08}),
    "network": ("latency", "leader", {"delay_s": 0.04}),
    "cpu": ("cpu-quota", "leader", {"fraction": 0.04}),
    "client": None,
}


async def output_of(*command: str, starved: bool = False) -> tuple[bytes, float]:
    """Return what a command prints, and the CPU seconds of its whole process."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    process = await asyncio.create_subprocess_exec(
        *command, stdin=DEVNULL, stdout=PIPE, stderr=PIPE
    )
    starving = None
    if starved and process.stderr:
        await process.stderr.readline()  # the plan
        starving = asyncio.create_task(starve(process))
    output, errors = await process.communicate()
    if starving:
        await starving
    if not output:
        raise RuntimeError(errors.decode()[-1000:])
    return output, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


async def starve(process: Process) -> None:
    """Let a process run for a fifth of the time."""
    with suppress(ProcessLookupError):
        while process.returncode is None:
            process.send_signal(signal.SIGSTOP)
            try:
                await asyncio.sleep(0.12)
            finally:
                process.send_signal(signal.SIGCONT)
            await asyncio.sleep(0.03)


async def load_test(lab: Lab, *flags: str, starved: bool = False) -> tuple[dict[str, Any], float]:
    endpoints = f"--endpoints={','.join(lab.endpoints)}"
    output, cpu = await output_of(*BENCH, "--yes", "--json", endpoints, *flags, starved=starved)
    return json.loads(output), cpu


async def revision(lab: Lab) -> int:
    return int((await lab.call("kv/range", key="AA=="))["header"]["revision"])


async def beside_etcdctl(load: str, members: int) -> bool:
    etcdctl = programs.find("etcdctl", "3.5").argv
    spec = LabSpec(members=members, version="3.5", network="loopback", quota_bytes=8 << 30)
    async with Lab.start(spec) as lab:
        first = await revision(lab)
        endpoints = f"--endpoints={','.join(lab.endpoints)}"
        _, their_cpu = await output_of(*etcdctl, endpoints, "check", "perf", f"--load={load}")
        await lab.ready()
        second = await revision(lab)
        result, our_cpu = await load_test(lab, f"--rate={RATES[load]}", *AS_ETCDCTL)
        ours, theirs = await revision(lab) - second, second - first
    if result["stopped"]:
        print(result["stopped"])
        return False
    for name, writes, cpu in (("etcdctl", theirs, their_cpu), ("etcdscope", ours, our_cpu)):
        print(f"{name:10} {writes / 60:7.0f} writes/s {1e6 * cpu / writes:6.1f} µs of CPU each")
    cost = our_cpu / ours / (their_cpu / theirs)
    print(f"CPU ratio {cost:.2f} (goal: 0.25), throughput ratio {ours / theirs:.2f} (goal: 1)")
    print(f"reported {result['writes']} writes; the revision grew by {ours}")
    return cost <= 0.25 and ours >= theirs and result["writes"] == ours


async def bottlenecks(runs: int) -> bool:
    right = 0
    async with Lab.start(LabSpec(version="3.5")) as lab:
        for kind, fault in FAULTS.items():
            member = (await lab.fault(fault[0], fault[1], **fault[2])).members[0] if fault else ""
            for _ in range(runs):
                result, _ = await load_test(lab, "--rate=300", "--duration=3s", starved=not fault)
                found = result["bottleneck"]
                right += (named := (found["kind"], found["member"]) == (kind, member))
                print("right" if named else "WRONG", kind, member, result["verdict"], end=": ")
                print(found["summary"], result["stopped"], flush=True)
            await lab.heal()
            await lab.ready()
    print(f"{right} of {runs * len(FAULTS)} bottlenecks named (goal: 90 %)")
    return right >= 0.9 * runs * len(FAULTS)


async def beside_fio(delay: float) -> bool:
    inject = f"inject=fdatasync:delay_enter={round(1e6 * delay)}"
    slowed = ("strace", "-f", "--seccomp-bpf", "-e", "trace=fdatasync", "-e", inject)
    job = ("--rw=write", "--ioengine=sync", "--fdatasync=1", "--size=22m", "--bs=2300")
    fio = (*programs.find("fio").argv, "--name=wal", "--runtime=10", "--output-format=json", *job)
    with tempfile.TemporaryDirectory() as directory:
        report, _ = await output_of(*slowed, *fio, f"--directory={directory}")
        result, _ = await output_of(*slowed, *BENCH, "disk", directory, "--json")
    theirs = json.loads(report)["jobs"][0]["sync"]["lat_ns"]["percentile"]["99.000000"] / 1e9
    ours = json.loads(result)["latency"]["p99"]
    print(f"fdatasync p99: fio {1000 * theirs:.1f} ms, etcdscope {1000 * ours:.1f} ms")
    print(f"ratio {ours / theirs:.2f} (goal: 0.75 to 1.25)")
    return bool(0.75 <= ours / theirs <= 1.25)


async def main() -> bool:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("part", choices=("etcdctl", "bottlenecks", "fio"))
    parser.add_argument("--load", choices=RATES, default="xl")
    parser.add_argument("--members", type=int, default=3)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--delay", type=float, default=0.02)
    given = parser.parse_args()
    if given.part == "etcdctl":
        return await beside_etcdctl(given.load, given.members)
    return await (beside_fio(given.delay) if given.part == "fio" else bottlenecks(given.runs))


if __name__ == "__main__":
    sys.exit(not asyncio.run(main()))
