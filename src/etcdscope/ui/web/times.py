"""The route that reads a typed time, so that the web UI accepts what the commands accept."""

from collections.abc import Callable
from datetime import timedelta, timezone, tzinfo
from typing import Annotated

from msgspec import Meta, Struct

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.periods import parse_past
from etcdscope.inputs.zones import parse_zone
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, Route


class TimeQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``text``: a past time or period. ``timezone``: of a time that names none.

    ``utc_offset``: minutes east of UTC, which are used if the agent does not know that zone.
    """

    text: Annotated[str, Meta(max_length=200)]
    timezone: Annotated[str, Meta(max_length=100)] = "UTC"
    utc_offset: Annotated[int, Meta(gt=-1440, lt=1440)] | None = None


class TypedTime(Struct, frozen=True, kw_only=True):
    """Unix seconds. ``until``: the end, if the text is a period. ``now``: on the agent's clock."""

    at: float
    until: float | None
    now: float


def route(now: Callable[[], float]) -> Route:
    async def read(call: Call[TimeQuery]) -> TypedTime:
        present = now()
        try:
            at, until = parse_past(call.query.text, present, _zone(call.query))
        except SettingsError as error:
            raise Refusal(400, str(error)) from None
        return TypedTime(at=at, until=until, now=present)

    summary = "A past time or period as a person types it, in unix seconds."
    return Route("/time", summary, read, TypedTime, TimeQuery)


def _zone(query: TimeQuery) -> tzinfo:
    try:
        return parse_zone(query.timezone, "The time zone")
    except SettingsError:
        if query.utc_offset is None:
            raise
        return timezone(timedelta(minutes=query.utc_offset))
