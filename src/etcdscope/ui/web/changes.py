"""The route of the Load view."""

import time
from collections.abc import Iterator
from typing import Annotated

from msgspec import Meta, Struct

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.changes.summary import ChangeQuery
from etcdscope.tools.registry.change_objects import ChangesObject, changes_object
from etcdscope.ui.web import past_keys
from etcdscope.ui.web.answers import Refusal
from etcdscope.ui.web.routes import Call, Moment, Presenters, Route, find_cluster

_Name = Annotated[str, Meta(max_length=1_000)]


class ChangesQuery(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """``since``, ``until``: unix seconds. ``last``: seconds before now, in place of ``since``.

    ``at``: a past time that takes the place of now. Nothing later is counted, and where etcd no
    longer has the changes, the answer is a summary that the agent recorded then.
    """

    since: Moment | None = None
    until: Moment | None = None
    last: Annotated[float, Meta(gt=0, le=86_400 * 365)] | None = None
    at: Moment | None = None
    prefix: _Name = ""
    namespace: _Name = ""
    resource: _Name = ""


def routes(presenters: Presenters) -> Iterator[Route]:
    async def changes(call: Call[ChangesQuery]) -> ChangesObject:
        watched = find_cluster(presenters, call.names["cluster"]).watched
        read, at = watched.changes, call.query.at
        if read is None:
            raise Refusal(
                404,
                "The agent does not read the keys of this cluster: it runs with --no-registry, or"
                " sees the cluster only through a Prometheus.",
            )
        query = _query(call.query)
        try:
            if at is None:
                return changes_object(await read(query))
            span = query.since or 0.0, min(query.until or at, at)
            return changes_object(await past_keys.changes_at(watched, read, query, span))
        except past_keys.NothingRecorded as error:
            raise Refusal(404, str(error)) from None
        except EtcdError as error:
            raise Refusal(503, f"etcd's history cannot be read: {error.detail}") from None

    yield Route(
        "/clusters/{cluster}/changes",
        "The output of `etcdscope registry changes --json`, with the names of Secrets hashed.",
        changes,
        ChangesObject,
        ChangesQuery,
        missing="The agent does not read the keys of this cluster, or has no changes of that time.",
    )


def _query(query: ChangesQuery) -> ChangeQuery:
    if query.last and query.since is not None:
        raise Refusal(400, "Give either last or since.")
    now = time.time() if query.at is None else query.at
    since = now - query.last if query.last else query.since
    if since and query.at is not None and query.at < since:
        raise Refusal(400, "at is before since.")
    if since and query.until is not None and query.until < since:
        raise Refusal(400, "until is before since.")
    selection = KeySelection(
        prefixes=(query.prefix.encode(errors="replace"),) if query.prefix else (),
        namespaces=frozenset(filter(None, [query.namespace])),
        resources=frozenset(filter(None, [query.resource])),
    )
    return ChangeQuery(selection=selection, since=since, until=query.until, hashed=True)
