"""The route of the audit, which runs only when somebody asks for it."""

import asyncio
import time
from collections.abc import Iterator
from typing import Final

from etcdscope.tools.audit.report import AuditReport
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, NoQuery, Presenters, Route, find_cluster

# An audit reads all Secrets and leaves rejected handshakes in etcd's log, so requests share one.
CACHE_SECONDS: Final = 60.0


def routes(presenters: Presenters) -> Iterator[Route]:
    runs: dict[str, asyncio.Future[AuditReport]] = {}
    expires: dict[str, float] = {}

    async def audit(call: Call[NoQuery]) -> AuditReport:
        key = call.names["cluster"]
        start = find_cluster(presenters, key).watched.audit
        if start is None:
            raise Refusal(404, "This cluster cannot be audited from here; run etcdscope audit.")

        def finished(_: object) -> None:
            expires[key] = time.monotonic() + CACHE_SECONDS

        if time.monotonic() >= expires.get(key, 0.0):
            runs[key], expires[key] = asyncio.ensure_future(start()), float("inf")
            runs[key].add_done_callback(finished)
        return await asyncio.shield(runs[key])

    yield Route(
        "/clusters/{cluster}/audit",
        "The output of `etcdscope audit --json`, at most a minute old.",
        audit,
        AuditReport,
        missing="The cluster cannot be audited.",
    )
