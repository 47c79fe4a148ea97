"""An hour of an agent on a saturated core, beside a healthy cluster. Needs root.

    python -m bench.faults.busy_node.late_agent
    python -m bench.faults.busy_node.late_agent --minutes 5 --processes 32

Exit code 1: the chat got a message about etcd, or the run proves nothing, because the agent was on
time or the clients suffered.
"""

import argparse
import asyncio
import re
import shutil
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from statistics import fmean, quantiles
from typing import Final

import aiohttp
from tests.agent.sinks.fakes import receiving

from bench.faults.busy_node.trial import TrialOnHost
from bench.faults.overlap.clients import each_second, keep_writing
from bench.faults.overlap.plan import Plan
from bench.faults.overlap.run import Run, answer_at, save, write_json
from bench.faults.overlap.trial import Setup, background, lab_spec, read_chat
from etcdscope_lab.cluster import Lab
from etcdscope_lab.faults.neighbours import on_crowded_core

PLAN: Final = Plan(
    seed=0,
    members=3,
    etcd="3.5",
    heartbeat_ms=100,
    election_ms=1_000,
    rights=None,
    busy_core=True,
    check_after_seconds=0.0,
    faults=(),
)
REQUESTS_PER_SECOND: Final = 2.0
LAG_INTERVAL_SECONDS: Final = 10.0
# A smaller mean lag is that of any busy machine.
LATE_SECONDS: Final = 0.1
_LAG: Final = re.compile(r"^etcdscope_loop_lag_seconds (\S+)$", re.MULTILINE)
_ABOUT_THE_AGENT: Final = "cause=monitor-"


async def observe(seconds: float, processes: int, directory: Path) -> tuple[Run, list[float]]:
    """Return the run and samples of the agent's lag. ``repaired`` of the run is its start."""
    setup, lags = Setup(Path(sys.executable).parent, REQUESTS_PER_SECOND), list[float]()
    async with Lab.start(lab_spec(PLAN, setup)) as lab, receiving() as chat:
        run = Run(PLAN, tuple(member.name for member in lab.members))
        await lab.fault("crowded-core", processes=0)  # so that the agent starts in time
        trial = TrialOnHost(run, lab, setup, directory, on_crowded_core(lab))
        async with (
            background(keep_writing(lab, run.writes)),
            background(read_chat(chat, run.chat)),
            trial.agent(chat.url) as api,
        ):
            crowd = await lab.fault("crowded-core", processes=processes)
            run.repaired = time.time()
            async with background(_sample_lag(api.removesuffix("/api/v1"), lags)):
                await asyncio.sleep(seconds)
            run.ended = time.time()
            await lab.heal(crowd)
    return run, lags


async def _sample_lag(agent_url: str, lags: list[float]) -> None:
    while True:
        await asyncio.sleep(LAG_INTERVAL_SECONDS)
        with suppress(aiohttp.ClientError, TimeoutError):
            async with aiohttp.request("GET", f"{agent_url}/metrics") as response:
                lags += map(float, _LAG.findall(await response.text()))


def messages_about_etcd(run: Run) -> list[str]:
    return [message.text for message in run.chat if _ABOUT_THE_AGENT not in message.text]


def bad_seconds(run: Run) -> float:
    episodes = run.clients().bad_episodes(run.members, run.repaired, run.ended)
    return sum(ended - began for began, ended in episodes)


def figures(run: Run, lags: Sequence[float]) -> Iterator[str]:
    answers, percentiles = run.agent_answers(), quantiles(lags, n=100, method="inclusive")
    levels = Counter(answer_at(answers, at).level for at in each_second(run.repaired, run.ended))
    opened = Counter(
        f"{line['cause']} ({line['severity']})" for line in run.lines if line["event"] == "opened"
    )
    yield (
        f"lag of the agent, {len(lags)} samples: mean {fmean(lags):.2f} s,"
        f" median {percentiles[49]:.2f} s, p90 {percentiles[89]:.2f} s, longest {max(lags):.2f} s"
    )
    bad_writes = sum(write.is_bad for write in run.writes)
    yield f"bad writes: {bad_writes} of {len(run.writes)}; bad service: {bad_seconds(run):.0f} s"
    yield f"seconds at each level: {dict(levels)}"
    yield f"incidents: {dict(opened)}"
    yield f"messages: {len(run.chat)}, about etcd: {len(messages_about_etcd(run))}"
    yield from messages_about_etcd(run)


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="bench.faults.busy_node.late_agent",
        description=__doc__,
        formatter_class=argparse.RawTextHelpFormatter,
    )
    add = parser.add_argument
    add("--minutes", type=int, default=60)
    add("--processes", type=int, default=16, help="busy processes on the agent's core")
    add("--out", type=Path, default=Path("build/bench-busy-node"), help="directory of the results")
    options = parser.parse_args()
    if options.minutes < 1:
        parser.error("--minutes must be at least 1")
    directory = options.out.resolve() / "late-agent"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    run, lags = asyncio.run(observe(60 * options.minutes, options.processes, directory))
    save(run, directory)
    write_json(directory / "lags.json", lags)
    if len(lags) < 2:
        print(f"the agent did not report its lag; see {directory}")
        return 1
    print(*figures(run, lags), sep="\n")
    is_valid = fmean(lags) >= LATE_SECONDS and not bad_seconds(run)
    return 0 if is_valid and not messages_about_etcd(run) else 1


if __name__ == "__main__":
    sys.exit(main())
