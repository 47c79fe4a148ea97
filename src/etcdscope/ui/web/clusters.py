"""Routes for the current state: all clusters, one cluster, and the event stream."""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from typing import Annotated, Any

from aiohttp import ClientConnectionResetError, web
from msgspec import Meta, Struct

from etcdscope.agent.views.shapes import ClustersObject, ClusterView, TrafficObject
from etcdscope.model.incident import Level
from etcdscope.model.public.contract import BlindSpotLine, CheckObject, check_object
from etcdscope.model.records import replace
from etcdscope.output.terminal.symbols import WORST_FIRST
from etcdscope.ui.web.answers import EVENT_STREAM_HEADERS, Refusal
from etcdscope.ui.web.events import MAX_SUBSCRIBERS, Hub, Presenter, stream
from etcdscope.ui.web.presenter import ClusterPresenter, blind_spot_lines
from etcdscope.ui.web.routes import (
    UNKNOWN_CLUSTER,
    Call,
    NoQuery,
    Presenters,
    Route,
    find_cluster,
)

# Timeout of one write to an event stream. Slow clients are disconnected and reconnect.
WRITE_TIMEOUT_SECONDS = 10.0


class EventsQuery(Struct, frozen=True, forbid_unknown_fields=True):
    """``cluster``: only this cluster, with details; empty: a summary of all."""

    cluster: Annotated[str, Meta(max_length=300)] = ""


class BlindSpots(Struct, frozen=True, kw_only=True):
    """Data that is missing, and why."""

    blind_spots: tuple[BlindSpotLine, ...]


def fleet_routes(
    presenters: Mapping[str, Presenter], hub: Hub, now: Callable[[], float]
) -> Iterator[Route]:
    """Yield the routes about all clusters."""

    async def clusters(_: Call[NoQuery]) -> ClustersObject:
        rows = []
        for presenter in tuple(presenters.values()):
            rows.append(presenter.summary())
            await asyncio.sleep(0)  # with hundreds of clusters, evaluation has priority
        rows.sort(key=lambda row: (WORST_FIRST.index(Level(row.level)), row.key))
        return ClustersObject(at=now(), clusters=tuple(rows))

    async def events(call: Call[EventsQuery]) -> web.StreamResponse:
        query = call.query
        if query.cluster:
            query = replace(query, cluster=find_cluster(presenters, query.cluster).summary().key)
        return await stream_events(call.request, query, hub)

    yield Route("/clusters", "All clusters, the worst first.", clusters, ClustersObject)
    yield Route(
        "/events",
        "Live changes as server-sent events.",
        events,
        Any,
        EventsQuery,
        missing=UNKNOWN_CLUSTER,
        media_type="text/event-stream",
    )


def routes(presenters: Presenters, now: Callable[[], float]) -> Iterator[Route]:
    """Yield the routes about one cluster."""

    async def cluster(call: Call[NoQuery]) -> ClusterView:
        return find_cluster(presenters, call.names["cluster"]).whole()

    async def check(call: Call[NoQuery]) -> bytes:
        return check_json(find_cluster(presenters, call.names["cluster"]), now())

    async def blind_spots(call: Call[NoQuery]) -> BlindSpots:
        state = find_cluster(presenters, call.names["cluster"]).watched.state()
        return BlindSpots(blind_spots=blind_spot_lines(state))

    async def traffic(call: Call[NoQuery]) -> TrafficObject:
        return find_cluster(presenters, call.names["cluster"]).traffic()

    prefix = "/clusters/{cluster}"
    yield Route(prefix, "One cluster with all data.", cluster, ClusterView)
    yield Route(f"{prefix}/check", "The output of `etcdscope check --json`.", check, CheckObject)
    yield Route(f"{prefix}/traffic", "Requests, errors, latency, watchers.", traffic, TrafficObject)
    yield Route(f"{prefix}/blind-spots", "Missing data, and why.", blind_spots, BlindSpots)


def check_json(presenter: ClusterPresenter, now: float) -> bytes:
    """Return the output of ``check --json``. Errors: Refusal, if there is no state."""
    state, failure = presenter.watched.state(), presenter.watched.trouble()
    if state.verdict is None or failure:
        raise Refusal(503, failure or "No data yet.")
    return check_object(state.verdict, state.incidents, state.judged.blind_spots, now)


async def stream_events(request: web.Request, query: EventsQuery, hub: Hub) -> web.StreamResponse:
    """Send events until the client disconnects or is too slow."""
    if len(hub) >= MAX_SUBSCRIBERS:
        raise Refusal(503, f"Too many event streams ({MAX_SUBSCRIBERS}). Try again later.")
    last_id = request.headers.get("Last-Event-ID", "")
    valid = last_id.isascii() and last_id.isdecimal() and len(last_id) < 17
    response = web.StreamResponse(headers=EVENT_STREAM_HEADERS)
    with hub.subscribe(query.cluster, int(last_id) if valid else None) as subscriber:
        try:
            await response.prepare(request)
            async for data in stream(subscriber):
                async with asyncio.timeout(WRITE_TIMEOUT_SECONDS):
                    await response.write(data)
        except (ClientConnectionResetError, ConnectionResetError):
            pass
        except TimeoutError:
            if request.transport:
                request.transport.abort()  # else the end of the response waits for the client too
    return response
