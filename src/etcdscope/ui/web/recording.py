"""The route that exports an incident as a recording with pseudonyms."""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from aiohttp import web

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.cluster_evaluations import ClusterEvaluations
from etcdscope.agent.views.incident_history import IncidentHistory
from etcdscope.runtime.threads import Breaks
from etcdscope.tools.replay.excerpt import Excerpt, NothingStoredError, incident_period
from etcdscope.tools.replay.export import masked_recording
from etcdscope.ui.web.answers import Refusal, gzipped
from etcdscope.ui.web.routes import Call, NoQuery, Presenters, Route, find_cluster

# GitHub takes an attachment only if it knows its extension.
MEDIA_TYPE: Final = "application/gzip"
# An export leaves most of the core to the evaluations, but must end before a proxy gives up.
_YIELDING_SECONDS: Final = 20.0


def route(
    presenters: Presenters, histories: Mapping[str, IncidentHistory], now: Callable[[], float]
) -> Route:
    exporting = asyncio.Lock()

    async def recording(call: Call[NoQuery]) -> web.Response:
        cluster = find_cluster(presenters, call.names["cluster"]).watched
        history = histories[cluster.key]
        if not isinstance(cluster.archive, Archive):
            raise Refusal(
                404, "The agent stores no observations. It runs without a history of its own."
            )
        if (incident := await history.incident(call.names["incident"])) is None:
            raise Refusal(404, "Unknown incident. The history has none with that id.")
        period = incident_period(incident, await history.events_of(incident), now())
        excerpt = Excerpt(ClusterEvaluations(cluster.archive, cluster.stored_as()), *period)
        if exporting.locked():
            raise Refusal(503, "Another export is running. Try again in a few seconds.")
        async with exporting:
            return web.Response(body=await _exported(excerpt), content_type=MEDIA_TYPE)

    return Route(
        "/clusters/{cluster}/recordings/{incident}",
        "One incident as a recording with pseudonyms, for `etcdscope replay`.",
        recording,
        bytes,
        missing="Unknown incident, or its observations are not stored.",
        media_type=MEDIA_TYPE,
        wildcard="incident",
    )


async def _exported(excerpt: Excerpt) -> bytes:
    breaks = Breaks()
    breaks.allow(_YIELDING_SECONDS)
    try:
        recording = await masked_recording(excerpt.evaluations(), pause=breaks.take)
    except NothingStoredError as error:
        raise Refusal(404, str(error)) from None
    return await asyncio.to_thread(gzipped, recording)
