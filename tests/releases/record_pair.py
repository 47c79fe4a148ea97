"""Records what an agent of a pair saves: silences, delivered messages and open threads."""

import asyncio
from contextlib import AsyncExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.clients.etcd.servers import free_ports
from tests.system.e2e.agents import Receiver, agent
from tests.system.e2e.test_pair import ENVIRON, call, has

from etcdscope.agent.sinks.pair.absence import FRESH_SECONDS


async def observe_as_pair(lab, data_dir):
    """Report a member of `lab` that is down to a chat, and then lose the partner."""
    chat, ports = Receiver(), free_ports(2)
    async with chat.open(), AsyncExitStack() as stack:

        async def start(directory, port, partner):
            flags = ("--data-dir", directory, "--slack", chat.url, "--notify-after", "3s")
            flags += ("--listen", f"127.0.0.1:{port}", "--partner", f"http://127.0.0.1:{partner}")
            started = agent(",".join(lab.endpoints), *flags, **ENVIRON)
            return await stack.enter_async_context(started)

        lost = await start(Path(stack.enter_context(TemporaryDirectory())), *ports)
        survivor = await start(data_dir, *reversed(ports))
        await call(lost, "/silences", {"matchers": ["cluster=x"], "seconds": 900, "comment": "x"})
        await has(survivor, "silences")
        await has(survivor, "open_threads")
        await lost.run.end()
        await asyncio.sleep(FRESH_SECONDS + 5)
        await survivor.run.end()
