"""Routes for key-space counts."""

from collections.abc import Iterator
from typing import Any

import msgspec
from msgspec import Struct

from etcdscope.model.values.keyspace import CountHistory
from etcdscope.tools.registry import view
from etcdscope.ui.web import past_keys
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, Moment, Presenters, Route, find_cluster


class CountQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``at``: unix seconds; use the counts that the agent had at that time."""

    at: Moment | None = None


class DiffQuery(CountQuery, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``a``, ``b``: unix seconds; compares the last counts at or before these times."""

    a: Moment
    b: Moment


def routes(presenters: Presenters) -> Iterator[Route]:
    async def counts(key: str, at: float | None) -> CountHistory:
        watched = find_cluster(presenters, key).watched
        try:
            if at is None:
                return view.counts_of(watched.state().window)
            return await past_keys.counts_at(watched, at)
        except (view.NotCounted, past_keys.NothingRecorded) as error:
            raise Refusal(404, str(error)) from None

    async def registry(call: Call[CountQuery]) -> bytes:
        known = await counts(call.names["cluster"], call.query.at)
        if call.query.at is None:
            watched = find_cluster(presenters, call.names["cluster"]).watched
            watched.view_keys()
            shown = view.present(known, watched.state().window)
        else:
            shown = view.latest(known)
        counted = msgspec.to_builtins(shown)
        return msgspec.json.encode({**counted, "treemap": view.tree(known)})

    async def diff(call: Call[DiffQuery]) -> bytes:
        known = await counts(call.names["cluster"], call.query.at)
        try:
            return msgspec.json.encode(view.compared(known, call.query.a, call.query.b))
        except view.NotCounted as error:
            raise Refusal(404, str(error)) from None

    path, missing = "/clusters/{cluster}/registry", "There is no count yet."
    yield Route(
        path,
        "The output of `etcdscope registry --json`, and a treemap.",
        registry,
        dict[str, Any],
        CountQuery,
        missing=missing,
    )
    difference = "The difference between two counts."
    yield Route(f"{path}/diff", difference, diff, dict[str, Any], DiffQuery, missing=missing)
