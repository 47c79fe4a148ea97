"""The route that closes an incident about a past event."""

import asyncio
import logging
from contextlib import suppress
from typing import Annotated, Final

from msgspec import Meta, Struct

from etcdscope.core.diagnose.closures import NotClosable, new_closure
from etcdscope.model.records import replace
from etcdscope.model.text.printable import one_line
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.routes import Call, NoQuery, Presenters, Route, find_cluster, json_body

log = logging.getLogger(__name__)

NOT_OPEN: Final = "This cluster has no open incident with that id. It may have closed already."
_EVALUATION_SECONDS, _POLL_SECONDS = 5.0, 0.05


class NewClosure(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """``incident``: its id. ``comment``: why the event was intended."""

    incident: Annotated[str, Meta(max_length=1_000)]
    comment: Annotated[str, Meta(max_length=300)]
    created_by: Annotated[str, Meta(max_length=200)] = ""


class ClosureObject(Struct, frozen=True, kw_only=True):
    """``note``: what receivers and the history get.

    ``closed``: false if it closes only with the next evaluation, as through a Prometheus.
    """

    incident: str
    summary: str
    note: str
    closed: bool


def route(presenters: Presenters) -> Route:
    async def close(call: Call[NoQuery]) -> ClosureObject:
        cluster = find_cluster(presenters, call.names["cluster"]).watched
        return await close_incident(cluster, await json_body(call.request, NewClosure))

    return Route(
        "/clusters/{cluster}/closures",
        "Closes an incident about a past event as intended.",
        close,
        ClosureObject,
        missing=NOT_OPEN,
        conflict="The incident is about a fault that is still present.",
        body="application/json",
        accepts=NewClosure,
        writes=True,
    )


async def close_incident(cluster: ClusterHandle, new: NewClosure) -> ClosureObject:
    """Errors: ``Refusal``."""
    state, reason = cluster.state(), one_line(" ".join(new.comment.split()))
    if not reason:
        raise Refusal(400, "Give a comment that says why this was intended.")
    tracked = next((one for one in state.tracking.open if one.incident.id == new.incident), None)
    if tracked is None:
        raise Refusal(404, NOT_OPEN)
    try:
        closure = new_closure(state.window, state.tracking, tracked)
    except NotClosable as error:
        raise Refusal(409, str(error)) from None
    closure = replace(closure, reason=reason, author=one_line(new.created_by.strip()))
    if not cluster.close_event(closure):
        raise Refusal(503, "The cluster is not being monitored at present. Try again later.")
    log.info("%s: %s", new.incident, closure.note)
    return ClosureObject(
        incident=new.incident,
        summary=tracked.incident.summary,
        note=closure.note,
        closed=await _has_closed(cluster, new.incident),
    )


async def _has_closed(cluster: ClusterHandle, incident_id: str) -> bool:
    def is_open() -> bool:
        return any(one.incident.id == incident_id for one in cluster.state().tracking.open)

    with suppress(TimeoutError):
        async with asyncio.timeout(_EVALUATION_SECONDS):
            while is_open():  # noqa: ASYNC110 - the handle has no event to wait for
                await asyncio.sleep(_POLL_SECONDS)
    return not is_open()
