"""Routes for the current state: all clusters, one cluster, and the event stream."""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from typing import Annotated, Any

from aiohttp import ClientConnectionResetError, web
from msgspec import Meta, Struct

from etcdscope.model.incident import Level
from etcdscope.model.public.contract import BlindSpotLine, CheckObject, check_object
from etcdscope.model.records import replace
from etcdscope.surfaces.symbols import WORST_FIRST
from etcdscope.surfaces.view.cluster import ClusterPresenter, blind_spot_lines
from etcdscope.surfaces.view.shapes import ClustersObject, ClusterView, TrafficObject
from etcdscope.surfaces.web.answers import EVENT_STREAM, Refusal
from etcdscope.surfaces.web.events import LISTENERS, Hub, Presenter, stream
from etcdscope.surfaces.web.routes import (
    UNKNOWN_CLUSTER,
    Call,
    NoQuery,
    Presenters,
    Route,
    one_of,
)

# Timeout of one write to an event stream. Slow clients are disconnected and reconnect.
WRITE_SECONDS = 10.0


class EventsQuery(Struct, frozen=True, forbid_unknown_fields=True):
    """``cluster``: only this cluster, with details; empty: a summary of all."""

    cluster: Annotated[str, Meta(max_length=300)] = ""


class BlindSpots(Struct, frozen=True, kw_only=True):
    """Data that is missing, and why."""

    blind_spots: tuple[BlindSpotLine, ...]


def fleet(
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
            query = replace(query, cluster=one_of(presenters, query.cluster).summary().key)
        return await listened(call.request, query, hub)

    yield Route("/clusters", "All clusters, the worst first.", clusters, ClustersObject)
    yield Route(
        "/events",
        "Live changes as server-sent events.",
        events,
        Any,
        EventsQuery,
        missing=UNKNOWN_CLUSTER,
        kind="text/event-stream",
    )


def routes(presenters: Presenters, now: Callable[[], float]) -> Iterator[Route]:
    """Yield the routes about one cluster."""

    async def cluster(call: Call[NoQuery]) -> ClusterView:
        return one_of(presenters, call.names["cluster"]).whole()

    async def check(call: Call[NoQuery]) -> bytes:
        return checked(one_of(presenters, call.names["cluster"]), now())

    async def blind_spots(call: Call[NoQuery]) -> BlindSpots:
        state = one_of(presenters, call.names["cluster"]).watched.state()
        return BlindSpots(blind_spots=blind_spot_lines(state))

    async def traffic(call: Call[NoQuery]) -> TrafficObject:
        return one_of(presenters, call.names["cluster"]).traffic()

    one = "/clusters/{cluster}"
    yield Route(one, "One cluster with all data.", cluster, ClusterView)
    yield Route(f"{one}/check", "The output of `etcdscope check --json`.", check, CheckObject)
    yield Route(f"{one}/traffic", "Requests, errors, latency, watchers.", traffic, TrafficObject)
    yield Route(f"{one}/blind-spots", "Missing data, and why.", blind_spots, BlindSpots)


def checked(presenter: ClusterPresenter, now: float) -> bytes:
    """Return the output of ``check --json``. Errors: Refusal, if there is no state."""
    state, trouble = presenter.watched.state(), presenter.watched.trouble()
    if state.verdict is None or trouble:
        raise Refusal(503, trouble or "No data yet.")
    return check_object(state.verdict, state.incidents, state.judged.blind_spots, now)


async def listened(request: web.Request, query: EventsQuery, hub: Hub) -> web.StreamResponse:
    """Send events until the client disconnects or is too slow."""
    if len(hub) >= LISTENERS:
        raise Refusal(503, f"Too many event streams ({LISTENERS}). Try again later.")
    last_id = request.headers.get("Last-Event-ID", "")
    valid = last_id.isascii() and last_id.isdecimal() and len(last_id) < 17
    answer = web.StreamResponse(headers=EVENT_STREAM)
    with hub.listening(query.cluster, int(last_id) if valid else None) as listener:
        try:
            await answer.prepare(request)
            async for data in stream(listener):
                async with asyncio.timeout(WRITE_SECONDS):
                    await answer.write(data)
        except (ClientConnectionResetError, ConnectionResetError):
            pass
        except TimeoutError:
            if request.transport:
                request.transport.abort()  # else the end of the response waits for the client too
    return answer
