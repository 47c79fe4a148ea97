"""Routes for key-space counts."""

from collections.abc import Iterator
from typing import Any

import msgspec
from msgspec import Struct

from etcdscope.model.timeseries.window import Window
from etcdscope.surfaces.registry import view
from etcdscope.surfaces.web.answers import Refusal
from etcdscope.surfaces.web.routes import Call, Moment, NoQuery, Presenters, Route, one_of


class DiffQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``a``, ``b``: unix seconds; compares the last counts at or before these times."""

    a: Moment
    b: Moment


def routes(presenters: Presenters) -> Iterator[Route]:
    def window(named: str) -> Window:
        return one_of(presenters, named).watched.state().window

    async def registry(call: Call[NoQuery]) -> bytes:
        found = window(call.names["cluster"])
        try:
            counted = msgspec.to_builtins(view.latest(found))
            return msgspec.json.encode({**counted, "treemap": view.tree(found)})
        except view.NotCounted as error:
            raise Refusal(404, str(error)) from None

    async def diff(call: Call[DiffQuery]) -> bytes:
        try:
            changed = view.compared(window(call.names["cluster"]), call.query.a, call.query.b)
        except view.NotCounted as error:
            raise Refusal(404, str(error)) from None
        return msgspec.json.encode(changed)

    one, missing = "/clusters/{cluster}/registry", "There is no count yet."
    yield Route(
        one,
        "The output of `etcdscope registry --json`, and a treemap.",
        registry,
        dict[str, Any],
        missing=missing,
    )
    difference = "The difference between two counts."
    yield Route(f"{one}/diff", difference, diff, dict[str, Any], DiffQuery, missing=missing)
