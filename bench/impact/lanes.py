"""Runs trials side by side. Each lane has a control plane, and keeps it for its next trial."""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from pathlib import Path

from bench.impact.plan import Plan
from bench.impact.record import Record
from bench.impact.trial import run, stand_of
from etcdscope_lab.spec import LabError


async def run_all(
    plans: Sequence[Plan], folder: Path, lanes: int, done: Callable[[Record], None]
) -> dict[str, str]:
    """``lanes``: for each size of cluster. Return why trials have failed to run, by their names."""
    failures: dict[str, str] = {}
    queues = {size: deque(p for p in plans if p.members == size) for size in (3, 1)}
    # API servers take both cores while they start, which would disturb the trials of other lanes.
    sizes = [size for size, queue in queues.items() for _ in range(min(lanes, len(queue)))]
    all_up = asyncio.Barrier(len(sizes))

    async def lane(size: int) -> None:
        queue, is_first = queues[size], True
        while is_first or queue:
            async with stand_of(size) as stand:
                if is_first:
                    is_first = False
                    await all_up.wait()
                while queue:
                    plan = queue.popleft()
                    try:
                        record = await run(stand, plan, folder / plan.name)
                    except (LabError, RuntimeError) as error:
                        failures[plan.name] = str(error)
                        break  # the next trial gets a new control plane
                    done(record)

    async with asyncio.TaskGroup() as group:
        for size in sizes:
            group.create_task(lane(size))
    return failures
