"""Runs the trials of a range of seeds: python -m bench.stops --first 100 --count 60. Needs root."""

import argparse
import asyncio
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from statistics import median

from bench.stops.states import draw
from bench.stops.trial import PROGRAM, Trial, run_trial
from etcdscope_lab.cluster import LabError


async def campaign(seeds: Iterable[int], lanes: int, program: Path, version: str) -> bool:
    """Print each trial and the totals; return whether all ran and kept the promise."""
    waiting = iter(seeds)
    trials: list[Trial] = []
    not_run: list[int] = []

    async def lane() -> None:
        for seed in waiting:
            try:
                trials.append(trial := await run_trial(draw(seed), program, version))
                print(f"seed {seed}: {trial.state}", *_details(trial), sep="\n  ", flush=True)
            except LabError as error:
                not_run.append(seed)
                print(f"seed {seed}: {draw(seed)}\n  NOT RUN: {error}", flush=True)

    await asyncio.gather(*(lane() for _ in range(lanes)))
    print(*_totals(trials), f"seeds that the lab could not run: {not_run or 'none'}", sep="\n")
    return not not_run and not any(trial.violations for trial in trials)


def _details(trial: Trial) -> Iterator[str]:
    for answer in trial.answers:
        pause = "" if answer.pause_s is None else f", writes paused {answer.pause_s:.1f} s"
        yield f"exit {answer.code} after {answer.seconds:.1f} s{pause}: {answer.summary}"
    yield from (f"VIOLATION: {sentence}" for sentence in trial.violations)


def _totals(trials: list[Trial]) -> Iterator[str]:
    answers = [answer for trial in trials for answer in trial.answers]
    healthy = sum(not trial.state.damages for trial in trials)
    broken = sum(bool(trial.violations) for trial in trials)
    yield f"{len(trials)} states, of which {healthy} healthy; {broken} with a violation"
    for code in sorted({answer.code for answer in answers}):
        seconds = [answer.seconds for answer in answers if answer.code == code]
        times = f"median {median(seconds):.1f} s, at most {max(seconds):.1f} s"
        yield f"exit code {code}: {len(seconds)} answers, {times}"
    if pauses := [answer.pause_s for answer in answers if answer.pause_s is not None]:
        times = f"median {median(pauses):.1f} s, at most {max(pauses):.1f} s"
        yield f"{len(pauses)} stops; longest pause of writes: {times}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=100, help="the first seed")
    parser.add_argument("--count", type=int, default=60)
    parser.add_argument("--lanes", type=int, default=3, help="clusters that run side by side")
    parser.add_argument("--program", type=Path, default=PROGRAM, help="another etcdscope to ask")
    parser.add_argument("--etcd", default="3.5")
    given = parser.parse_args()
    seeds = range(given.first, given.first + given.count)
    return 0 if asyncio.run(campaign(seeds, given.lanes, given.program, given.etcd)) else 1


if __name__ == "__main__":
    sys.exit(main())
