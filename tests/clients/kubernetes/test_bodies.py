"""The session for API servers."""

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from etcdscope.clients.net.sessions import new_session


async def test_a_websocket_follows_no_redirect() -> None:
    asked = []

    async def redirect(request: web.BaseRequest) -> web.Response:
        asked.append(request.path)
        return web.Response(status=302, headers={"Location": "/pods/victim/exec"})

    async with RawTestServer(redirect) as server, new_session(1.0) as session:
        with pytest.raises(aiohttp.WSServerHandshakeError):
            await session.ws_connect(server.make_url("/pods/etcd/portforward"))

    assert asked == ["/pods/etcd/portforward"]
