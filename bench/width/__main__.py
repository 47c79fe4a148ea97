"""The CPU and peak memory of each command and route, on a usual input and on ten times as much.

    python -m bench.width --before COMMIT      # about seven minutes
    python -m bench.width keys files --keep DIRECTORY

Needs GNU time, and jq for one peer. README.md beside this file has the method.
Exit code 1: a command or request of this checkout failed.
"""

import argparse
import asyncio
import compileall
import os
import sys
import tempfile
import time
from collections.abc import Awaitable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, ExitStack, nullcontext
from pathlib import Path

from bench.monitors import HERE, baseline
from bench.width.cases import CASES, NOT_TIMED, REPLAY, Case, Request
from bench.width.groups import GROUPS, Stage, When
from bench.width.measuring import Failed, Usage, time_command, time_program, time_request
from bench.width.report import THIS, Row, label, replay_speeds, results
from etcdscope_lab.programs import ProgramMissing


async def attempted(measuring: Awaitable[Usage], what: str) -> Usage | None:
    try:
        return await measuring
    except (Failed, ProgramMissing, TimeoutError) as error:
        print(f"{what}: {error!r}", file=sys.stderr)
        return None


async def measure(stage: Stage, case: Case, inputs: str) -> Row:
    def run(version: str, scale: int) -> Awaitable[Usage | None]:
        subject, what = stage.subjects[version, scale], f"{case.words} ({version}, {scale}×)"
        if isinstance(case, Request):
            return attempted(time_request(subject, case), what)
        return attempted(time_command(subject, case), what)

    keys, peer = sorted(stage.subjects, key=lambda key: key[1]), None
    if case.waits:
        usages = await asyncio.gather(*(run(*key) for key in keys))
    else:
        usages = [await run(*key) for key in keys]
    if not isinstance(case, Request) and case.peer:
        peer = await attempted(time_program(stage.subjects[keys[-1]], case.peer), case.peer)
    return Row(case, case.inputs or inputs, dict(zip(keys, usages, strict=True)), peer)


async def measure_group(
    name: str, stage: Stage, turn: AbstractAsyncContextManager[None]
) -> list[Row]:
    cases, rows = CASES[name], []
    first_request = next((one for one in cases if isinstance(one, Request)), None)
    for number, case in enumerate(cases):
        if case is first_request and stage.before_requests:
            await stage.before_requests()
        if not any(isinstance(one, Request) or "{agent}" in one.words for one in cases[number:]):
            await stage.agents.aclose()
        async with turn:
            began = time.monotonic()
            rows.append(await measure(stage, case, GROUPS[name].inputs))
        row = results(rows[-1:], list(stage.codes)).splitlines()[-1]
        print(f"{row} took {time.monotonic() - began:.1f} s", file=sys.stderr)
    await stage.close()
    return rows


async def measure_all(stages: Mapping[str, Stage]) -> list[Row]:
    """Measure one case at a time. The history has its turn as soon as it is recorded."""
    turn, rows = asyncio.Lock(), dict[str, list[Row]]()

    def named(when: When) -> list[str]:
        return [name for name in stages if GROUPS[name].when == when]

    async def prepare_and_measure(name: str) -> None:
        await GROUPS[name].prepare(stages[name])
        async with turn:
            rows[name] = await measure_group(name, stages[name], nullcontext())

    async with asyncio.TaskGroup() as background:
        for name in named("background"):
            background.create_task(prepare_and_measure(name))
        for name in named("meanwhile"):
            await GROUPS[name].prepare(stages[name])
        for name in named("meanwhile"):
            rows[name] = await measure_group(name, stages[name], turn)
    for name in named("afterwards"):
        await prepare_and_measure(name)
    return [row for name in stages for row in rows[name]]


async def run(names: Sequence[str], codes: Mapping[str, Path], folder: Path, seed: int) -> int:
    stages = {name: Stage(folder / name, codes, seed) for name in names}
    async with AsyncExitStack() as stack:
        for stage in stages.values():
            stage.folder.mkdir(parents=True, exist_ok=True)
            stack.push_async_callback(stage.close)
        rows = await measure_all(stages)
    print(results(rows, list(codes)), end="\n\n")
    for row in rows:
        if row.case is REPLAY:
            print(replay_speeds(row, stages["history"].seconds), end="\n\n")
    for words, reason in NOT_TIMED.items():
        print(f"- {label(words)} is not timed. {reason}")
    return int(any(row.failed for row in rows))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("groups", nargs="*", help=f"any of {', '.join(GROUPS)}; all by default")
    parser.add_argument("--before", metavar="COMMIT", help="also measure this commit")
    parser.add_argument("--seed", type=int, default=1, help="draws the logs, keys and rules")
    parser.add_argument("--keep", type=Path, help="a directory for the inputs and outputs")
    options = parser.parse_args()
    if unknown := set(options.groups) - set(GROUPS):
        parser.error(f"there is no group {', '.join(sorted(unknown))}")
    names = [name for name in GROUPS if name in (options.groups or GROUPS)]
    began, load = time.monotonic(), os.getloadavg()[0]
    with ExitStack() as stack:
        folder = options.keep or Path(stack.enter_context(tempfile.TemporaryDirectory()))
        codes = {THIS: HERE}
        if options.before:
            codes[options.before] = stack.enter_context(baseline(options.before))
        else:
            compileall.compile_dir(HERE / "src", quiet=2)
        code = asyncio.run(run(names, codes, folder.resolve(), options.seed))
    print(
        f"\nThe run took {time.monotonic() - began:.0f} s. The load average on {os.cpu_count()}"
        f" cores was {load:.1f} before, and {os.getloadavg()[0]:.1f} after."
    )
    return code


if __name__ == "__main__":
    sys.exit(main())
