"""One of the processes among which ``serve --workers`` splits the clusters."""

import asyncio
import pickle
from io import FileIO

from etcdscope.agent.sinks.relay import Relay, read_frame
from etcdscope.app import live


async def work(events: FileIO, reports: FileIO) -> None:
    """Be one worker until cancelled. ``events``, ``reports``: pipes to and from the supervisor."""
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), reports)
    assignment = pickle.loads(await read_frame(reader))  # noqa: S301  # of the process that started us
    pipe, _ = await loop.connect_write_pipe(asyncio.BaseProtocol, events)
    await live.work(assignment, Relay(pipe, reader))
