"""The real API and web UI, behind a proxy that can hold the API's answers back."""

import asyncio
from contextlib import AsyncExitStack, suppress

import aiohttp
from aiohttp import web
from tests.clients.etcd.servers import free_port

from etcdscope.ui.web.server import serving

# A test may advance the browser's clock, which the agent's own heartbeats would not keep up with.
HEARTBEAT_S = 0.2


class SlowAgent:
    """While ``holds`` is set, each answer of the API waits for its event in ``held``."""

    def __init__(self, clusters, now):
        self.holds, self.held = False, []
        self._clusters, self._now, self._port = clusters, now, free_port()
        self.url = f"http://127.0.0.1:{self._port}/"
        self._stack = AsyncExitStack()

    async def __aenter__(self):
        await self.start()
        return self

    async def __aexit__(self, *_):
        await self.stop()

    async def start(self):
        enter = self._stack.enter_async_context
        self.server = await enter(serving("127.0.0.1:0", "", self._clusters, self._now))
        self._session = await enter(aiohttp.ClientSession(self.server.url, auto_decompress=False))
        runner = web.ServerRunner(
            web.Server(self._forward, handler_cancellation=True, access_log=None),
            shutdown_timeout=0.01,
        )
        await runner.setup()
        self._stack.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, "127.0.0.1", self._port).start()

    async def stop(self):
        await self._stack.aclose()

    def release(self):
        self.holds = False
        while self.held:
            self.held.pop().set()

    async def _forward(self, request):
        async with self._session.request(
            request.method,
            request.rel_url,
            headers=request.headers,
            data=await request.read() or None,
        ) as answer:
            if self.holds and request.path.startswith("/api/"):
                self.held.append(released := asyncio.Event())
                await released.wait()
            if answer.content_type != "text/event-stream":
                body = await answer.read()
                return web.Response(status=answer.status, headers=answer.headers, body=body)
            response = web.StreamResponse(headers={"Content-Type": answer.content_type})
            with suppress(ConnectionError, aiohttp.ClientError):
                await response.prepare(request)
                while not answer.content.at_eof():
                    await response.write(await _events_or_heartbeat(answer))
            return response


async def _events_or_heartbeat(answer):
    try:
        async with asyncio.timeout(HEARTBEAT_S):
            return await answer.content.readuntil(b"\n\n")
    except TimeoutError:
        return b":\n\n"
