"""API routes: path, query, response. The OpenAPI document is generated from them."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from math import isfinite
from typing import Annotated, Any, Generic, Protocol, TypeVar

import msgspec
from aiohttp import web
from aiohttp.typedefs import Handler
from msgspec import Meta, Struct

from etcdscope.model.protocols import StoreError
from etcdscope.ui.web.answers import Refusal, error, json_response
from etcdscope.ui.web.presenter import ClusterPresenter
from etcdscope.ui.web.write_access import require_write_access

BASE = "/api/v1"
BODY_TIMEOUT_SECONDS = 30.0
UNKNOWN_CLUSTER = "Unknown cluster."
Moment = Annotated[float, Meta(ge=0, le=4_102_444_800)]  # until 2100


class NoQuery(Struct, frozen=True, forbid_unknown_fields=True):
    """A request without parameters."""


Query = TypeVar("Query", bound=Struct)


@dataclass(frozen=True, slots=True)
class Call(Generic[Query]):
    """One parsed request. ``names``: the parameters in the path."""

    request: web.Request
    names: Mapping[str, str]
    query: Query


@dataclass(frozen=True, slots=True)
class Route:
    """One route of the API.

    - ``path``: relative to ``BASE``, with ``{names}``.
    - ``wildcard``: the one of these names that may contain slashes.
    - ``missing``: when it responds with 404. ``conflict``: when it responds with 409.
    - ``body``: the media type of the request, which is then a POST.
    - ``accepts``: the type of that body, if it is JSON.
    - ``writes``: it changes the agent and needs write access; without a body it is a DELETE.
    """

    path: str
    summary: str
    respond: Callable[[Call[Any]], Awaitable[object]]
    response_type: Any
    query_type: type[Struct] = NoQuery
    missing: str = ""
    media_type: str = "application/json"
    wildcard: str = ""
    body: str = ""
    accepts: type[Struct] | None = None
    writes: bool = False
    conflict: str = ""

    @property
    def method(self) -> str:
        if self.body:
            return "POST"
        return "DELETE" if self.writes else "GET"

    @property
    def pattern(self) -> str:
        """Return the path in aiohttp's syntax."""
        name = self.wildcard
        return self.path.replace(f"{{{name}}}", f"{{{name}:.+}}") if name else self.path

    def handler(self) -> Handler:
        async def handle(request: web.Request) -> web.StreamResponse:
            try:
                if self.writes:
                    require_write_access(request)
                query = parse_query(request.query, self.query_type)
                found = await self.respond(Call(request, dict(request.match_info), query))
            except Refusal as refusal:
                return error(refusal.status, str(refusal))
            except StoreError as failure:
                return error(503, f"The history cannot be read: {failure}.")
            if isinstance(found, web.StreamResponse):
                return found
            return await json_response(request, found)

        return handle


def parse_query(parameters: Mapping[str, str], struct_type: type[Query]) -> Query:
    """Parse the query. Errors: Refusal, which names the invalid parameter."""
    try:
        query = msgspec.convert(dict(parameters), struct_type, strict=False)
    except (msgspec.ValidationError, UnicodeError) as problem:
        raise Refusal(400, _validation_message(str(problem))) from None
    for field_, name in zip(
        struct_type.__struct_fields__, struct_type.__struct_encode_fields__, strict=True
    ):
        value = getattr(query, field_)
        if isinstance(value, float) and not isfinite(value):
            raise Refusal(400, f"{name} must be a finite number.")
    return query


async def json_body(request: web.Request, struct_type: type[Query]) -> Query:
    """Parse the body of a request. Errors: Refusal, which names the invalid field."""
    try:
        async with asyncio.timeout(BODY_TIMEOUT_SECONDS):
            return msgspec.json.decode(await request.read(), type=struct_type)
    except TimeoutError:
        raise Refusal(
            408, f"The body did not arrive within {BODY_TIMEOUT_SECONDS:.0f} s."
        ) from None
    except (ValueError, RecursionError) as problem:
        raise Refusal(400, _validation_message(str(problem))) from None


def _validation_message(problem: str) -> str:
    """Rewrite "Expected `float`, got `str` - at `$.from`" as "from: expected float, got str"."""
    what, _, where = problem.replace("`", "").partition(" - at ")
    what = what.replace("Object contains unknown field", "Unknown parameter")
    name = where.removeprefix("$.")
    return f"{name}: {what[:1].lower()}{what[1:]}." if name else f"{what}."


Presenters = Mapping[str, ClusterPresenter]


class Renameable(Protocol):
    @property
    def former_names(self) -> tuple[str, ...]: ...


AnyPresenter = TypeVar("AnyPresenter", bound=Renameable)


def only_cluster(presenters: Presenters) -> str:
    """Return the key of the only configured cluster, or "" if there are several."""
    keys = [key for key, presenter in presenters.items() if not presenter.watched.is_override]
    return keys[0] if len(keys) == 1 else ""


def find_cluster(presenters: Mapping[str, AnyPresenter], key: str) -> AnyPresenter:
    """Return the cluster that has or had this key. Errors: Refusal."""
    renamed = (one for one in presenters.values() if key in one.former_names)
    found = presenters.get(key) or next(renamed, None)
    if found is None:
        raise Refusal(404, f"{UNKNOWN_CLUSTER} This agent monitors none with that name.")
    return found
