"""Routes for key-space counts."""

from collections.abc import Iterator
from typing import Any

import msgspec
from msgspec import Struct

from etcdscope.model.timeseries.window import Window
from etcdscope.surfaces.registry import view
from etcdscope.surfaces.web.answers import Refusal
from etcdscope.surfaces.web.routes import Call, Moment, NoQuery, Presenters, Route, find_cluster


class DiffQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``a``, ``b``: unix seconds; compares the last counts at or before these times."""

    a: Moment
    b: Moment


def routes(presenters: Presenters) -> Iterator[Route]:
    def window(key: str) -> Window:
        return find_cluster(presenters, key).watched.state().window

    async def registry(call: Call[NoQuery]) -> bytes:
        current = window(call.names["cluster"])
        try:
            counted = msgspec.to_builtins(view.latest(current))
            return msgspec.json.encode({**counted, "treemap": view.tree(current)})
        except view.NotCounted as error:
            raise Refusal(404, str(error)) from None

    async def diff(call: Call[DiffQuery]) -> bytes:
        try:
            changed = view.compared(window(call.names["cluster"]), call.query.a, call.query.b)
        except view.NotCounted as error:
            raise Refusal(404, str(error)) from None
        return msgspec.json.encode(changed)

    path, missing = "/clusters/{cluster}/registry", "There is no count yet."
    yield Route(
        path,
        "The output of `etcdscope registry --json`, and a treemap.",
        registry,
        dict[str, Any],
        missing=missing,
    )
    difference = "The difference between two counts."
    yield Route(f"{path}/diff", difference, diff, dict[str, Any], DiffQuery, missing=missing)
