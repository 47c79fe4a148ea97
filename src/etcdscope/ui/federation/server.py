"""The page and the API over several agents: each request about a cluster goes to its agent."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Final
from urllib.parse import quote

import aiohttp
from aiohttp import web
from aiohttp.typedefs import Handler

from etcdscope.agent.wiring.agent_address import AgentAddress
from etcdscope.model.records import replace
from etcdscope.ui.federation.agent import RemoteAgent, RemoteAgentError, blocks, whole
from etcdscope.ui.federation.clusters import Federation, RemoteCluster, renamed
from etcdscope.ui.federation.listings import (
    FederatedReceivers,
    federated_incidents,
    federated_months,
)
from etcdscope.ui.federation.metrics import merged
from etcdscope.ui.federation.silences import FederatedSilences
from etcdscope.ui.web import availability, fleet_incidents, recording
from etcdscope.ui.web.answers import EVENT_STREAM_HEADERS, Refusal, error
from etcdscope.ui.web.api import Api
from etcdscope.ui.web.clusters import (
    WRITE_TIMEOUT_SECONDS,
    EventsQuery,
    fleet_routes,
    stream_events,
)
from etcdscope.ui.web.control import NO_CONTROL, AgentControl
from etcdscope.ui.web.receivers import LocalReceivers
from etcdscope.ui.web.routes import BASE, find_cluster, parse_query
from etcdscope.ui.web.server import Served, serving_routes, ui_routes
from etcdscope.ui.web.silences import LocalSilences
from etcdscope.ui.web.write_access import require_write_access

# A chart or a past state takes its agent about a second, and others may wait for theirs.
ANSWER_SECONDS: Final = 60.0
METRICS_SECONDS: Final = 5.0
_ASKED: Final = ("Accept", "Accept-Encoding", "Content-Type", "If-None-Match", "Last-Event-ID")
_ANSWERED: Final = ("Cache-Control", "Content-Encoding", "ETag", "Vary")


class FederationServer:
    """A running server at ``url``, and the agents whose event streams it follows."""

    def __init__(self, url: str, federation: Federation) -> None:
        self.url = url
        self._federation = federation
        self._following: dict[RemoteAgent, asyncio.Task[None]] = {}

    async def follow(self, addresses: Sequence[AgentAddress]) -> None:
        """Follow exactly these agents. The streams of known ones are not interrupted."""
        federation = self._federation
        known = {agent.address: agent for agent in federation.agents}
        federation.agents = [known.get(one) or RemoteAgent(one) for one in addresses]
        for agent in self._following.keys() - set(federation.agents):
            self._following[agent].cancel()
            await asyncio.wait([self._following.pop(agent)])
            federation.drop(agent)
            await agent.close()
        for agent in federation.agents:
            if agent not in self._following:
                stream = agent.follow(partial(federation.take, agent))
                self._following[agent] = asyncio.create_task(stream)


@asynccontextmanager
async def serving_agents(
    listen: str,
    token: str,
    agents: Sequence[RemoteAgent],
    now: Callable[[], float],
    ready: Callable[[Served], None] | None = None,
    control: AgentControl = NO_CONTROL,
) -> AsyncIterator[FederationServer]:
    """Show the clusters of these agents until the block ends. Errors: ListenError."""
    all_ = Federation(agents, now)
    routes = [*_routes(all_, now, control)]
    async with serving_routes(listen, token, routes, all_.hub, ready, control=control) as url:
        server = FederationServer(url, all_)
        try:
            await server.follow([agent.address for agent in agents])
            yield server
        finally:
            await server.follow(())


def _routes(
    all_: Federation, now: Callable[[], float], control: AgentControl
) -> Iterator[web.RouteDef]:
    yield from ui_routes()
    yield web.get("/healthz", _healthz(all_))
    yield web.get("/metrics", _metrics(all_, control))
    yield web.get(f"{BASE}/events", _events(all_))
    own = {route.path: route for route in fleet_routes(all_.clusters, all_.hub, now)}
    own["/incidents"] = fleet_incidents.route(partial(federated_incidents, all_))
    own["/availability"] = availability.fleet_route(partial(federated_months, all_, now))
    silences = LocalSilences(control.outbox) if control.outbox else FederatedSilences(all_)
    receivers = LocalReceivers(control.outbox) if control.outbox else FederatedReceivers(all_)
    api = Api({}, {}, all_.hub, now, silences, receiver_backend=receivers, outbox=control.outbox)
    for route in api.routes:
        about_one = "{cluster}" in route.path or route.path == "/check"
        if about_one:
            handler = _forward(all_, writes=route.writes)
        else:
            handler = own.get(route.path, route).handler()
        yield web.route(route.method, BASE + route.pattern, handler)
    yield web.post(f"{BASE}/clusters/{{cluster}}/logs/{{member}}", _forward(all_, writes=True))


def _healthz(all_: Federation) -> Handler:
    async def healthz(_: web.Request) -> web.Response:
        if any(not agent.trouble for agent in all_.agents):
            return web.Response(text="ok\n")
        return web.Response(text="No agent responds.\n", status=503)

    return healthz


def _forward(all_: Federation, *, writes: bool = False) -> Handler:
    async def forward(request: web.Request) -> web.StreamResponse:
        try:
            if writes:
                require_write_access(request)
            names = [*all_.clusters]
            only = names[0] if len(names) == 1 else ""
            key = request.match_info.get("cluster", only)
            cluster = find_cluster(all_.clusters, key)
            rest = request.rel_url.raw_path.removeprefix(f"{BASE}/clusters/").partition("/")[2]
            path = f"{BASE}/clusters/{quote(cluster.own_key, safe='')}/{rest}".rstrip("/")
            if "cluster" not in request.match_info:
                path = f"{BASE}/check"
            return await _answer(request, cluster, key, path)
        except Refusal as refusal:
            return error(refusal.status, str(refusal))

    return forward


async def _answer(
    request: web.Request, cluster: RemoteCluster, key: str, path: str
) -> web.StreamResponse:
    """Return the answer of the cluster's agent. Errors: Refusal."""
    agent = cluster.agent
    if agent.trouble:
        raise Refusal(503, agent.trouble)
    headers = {name: request.headers[name] for name in _ASKED if name in request.headers}
    if cluster.own_key != key:
        headers.pop("Accept-Encoding", "")  # the key is replaced in the answer
    query = request.rel_url.raw_query_string
    try:
        async with asyncio.timeout(ANSWER_SECONDS):
            async with await agent.request(
                request.method, path + (f"?{query}" if query else ""), headers, await request.read()
            ) as answer:
                kept = {name: answer.headers[name] for name in _ANSWERED if name in answer.headers}
                if answer.content_type == recording.MEDIA_TYPE:
                    kept["Content-Type"] = recording.MEDIA_TYPE
                    return web.Response(
                        body=await whole(answer), status=answer.status, headers=kept
                    )
                # Never a page: it would run under this server's name.
                kept["Content-Type"] = "application/json"
                body = renamed(await whole(answer), cluster.own_key, key)
                return web.Response(body=body, status=answer.status, headers=kept)
    except TimeoutError:
        raise Refusal(504, f"{agent.address.name} did not respond in time.") from None
    except (RemoteAgentError, aiohttp.ClientError, OSError) as failure:
        raise Refusal(503, f"The agent does not respond: {agent.reason(failure)}.") from None


def _events(all_: Federation) -> Handler:
    async def events(request: web.Request) -> web.StreamResponse:
        """Stream all clusters, or the details of one as its agent does."""
        try:
            query = parse_query(request.query, EventsQuery)
            cluster = find_cluster(all_.clusters, query.cluster) if query.cluster else None
            if cluster:  # the request may have a former name
                query = replace(query, cluster=cluster.summary().key)
            if cluster is None or cluster.agent.trouble:
                return await stream_events(request, query, all_.hub)
            return await _streamed(request, cluster, query.cluster)
        except Refusal as refusal:
            return error(refusal.status, str(refusal))

    return events


async def _streamed(request: web.Request, cluster: RemoteCluster, key: str) -> web.StreamResponse:
    """Pass on the stream of the cluster's agent until either side ends it."""
    last = request.headers.get("Last-Event-ID", "")
    path = f"{BASE}/events?cluster={quote(cluster.own_key, safe='')}"
    response = web.StreamResponse(headers=EVENT_STREAM_HEADERS)
    try:
        async with await cluster.agent.request(
            "GET", path, {"Last-Event-ID": last} if last else {}
        ) as answer:
            await response.prepare(request)
            async for block in blocks(answer.content.readany):
                async with asyncio.timeout(WRITE_TIMEOUT_SECONDS):
                    await response.write(renamed(block, cluster.own_key, key) + b"\n\n")
    except TimeoutError:
        if request.transport:
            request.transport.abort()
    except (RemoteAgentError, aiohttp.ClientError, OSError) as failure:
        if not response.prepared:
            raise Refusal(503, cluster.agent.reason(failure)) from None
    return response


def _metrics(all_: Federation, control: AgentControl) -> Handler:
    async def scraped(agent: RemoteAgent) -> bytes:
        try:
            async with asyncio.timeout(METRICS_SECONDS):
                async with await agent.request("GET", "/metrics") as answer:
                    return await whole(answer)
        except (RemoteAgentError, aiohttp.ClientError, OSError):
            return b""

    async def metrics(_: web.Request) -> web.Response:
        names = [agent.address.name for agent in all_.agents]
        found = await asyncio.gather(*map(scraped, all_.agents))
        text = await asyncio.to_thread(
            merged, dict(zip(names, found, strict=True)), control.metrics()
        )
        return web.Response(body=text, headers={"Content-Type": "text/plain; version=0.0.4"})

    return metrics
