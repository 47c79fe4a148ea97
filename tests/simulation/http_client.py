"""The HTTP pages of simulated members."""

import asyncio
import json
from email.utils import formatdate
from urllib.parse import parse_qs, urlsplit

from tests.simulation import responses
from tests.simulation.client import SimConnection
from tests.simulation.cluster import REQUEST_TIMEOUT_SECONDS, SimMember
from tests.simulation.world import World
from tests.virtual_time import T0

from etcdscope.clients.net.http_pool import HttpAnswer

# The source whose failure in a scenario's `blind` also applies to a page.
_SOURCES = {"/metrics": "metrics", "/version": "probe"}


class SimHttpClient:
    """Stands in for ``HttpClient``. No page needs a login."""

    def __init__(self, world: World) -> None:
        self._world = world

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_: object) -> None:
        """Nothing is held open."""

    async def get(self, url: str, **_: object) -> HttpAnswer:
        loop, parts = asyncio.get_running_loop(), urlsplit(url)
        sent_at = loop.time()
        connection = SimConnection(self._world, f"{parts.scheme}://{parts.netloc}")
        m = await connection.request(_SOURCES.get(parts.path, "raftvars"))
        status, body = await self._page(m, parts.path, parts.query)
        headers = {"date": formatdate(T0 + loop.time() + m.conditions.clock, usegmt=True)}
        seconds = loop.time() - sent_at
        return HttpAnswer(status, headers, body.encode(), seconds, seconds)

    async def _page(self, m: SimMember, path: str, query: str) -> tuple[int, str]:
        match "" if path in m.lacks else path:
            case "/metrics":
                return 200, responses.metrics_page(m)
            case "/version":
                return 200, json.dumps({"etcdserver": m.version})
            case "/health":
                reason = await self._why_unhealthy(m, parse_qs(query))
                health = {"health": "false" if reason else "true", "reason": reason}
                return 503 if reason else 200, json.dumps(health, separators=(",", ":"))
        return 404, "404 page not found\n"

    async def _why_unhealthy(self, m: SimMember, query: dict[str, list[str]]) -> str:
        """Check the alarms, the leader and a read, in etcd's order."""
        for kind, _ in m.alarms:
            if kind not in query.get("exclude", ()):
                return f"ALARM {kind}"
        if query.get("serializable") == ["true"]:
            return ""
        if not m.lead:
            return "RAFT NO LEADER"
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_SECONDS):
                await self._world.until(lambda: self._world.cluster.reads_linearizably(m))
        except TimeoutError:
            return "RANGE ERROR:etcdserver: request timed out"
        return ""
