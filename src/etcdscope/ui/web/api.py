"""All routes of the API, and its OpenAPI document."""

from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from etcdscope.agent.sinks.outbox import Outbox
from etcdscope.agent.views.incident_history import IncidentHistory
from etcdscope.model.public.contract import CheckObject
from etcdscope.ui.web import (
    audit,
    availability,
    bench,
    changes,
    closures,
    clusters,
    fleet_incidents,
    history,
    learning,
    pair,
    pasting,
    receivers,
    recording,
    registry,
    reports,
    silences,
    times,
)
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.events import Hub
from etcdscope.ui.web.openapi import document
from etcdscope.ui.web.routes import Call, NoQuery, Presenters, Route, only_cluster


class Api:
    """The routes below ``/api/v1``."""

    def __init__(
        self,
        presenters: Presenters,
        histories: Mapping[str, IncidentHistory],
        hub: Hub,
        now: Callable[[], float],
        silence_backend: silences.SilenceBackend | None = None,
        *,
        receiver_backend: receivers.ReceiverBackend | None = None,
        outbox: Outbox | None = None,
    ) -> None:
        self._presenters = presenters
        self._now = now
        self.routes: tuple[Route, ...] = (
            Route("/check", "The output of `etcdscope check --json`, with a single cluster.",
                  self._check, CheckObject, missing="This agent monitors several clusters."),
            Route("/openapi.json", "This document.", self._openapi, dict[str, Any]),
            *clusters.fleet_routes(presenters, hub, now),
            *clusters.routes(presenters, now),
            fleet_incidents.route(fleet_incidents.local_incidents(presenters, histories, now)),
            *history.routes(presenters, histories, now),
            recording.route(presenters, histories, now),
            *registry.routes(presenters),
            *changes.routes(presenters),
            availability.route(presenters, now),
            availability.fleet_route(availability.local_months(presenters, now)),
            *audit.routes(presenters),
            *silences.routes(silence_backend or silences.LocalSilences(None)),
            closures.route(presenters),
            *receivers.routes(receiver_backend or receivers.LocalReceivers(None)),
            pair.route(outbox),
            *learning.routes(),
            pasting.route(),
            times.route(now),
            bench.route(presenters),
            reports.route(presenters, now),
        )  # fmt: skip
        self._document = msgspec.json.encode(document(self.routes))

    async def _openapi(self, _: Call[NoQuery]) -> bytes:
        return self._document

    async def _check(self, _: Call[NoQuery]) -> bytes:
        if not (key := only_cluster(self._presenters)):
            message = "This agent monitors several clusters. Use /api/v1/clusters/KEY/check."
            raise Refusal(404, message)
        return clusters.check_json(self._presenters[key], self._now())
