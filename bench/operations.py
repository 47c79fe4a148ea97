"""How long `fix` takes to end NOSPACE, and how long writes stall during `defrag`.

python -m bench.operations fix [--megabytes 256]
python -m bench.operations defrag [--megabytes 200]
"""

import argparse
import asyncio
import sys
import time
from tempfile import TemporaryDirectory

from etcdscope_lab.access import flags_of
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.programs import find
from etcdscope_lab.writes import (
    MB,
    VALUE_BYTES,
    WRITTEN,
    contents,
    fill,
    fragment,
    steady_writes,
    term_of,
)


async def timed(*command: str) -> float:
    start = time.monotonic()
    process = await asyncio.create_subprocess_exec(*command, stdout=sys.stderr)
    if await process.wait():
        raise SystemExit(f"{command[0]} ended with exit code {process.returncode}")
    return time.monotonic() - start


async def bench_fix(version: str, octets: int) -> None:
    async with Lab.start(LabSpec(version=version, tls=True, quota_bytes=octets)) as lab:
        await fill(lab, b"/data/", keys=octets // 5 // VALUE_BYTES)
        before = await contents(lab)
        with TemporaryDirectory() as snapshots:
            fix = ("fix", "--yes", "--snapshot-dir", snapshots, *flags_of(lab))
            seconds = await timed(sys.executable, "-m", "etcdscope", *fix)
        print(f"etcd {lab.version}, quota {octets // MB} MB, a fifth of it live: {seconds:.1f} s")
        print(f"all {len(before)} keys and values unchanged: {await contents(lab) == before}")


async def bench_defrag(version: str, octets: int) -> None:
    commands = {
        "etcdctl": (*find("etcdctl", version).argv, "defrag", "--cluster", "--command-timeout=5m"),
        "etcdscope": (sys.executable, "-m", "etcdscope", "defrag", "--yes", "--min-free=1MB"),
    }
    async with Lab.start(LabSpec(version=version, tls=True, load=LoadSpec(rate=10))) as lab:
        live = octets // 2 // VALUE_BYTES
        await fill(lab, b"/data/", keys=live, writes=live)
        print(f"etcd {lab.version}, 3 members of {octets // MB} MB, half of it live")
        for name, command in commands.items():
            await fragment(lab, octets // 2)
            term = await term_of(lab)
            async with steady_writes(lab) as writes:
                seconds = await timed(*command, *flags_of(lab))
            lost = writes.acknowledged.keys() - (await contents(lab, WRITTEN)).keys()
            print(
                f"{name:10} {seconds:5.1f} s; no write acknowledged for"
                f" {writes.longest_stall:.3f} s; slowest write {writes.slowest:.3f} s;"
                f" {len(writes.acknowledged)} acknowledged, {writes.failed} failed,"
                f" {len(lost)} lost; new terms: {await term_of(lab) - term}"
            )


def main() -> None:
    benchmarks = {"fix": (bench_fix, 256), "defrag": (bench_defrag, 200)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=benchmarks)
    parser.add_argument("--megabytes", type=int)
    parser.add_argument("--etcd", default="3.5")
    given = parser.parse_args()
    benchmark, megabytes = benchmarks[given.command]
    asyncio.run(benchmark(given.etcd, (given.megabytes or megabytes) * MB))


if __name__ == "__main__":
    main()
