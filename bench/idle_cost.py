"""What a calm cluster costs the agent: another commit, this one and Prometheus, side by side.

    python -m bench.idle_cost --before HEAD~5                # 10 clusters for a minute
    python -m bench.idle_cost --before v0.3 --clusters 20 --seconds 120

One real cluster of three members under light load stands for all of them: each agent monitors it
under many names, with connections, polls and detectors for each. Prometheus scrapes it every second
under as many names, without rules. All run at the same time, so that whatever else this machine
does slows all. CPU and memory come from the kernel's books.
"""

import argparse
import asyncio
import os
import subprocess
import tempfile
from asyncio.subprocess import DEVNULL
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from pathlib import Path

from bench.monitors import ETCDSCOPE, process, prometheus
from bench.process_usage import WITHOUT_PROC, cpu_seconds, resident_mb
from etcdscope_lab.cluster import Lab
from etcdscope_lab.programs import find
from etcdscope_lab.spec import LabSpec, LoadSpec

HERE = Path(__file__).parents[1]
# Imports, first connections and the fast polling of the first seconds.
WARM_S = 25.0


@contextmanager
def checkout(commit: str, folder: Path) -> Iterator[Path]:
    """Check out a commit beside this one for the length of the block."""
    git = ("git", "-C", str(HERE), "worktree")
    subprocess.run([*git, "add", "--quiet", "--detach", str(folder), commit], check=True)
    try:
        yield folder
    finally:
        subprocess.run([*git, "remove", "--force", str(folder)], check=True)


@asynccontextmanager
async def agent(code: Path, config: Path, *, remote: bool) -> AsyncIterator[int]:
    """Run the agent of a checkout for the length of the block; return its pid."""
    running = await asyncio.create_subprocess_exec(
        *(WITHOUT_PROC if remote else ()),
        *(ETCDSCOPE, "watch", "--json", "--config", str(config)),
        env={**os.environ, "PYTHONPATH": str(code / "src")},
        cwd=code,
        stdout=DEVNULL,
        stderr=DEVNULL,
    )
    try:
        yield running.pid
    finally:
        running.terminate()
        await running.wait()


async def compare(
    before: Path, clusters: int, seconds: float, folder: Path, *, remote: bool
) -> None:
    """Run all on the same cluster, and print what each spends."""
    async with AsyncExitStack() as stack:
        spec = LabSpec(members=3, network="loopback", load=LoadSpec(rate=20))
        lab = await stack.enter_async_context(Lab.start(spec))
        config = folder / "clusters.toml"
        entry = f'endpoints = ["{lab.endpoints[0]}"]\n'
        config.write_text("".join(f"[clusters.c{i}]\n{entry}" for i in range(clusters)))
        agents = (agent(code, config, remote=remote) for code in (before, HERE))
        pids = [await stack.enter_async_context(one) for one in agents]
        program = await asyncio.to_thread(find, "prometheus", "3.5")
        scraping = process(*prometheus(lab, folder, program.argv, clusters))
        pids.append((await stack.enter_async_context(scraping)).pid)
        await asyncio.sleep(WARM_S)
        began = [cpu_seconds(pid) for pid in pids]
        await asyncio.sleep(seconds)
        spent = [cpu_seconds(pid) - then for pid, then in zip(pids, began, strict=True)]
        memory = [resident_mb(pid) for pid in pids]
    print(f"{clusters} clusters of three for {seconds:.0f} s\n")
    print("| | before | after | Prometheus | after : before | after : Prometheus |")
    print("|---|---|---|---|---|---|")
    _print_row("CPU a cluster, % of a core", *(100 * one / seconds / clusters for one in spent))
    _print_row("RSS, MB", *memory)


def _print_row(what: str, before: float, after: float, theirs: float) -> None:
    figures = (before, after, theirs, after / before, after / theirs)
    print(f"| {what} | {' | '.join(f'{one:.3g}' for one in figures)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--before", required=True, help="the commit to compare with")
    parser.add_argument("--clusters", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=60.0)
    parser.add_argument(
        "--remote",
        action="store_true",
        help="as from another host: the agents do not see the members in /proc (as root)",
    )
    asked = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="etcdscope-calm-") as name:
        folder = Path(name)
        with checkout(asked.before, folder / "before") as before:
            asyncio.run(compare(before, asked.clusters, asked.seconds, folder, remote=asked.remote))


if __name__ == "__main__":
    main()
