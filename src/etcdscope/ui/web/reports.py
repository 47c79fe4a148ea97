"""The route behind `report --agent`."""

import asyncio
from collections.abc import Callable
from typing import Annotated

from msgspec import Meta, Struct

from etcdscope.inputs.errors import SettingsError
from etcdscope.runtime.threads import in_thread
from etcdscope.tools.report.request import MAX_DAYS, ReportFormat, ReportRequest
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.history import DAY, SpanQuery
from etcdscope.ui.web.routes import Call, Presenters, Route, find_cluster

_NO_HISTORY = "The agent has no history of its own for a report."


class ReportQuery(SpanQuery, frozen=True, forbid_unknown_fields=True):
    """``incident``: an id, a cause or "last"; without it, the report covers the period."""

    incident: Annotated[str, Meta(max_length=2_000)] = ""
    format: ReportFormat = "markdown"
    timezone: Annotated[str, Meta(max_length=100)] = "UTC"


class RenderedReport(Struct, frozen=True):
    """A report as `etcdscope report` prints it."""

    text: str


def route(presenters: Presenters, now: Callable[[], float]) -> Route:
    running: asyncio.Future[str] | None = None

    async def report(call: Call[ReportQuery]) -> RenderedReport:
        nonlocal running
        render, query = find_cluster(presenters, call.names["cluster"]).watched.report, call.query
        if render is None:
            raise Refusal(404, _NO_HISTORY)
        begin, end = query.span(now(), MAX_DAYS * DAY)
        if end - begin < 1:
            raise Refusal(400, "A report covers at least a second.")
        request = ReportRequest(
            span=(begin, end),
            incident=query.incident or None,
            format=query.format,
            timezone=query.timezone,
        )
        # One at a time, and outside the event loop: the evaluation needs the same core.
        if running and not running.done():
            raise Refusal(503, "Another report is being written. Try again in a few seconds.")
        running = in_thread(lambda: render(request))
        try:
            return RenderedReport(await asyncio.shield(running))  # it outlasts a client that leaves
        except SettingsError as error:
            raise Refusal(400, str(error)) from None

    return Route(
        "/clusters/{cluster}/report",
        "A post-mortem or an availability report.",
        report,
        RenderedReport,
        ReportQuery,
        missing=_NO_HISTORY,
    )
