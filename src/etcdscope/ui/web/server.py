"""The agent's HTTP server and its access control."""

import asyncio
import logging
import os
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import Final, NamedTuple

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError
from aiohttp.typedefs import Handler, Middleware

from etcdscope.agent.views.incident_history import IncidentHistory
from etcdscope.model.incident import Event
from etcdscope.model.source import STEADY_SCRAPE_SECONDS
from etcdscope.model.text.addresses import host_port, is_loopback
from etcdscope.runtime.threads import in_thread
from etcdscope.ui.web import assets
from etcdscope.ui.web.answers import DEFAULT_HEADERS, SECURITY_HEADERS, Refusal, error
from etcdscope.ui.web.api import Api
from etcdscope.ui.web.connections import IDLE_TIMEOUT_SECONDS, Connections, connection_limit
from etcdscope.ui.web.control import NO_CONTROL, AgentControl
from etcdscope.ui.web.events import Hub
from etcdscope.ui.web.exposition import exposition
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.presenter import ClusterPresenter
from etcdscope.ui.web.receivers import LocalReceivers
from etcdscope.ui.web.routes import BASE, Presenters, only_cluster
from etcdscope.ui.web.same_version import OTHER_VERSION_STATUS, REFUSAL, is_other_version
from etcdscope.ui.web.silences import LocalSilences
from etcdscope.ui.web.write_access import (
    JSON_MEDIA_TYPES,
    TOKENS,
    AgentTokens,
    directions_to_token,
    has_bearer_token,
    require_write_access,
)

# /healthz fails if the last evaluation is older; a steady cluster has one with each scrape.
STALE_SECONDS: Final = 2 * STEADY_SCRAPE_SECONDS
# Maximum size of a request with log lines.
MAX_BODY_BYTES: Final = 1024 * 1024
# A request with log lines must be complete within this time; so many may arrive at once.
BODY_TIMEOUT_SECONDS: Final = 30.0
MAX_CONCURRENT_UPLOADS: Final = 32


# (cluster key, events of one evaluation)
Publish = Callable[[str, Sequence[Event]], None]


def _is_server_error(record: logging.LogRecord) -> bool:
    """Do not log invalid HTTP requests: the client gets a 400."""
    failure = record.exc_info[1] if record.exc_info else None
    return not isinstance(failure, HttpProcessingError)


log = logging.getLogger(__name__)
log.addFilter(_is_server_error)


@dataclass(frozen=True, slots=True)
class Served:
    """The URL of the agent. ``caption(title, text, step, steps)``: shows a caption on the page."""

    url: str
    caption: Callable[[str, str, int, int], None]


class Server(NamedTuple):
    """A running server. ``add``: adds a cluster. ``shows``: whether a page shows it, by its key."""

    url: str
    publish: Publish
    add: Callable[[ClusterHandle], None]
    shows: Callable[[str], bool]
    remove: Callable[[Sequence[str]], None]


class ListenError(Exception):
    """The agent cannot listen on this address. The message says what to change."""


@asynccontextmanager
async def serving(
    listen: str,
    token: str,
    watched: Sequence[ClusterHandle],
    now: Callable[[], float],
    ready: Callable[[Served], None] | None = None,
    control: AgentControl = NO_CONTROL,
) -> AsyncIterator[Server]:
    """Serve until the block ends. Errors: ListenError."""
    presenters: dict[str, ClusterPresenter] = {}
    histories: dict[str, IncidentHistory] = {}

    def add(one: ClusterHandle) -> None:
        presenters[one.key], histories[one.key] = ClusterPresenter(one), one.new_incident_history()

    for one in watched:
        add(one)
    hub = Hub(presenters, now)

    def publish(key: str, events: Sequence[Event]) -> None:
        if events:
            hub.publish(key, histories[key].publish(events))

    def remove(keys: Sequence[str]) -> None:
        for key in keys:
            del presenters[key], histories[key]
        hub.forget(keys)

    routes = _routes(presenters, histories, hub, now, control)
    async with serving_routes(listen, token, routes, hub, ready, control=control) as url:
        yield Server(url, publish, add, hub.shows, remove)


@asynccontextmanager
async def serving_routes(
    listen: str,
    token: str,
    routes: Sequence[web.RouteDef],
    hub: Hub,
    ready: Callable[[Served], None] | None = None,
    *,
    control: AgentControl = NO_CONTROL,
) -> AsyncIterator[str]:
    """Answer requests until the block ends; yields the URL.

    ``listen``: host:port, or ``unix:PATH``. Addresses other than loopback require a token. Errors:
    ListenError.
    """
    host, port = listen_address(listen, token)
    tls = control.certificate.context if control.certificate else None
    connections = Connections(connection_limit(tls=bool(tls)), tls)
    guard = _guard(connections.allow)
    app = web.Application(middlewares=[guard], client_max_size=MAX_BODY_BYTES)
    app[TOKENS] = AgentTokens(token, control.write_token, control.generated)
    if control.follow_tokens:
        control.follow_tokens(partial(_use_tokens, app[TOKENS], connections))
    app.on_response_prepare.append(_add_headers)
    app.add_routes(routes)
    async with _running(app) as server, AsyncExitStack() as stack:
        try:
            address = await stack.enter_async_context(connections.listen(server, host, port))
        except OSError as failure:
            code = failure.errno or 0  # negative for a name that does not resolve
            reason = os.strerror(code) if code > 0 else failure.strerror or str(failure)
            raise ListenError(f"Cannot listen on {listen}: {reason.lower()}.") from failure
        await stack.enter_async_context(hub.running())
        url = listen if listen.startswith("unix:") else _url(*address, tls=bool(tls))
        if ready:
            ready(Served(url, hub.caption))
        yield url


def _use_tokens(tokens: AgentTokens, connections: Connections, read: str, write: str) -> None:
    if (tokens.read, tokens.write) != (read, write):
        tokens.read, tokens.write = read, write
        connections.close_allowed()  # an event stream is authorized only when it starts


@asynccontextmanager
async def _running(app: web.Application) -> AsyncIterator[web.Server]:
    """Yield the HTTP server; a request whose client has left is cancelled."""
    runner = web.AppRunner(
        app,
        access_log=None,
        shutdown_timeout=1.0,
        logger=log,
        handler_cancellation=True,
        keepalive_timeout=IDLE_TIMEOUT_SECONDS,
    )
    await runner.setup()
    assert runner.server
    try:
        yield runner.server
    finally:
        await runner.cleanup()


def _routes(
    presenters: Presenters,
    histories: Mapping[str, IncidentHistory],
    hub: Hub,
    now: Callable[[], float],
    control: AgentControl,
) -> list[web.RouteDef]:
    silences, receivers = LocalSilences(control.outbox), LocalReceivers(control.outbox)
    api = Api(
        presenters, histories, hub, now, silences, receiver_backend=receivers, outbox=control.outbox
    )
    return [
        *ui_routes(),
        web.get("/healthz", _healthz(presenters, now)),
        web.get("/metrics", _metrics(presenters, control)),
        *(web.route(one.method, BASE + one.pattern, one.handler()) for one in api.routes),
        web.post(f"{BASE}/logs/{{member}}", _logs(presenters)),
        web.post(f"{BASE}/clusters/{{cluster}}/logs/{{member}}", _logs(presenters)),
    ]


def ui_routes() -> Iterator[web.RouteDef]:
    files = assets.read()
    yield web.get("/", assets.index_handler(files))
    yield web.get("/assets/{path:.+}", assets.file_handler(files))


def listen_address(listen: str, token: str) -> tuple[str, int]:
    """Return host and port, or the path of a socket and 0. Errors: ListenError."""
    socket = listen.partition("unix:")[2]
    host, port = (socket, 0) if socket else _address(listen)
    if not (token or socket or is_loopback(host)):
        raise ListenError(
            f"--listen {listen} is reachable from other machines and needs a token. Set"
            " --token-file or ETCDSCOPE_TOKEN; clients send it as 'Authorization: Bearer …'. Or"
            " listen on 127.0.0.1."
        )
    return host, port


def _address(listen: str) -> tuple[str, int]:
    host, _, port = listen.rpartition(":")
    if not port.isascii() or not port.isdecimal() or not 0 <= int(port) < 65536:
        raise ListenError(f"--listen {listen} is not host:port, such as 127.0.0.1:2390.")
    return host.strip("[]"), int(port)


def _url(host: str, port: int, *, tls: bool) -> str:
    return f"{'https' if tls else 'http'}://{host_port(host, port)}"


def _guard(allow: Callable[[asyncio.BaseTransport | None], None]) -> Middleware:
    @web.middleware
    async def guard(request: web.Request, handler: Handler) -> web.StreamResponse:
        token = request.app[TOKENS].read
        if denied := _denied(request, token):
            return denied
        if not token or not _is_public(request.path):
            allow(request.transport)
        caller = request.headers.get("User-Agent", "")
        if request.path.startswith(BASE) and is_other_version(caller):
            return error(OTHER_VERSION_STATUS, REFUSAL)
        try:
            return await handler(request)
        except web.HTTPException as failure:
            if not request.path.startswith(BASE) or failure.status < 400:
                raise
            response = error(failure.status, _STATUS_MESSAGES.get(failure.status, failure.reason))
            response.headers.update({k: v for k, v in failure.headers.items() if k == "Allow"})
            return response

    return guard


_STATUS_MESSAGES: Final = {
    404: "Unknown path. GET /api/v1/openapi.json describes the API.",
    405: "Method not allowed.",
    413: f"The body exceeds {MAX_BODY_BYTES} bytes. Send fewer lines per request.",
}


async def _add_headers(request: web.Request, response: web.StreamResponse) -> None:
    if response.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        response.headers.update(directions_to_token(request))
    for name, value in {**DEFAULT_HEADERS, **SECURITY_HEADERS}.items():
        response.headers.setdefault(name, value)


def _denied(request: web.Request, token: str) -> web.Response | None:
    """Return the error response for a client without access, None with access."""
    if not token:
        # DNS rebinding: a foreign page must not reach the agent under its own host name.
        if is_loopback(_without_port(request.host)):
            return None
        reason = f"Host {request.host[:100]!r} is not a loopback address."
        return error(403, f"{reason} Use 127.0.0.1, or start the agent with a token.")
    if _is_public(request.path):
        return None
    if any(has_bearer_token(request, one) for one in (token, request.app[TOKENS].for_changes)):
        return None
    response = error(401, "Missing or wrong token. Send it as 'Authorization: Bearer …'.")
    response.headers["WWW-Authenticate"] = "Bearer"
    return response


def _is_public(path: str) -> bool:
    """Return whether no token is needed: the page contains no data and asks for it itself."""
    return path in ("/", "/healthz") or path.startswith("/assets/")


def _without_port(host: str) -> str:
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.rpartition(":")[0] if host.count(":") == 1 else host


def _healthz(presenters: Presenters, now: Callable[[], float]) -> Handler:
    async def healthz(_: web.Request) -> web.Response:
        # The agent is healthy as long as it evaluates at least one cluster.
        last = max((p.watched.state().evaluated_at for p in presenters.values()), default=0.0)
        age = now() - last
        if age < STALE_SECONDS or not presenters:
            return web.Response(text="ok\n")
        reason = f"The last evaluation was {age:.0f} s ago.\n" if last else "No evaluation yet.\n"
        return web.Response(text=reason, status=503)

    return healthz


def _metrics(presenters: Presenters, control: AgentControl) -> Handler:
    async def metrics(request: web.Request) -> web.Response:
        states = {key: presenter.watched.state() for key, presenter in presenters.items()}
        availability = {
            key: (one.watched.service_seconds(), one.watched.availability_target())
            for key, one in presenters.items()
        }
        # Hundreds of clusters take longer than polls can wait.
        body, content_type = await in_thread(
            lambda: exposition(states, request.headers.get("Accept", ""), availability)
        )
        body = control.metrics().encode() + body
        return web.Response(body=body, headers={"Content-Type": content_type})

    return metrics


def _logs(presenters: Presenters) -> Handler:
    upload_slots = asyncio.Semaphore(MAX_CONCURRENT_UPLOADS)

    async def body(request: web.Request) -> bytes:
        if upload_slots.locked():
            raise Refusal(503, "Too many requests with log lines. Try again in a second.")
        try:
            async with upload_slots, asyncio.timeout(BODY_TIMEOUT_SECONDS):
                return await request.read()
        except TimeoutError:
            raise Refusal(
                408, f"The body did not arrive within {BODY_TIMEOUT_SECONDS:.0f} s."
            ) from None

    async def logs(request: web.Request) -> web.Response:
        """Accept lines of a member's log; without a cluster key, of the only cluster."""
        if request.content_type not in JSON_MEDIA_TYPES:
            return error(415, "Use Content-Type: application/x-ndjson.")
        only = only_cluster(presenters)
        presenter = presenters.get(request.match_info.get("cluster", only))
        take = presenter.watched.take if presenter else None
        try:
            require_write_access(request)  # log lines open incidents
            taken = take(request.match_info["member"], await body(request)) if take else None
        except Refusal as refusal:
            return error(refusal.status, str(refusal))
        if taken is None:
            reason = (
                "The agent reads this log from another source, has too many logs, or the name is"
            )
            return error(409, f"{reason} invalid.")
        return web.json_response({"taken": taken}, status=202)

    return logs
