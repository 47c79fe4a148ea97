"""Updates timelines from the API of a running agent."""

import asyncio
import json
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from math import inf
from typing import Final
from urllib.parse import quote

import msgspec

from etcdscope.agent.views.shapes import ClustersObject, IncidentsObject, TrafficObject
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.http import HttpClient
from etcdscope.clients.net.http_pool import HttpAnswer
from etcdscope.model.incident import Event, EventKind, Incident
from etcdscope.model.public import contract, received
from etcdscope.model.public.reshaping import parse_iso_time
from etcdscope.model.public.retrospect import end_label, over_after
from etcdscope.model.records import replace
from etcdscope.tools.registry.objects import DiffObject, RegistryObject
from etcdscope.ui.top.keyspace import KeyspaceStatus
from etcdscope.ui.top.timeline import ClusterSnapshot, Timeline
from etcdscope.ui.web.handle import ONLY
from etcdscope.ui.web.same_version import UNLIKE_THIS_VERSION, USER_AGENT

INTERVAL: Final = 1.0  # seconds
TRAFFIC_INTERVAL: Final = 5.0  # as often as the agent scrapes
TIMEOUT: Final = 5.0
MOST_BYTES: Final = 16 << 20
# Growth is shown for a day, or else for an hour. Counts are about an hour apart.
GROWTH_PERIODS: Final = (24 * 3600.0, 3300.0)
# Incidents that ended within this many seconds before the start are listed too.
RECENT: Final = 3600.0
_BASE: Final = "/api/v1"


class AgentError(Exception):
    """The agent cannot be used. The message says how to correct the command."""


@dataclass(frozen=True, slots=True)
class AgentClient:
    """A running agent. ``clusters``: path of each one in the API, by name."""

    url: str
    http: HttpClient
    token: str
    clusters: dict[str, str]

    async def get(self, path: str) -> HttpAnswer:
        """Send a request. Errors: ``AgentError``; ``EtcdError`` if the agent cannot be reached."""
        headers = {"User-Agent": USER_AGENT}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        try:
            async with asyncio.timeout(TIMEOUT):
                answer = await self.http.get(
                    self.url + _BASE + path, max_bytes=MOST_BYTES, headers=headers
                )
        except TimeoutError:
            raise AgentError(f"{self.url} did not respond within {TIMEOUT:.0f} s.") from None
        if answer.status == HTTPStatus.UNAUTHORIZED:
            raise AgentError(
                f"the agent at {self.url} requires a token: set ETCDSCOPE_TOKEN, or"
                " use --token-file FILE."
            )
        return answer

    async def follow(self, timelines: Sequence[Timeline]) -> None:
        """Update the timelines until cancelled. Errors appear in the timeline and are retried."""
        async with asyncio.TaskGroup() as group:
            for timeline in timelines:
                timeline.keys = partial(self.keys, timeline.name)
                group.create_task(self._follow(timeline))

    async def _follow(self, timeline: Timeline) -> None:
        before: tuple[Incident, ...] = ()
        traffic, traffic_at = None, -inf
        while True:
            began = time.monotonic()
            try:
                if began - traffic_at >= TRAFFIC_INTERVAL:
                    traffic, traffic_at = await self._traffic(timeline.name), began
                answer = await self.get(f"{self.clusters[timeline.name]}/check")
                if answer.status == HTTPStatus.OK:
                    if timeline.now is None:
                        timeline.add_events(await self._earlier_events(timeline.name, answer.body))
                    before = _updated(timeline, answer.body, before, traffic)
                    timeline.trouble = ""
                else:
                    timeline.trouble = _refusal(answer)
            except (AgentError, EtcdError, ValueError) as error:
                timeline.trouble = f"no data from the agent: {_reason(error)}"
            await asyncio.sleep(max(began + INTERVAL - time.monotonic(), INTERVAL / 2))

    async def _earlier_events(self, name: str, first_state: bytes) -> list[Event]:
        """Return the start and end of recently closed incidents, if the agent has them."""
        state = contract.parse_check(first_state)
        since = max(parse_iso_time(state.at) - RECENT, 0.0)
        try:
            answer = await self.get(
                f"{self.clusters[name]}/incidents?state=closed&from={since:.3f}"
            )
            lines = msgspec.json.decode(answer.body, type=IncidentsObject).incidents
        except (AgentError, EtcdError, ValueError):
            return []  # a broken history must not hide the present
        names = {member.id: member.name for member in state.members}
        still_open = {line.incident for line in state.incidents}
        events = []
        for one in (received.incident(line, names) for line in lines):
            if one.closed_at is not None and one.id not in still_open:
                opened = replace(one, closed_at=None, note="")
                events.append(Event(EventKind.OPENED, one.opened_at, one.cluster, incident=opened))
                events.append(Event(EventKind.CLOSED, one.closed_at, one.cluster, incident=one))
        return sorted(events, key=lambda event: event.at)

    async def _traffic(self, name: str) -> TrafficObject | None:
        """Return None for a refusal. The request for the state then reports its reason."""
        answer = await self.get(f"{self.clusters[name]}/traffic")
        if answer.status != HTTPStatus.OK:
            return None
        return msgspec.json.decode(answer.body, type=TrafficObject)

    async def keys(self, name: str) -> KeyspaceStatus:
        """Return the agent's last key count of a cluster, and the growth within a day."""
        try:
            answer = await self.get(f"{self.clusters[name]}/registry")
            if answer.status != HTTPStatus.OK:
                return KeyspaceStatus(why=_refusal(answer))
            counted = msgspec.json.decode(answer.body, type=RegistryObject)
            return KeyspaceStatus(counted, await self._grown(name, parse_iso_time(counted.at)))
        except (AgentError, EtcdError, ValueError) as error:
            return KeyspaceStatus(why=f"No data from the agent: {_reason(error)}")

    async def _grown(self, name: str, at: float) -> DiffObject | None:
        for before in GROWTH_PERIODS:
            query = f"a={max(at - before, 0.0):.3f}&b={at + 1:.3f}"
            answer = await self.get(f"{self.clusters[name]}/registry/diff?{query}")
            if answer.status == HTTPStatus.OK:
                return msgspec.json.decode(answer.body, type=DiffObject)
        return None


@asynccontextmanager
async def agent(url: str, token: str = "") -> AsyncIterator[AgentClient]:
    """Connect to an agent and list its clusters. Errors: ``AgentError``."""
    url = url.rstrip("/")
    async with HttpClient() as http:
        found = AgentClient(url, http, token, {})
        try:
            answer = await found.get("/clusters")
        except EtcdError as error:
            raise AgentError(f"--agent {url}: {error.detail}") from None
        yield replace(found, clusters=_clusters(url, answer))


def _clusters(url: str, answer: HttpAnswer) -> dict[str, str]:
    if answer.status != HTTPStatus.OK:
        raise AgentError(f"--agent {url}: {_refusal(answer)}")
    try:
        listed = msgspec.json.decode(answer.body, type=ClustersObject).clusters
    except ValueError:
        raise AgentError(f"--agent {url} {UNLIKE_THIS_VERSION}.") from None
    keys = {one.name: one.key for one in listed}
    if not keys:
        raise AgentError(f"--agent {url} monitors no cluster.")
    if [*keys.values()] == [ONLY]:  # the default key, not a name
        keys = {"": ONLY}
    return {name: f"/clusters/{quote(key, safe='')}" for name, key in keys.items()}


def _refusal(answer: HttpAnswer) -> str:
    try:
        return str(json.loads(answer.body)["error"])
    except (ValueError, KeyError, TypeError):
        return f"the agent responds with {answer.status}."


def _updated(
    timeline: Timeline, body: bytes, before: Sequence[Incident], traffic: TrafficObject | None
) -> tuple[Incident, ...]:
    """Add a state to the timeline, and the events since the previous one."""
    state = contract.parse_check(body)
    at = parse_iso_time(state.at)
    now = received.incidents(state)
    timeline.add_events(_changes(timeline, before, now, at))
    spots = received.blind_spots(state)
    timeline.add(ClusterSnapshot(at, received.verdict(state), now, spots, traffic))
    timeline.clock_offset = time.time() - at
    return now


def _changes(
    timeline: Timeline, before: Sequence[Incident], now: Sequence[Incident], at: float
) -> list[Event]:
    old, new = {i.id: i for i in before}, {i.id: i for i in now}
    changes = []
    for ident, incident in new.items():
        was = old.get(ident)
        if was is None:
            changes.append((EventKind.OPENED, incident.opened_at, incident))
        elif (was.cause, was.severity, was.subject) != (
            incident.cause, incident.severity, incident.subject,
        ):  # fmt: skip
            changes.append((EventKind.CHANGED, at, incident))
    for ident, incident in old.items():
        if ident not in new:
            # While an incident recovers, its summary describes another finding that outlasts it.
            reported = timeline.events_of(ident, at)[-1:]
            summary = reported[0].incident.summary if reported else incident.summary
            note = f"{end_label(incident)} {over_after(incident, at)}."
            over = replace(incident, summary=summary, recovering=False, closed_at=at, note=note)
            changes.append((EventKind.CLOSED, at, over))
    return [Event(kind, when, one.cluster, incident=one) for kind, when, one in changes]


def _reason(error: Exception) -> str:
    """Return what went wrong, without the advice for a member of etcd that cannot be reached."""
    return error.detail.partition("; check")[0] if isinstance(error, EtcdError) else str(error)
