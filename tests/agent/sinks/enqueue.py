"""Puts numbered messages until it is killed, and says which ones the queue has acknowledged."""

import asyncio
import sys
from pathlib import Path

from tests.agent.sinks.fakes import RealClock

from etcdscope.agent.sinks.queue import Queue
from etcdscope.agent.sinks.queue_file import QueueFile


async def main(path: Path) -> None:
    queue = Queue(RealClock(), file=QueueFile(path))
    async with asyncio.TaskGroup() as group:
        group.create_task(queue.run_writer())
        for number in range(1_000_000):
            queue.put("one" if number % 2 else "two", b"%d" % number)
            if number % 5 == 0:
                await queue.saved()
                sys.stdout.write(f"{number}\n")
                sys.stdout.flush()


asyncio.run(main(Path(sys.argv[1])))
