"""Generates the OpenAPI document from the routes and the types of their responses."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec import Struct

from etcdscope import __version__
from etcdscope.agent.views.shapes import HelloObject, LiveObject, ResetObject, SummaryObject
from etcdscope.model.public.json_schemas import components
from etcdscope.ui.web.routes import BASE, UNKNOWN_CLUSTER, Route

_REFERENCE = "#/components/schemas/{name}"
_PATH_PARAMETERS: Mapping[str, tuple[str, dict[str, Any]]] = {
    "cluster": (
        "Cluster key: its name in the configuration, else `default`.",
        {"type": "string", "minLength": 1},
    ),
    "incident": ("Incident id with its slashes.", {"type": "string", "minLength": 1}),
    "silence": ("Silence id.", {"type": "string", "minLength": 1}),
    "chart": ("Chart id.", {"type": "string", "minLength": 1}),
    "member": ("Member name or hex id.", {"type": "string", "minLength": 1}),
}
_QUERY_PARAMETERS: Mapping[str, str] = {
    "text": "A past time or a period, as in the commands: `yesterday 14:05`, `14:05 to 14:20`.",
    "utc_offset": "Minutes east of UTC, which are used if the agent does not know the time zone.",
    "incident": "The id of an incident.",
    "from": "Start, unix seconds. Default: an hour before `to` (incidents: a week;"
    " of all clusters: a day).",
    "to": "End, unix seconds. Default: now.",
    "step": "Seconds between points; longer if the chart would exceed 2000 points.",
    "charts": "Chart ids, separated by commas. Default: all.",
    "state": "Only open or only closed incidents.",
    "cause": "Only incidents with this cause.",
    "time": "The time to ask about, unix seconds.",
    "at": "A past time in Unix seconds, which takes the place of now.",
    "cluster": "Cluster key. Without it, events have a summary of all clusters.",
    "q": "A cause, signal, metric, etcd error, term, or a whole log line.",
    "runs_in": "How etcd runs: one of the catalogue's `places`. Default: what the text shows.",
    "a": "Unix seconds; selects the last count at or before this time.",
    "b": "Like `a`, for the second count.",
    "since": "Only changes since these unix seconds.",
    "until": "Only changes up to these unix seconds.",
    "last": "Only changes of the last so many seconds, in place of `since`.",
    "format": "The format of the report.",
    "timezone": "The time zone of the text and of its days, such as Europe/Berlin.",
    "month": "A calendar month, such as 2026-12. Default: the present one.",
    "prefix": "Only keys with this prefix.",
    "namespace": "Only this Kubernetes namespace and its objects.",
    "resource": "Only objects of this Kubernetes resource.",
    "process": "From the cursor of the previous response: the process that gave it.",
    "messages": "From that cursor: leaves out the messages that it had.",
    "silences": "From that cursor: leaves out the silences unless one has changed.",
}
_EVENTS = """Server-sent events, each with an `id` but the first:

- `hello`: `version`, `started_at` and `at`; always the first event.
- `reset`: events since `Last-Event-ID` are no longer available; reload the incidents.
- `cluster`: the state of a cluster: a `SummaryObject`, or with `?cluster=KEY` a `LiveObject`. Sent
  at the start and when it changes, at most once a second unless there is an incident.
- `incident`, `blind-spot`, `verdict`: the lines of `watch --json`, with the cluster's `key` first.

Without events a comment is sent every five seconds. Slow clients are disconnected; `Last-Event-ID`
resumes the stream."""


def document(routes: Sequence[Route]) -> dict[str, Any]:
    event_types = (SummaryObject, LiveObject, HelloObject, ResetObject)  # by events
    types = [
        *(route.response_type for route in routes if _is_struct(route.response_type)),
        *event_types,
    ]
    types += [route.accepts for route in routes if route.accepts]
    _, schemas = components(types, _REFERENCE)
    paths: dict[str, dict[str, Any]] = {}
    for route in routes:
        paths.setdefault(BASE + route.path, {})[route.method.lower()] = _operation(route)
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "etcdscope",
            "version": __version__,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
            "description": "State and history of the etcd clusters that an agent monitors. Times"
            " are unix seconds, sizes bytes, durations seconds, ratios 0 to 1. Unknown values are"
            " null. Incidents and blind spots are the lines of `watch --json`.",
        },
        "servers": [{"url": "/"}],
        "security": [{}, {"token": []}],
        "paths": paths | _logs(),
        "components": {
            "schemas": {**_with_markdown(schemas), "Error": _error()},
            "securitySchemes": {
                "token": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "The agent's token; required unless it listens on loopback.",
                }
            },
        },
    }


def _with_markdown(schemas: Mapping[str, Any]) -> dict[str, Any]:
    """Return the schemas by name, with their docstrings as Markdown."""
    return {
        name: schemas[name]
        | {"description": schemas[name].get("description", "").replace("``", "`")}
        for name in sorted(schemas)
    }


def _is_struct(shape: object) -> bool:
    return isinstance(shape, type) and issubclass(shape, Struct)


def _operation(route: Route) -> dict[str, Any]:
    path_names = re.findall(r"{(\w+)}", route.path)
    parameters = [*map(_in_path, path_names), *_in_query(route.query_type)]
    missing = route.missing or ("{cluster}" in route.path and UNKNOWN_CLUSTER)
    streamed = route.media_type == "text/event-stream"
    if streamed:
        parameters.append(_last_event_id())
    name = f"{route.method.lower()}{route.path}" if route.writes else route.path
    return {
        "operationId": re.sub(r"\W+", "-", name).strip("-"),
        "summary": route.summary,
        **({"description": _EVENTS} if streamed else {}),
        **({"parameters": parameters} if parameters else {}),
        **({"requestBody": _request_body(route)} if route.body else {}),
        "responses": {
            "200": {
                "description": route.summary,
                "content": {route.media_type: {"schema": _schema(route)}},
            },
            "304": {"description": "Not modified (`If-None-Match`)."},
            "400": _bad_request(),
            "401": _failure("The token is missing or wrong."),
            "403": _failure(
                "The client has no write access."
                if route.writes
                else "Without a token, `Host` must be a loopback address."
            ),
            **({"404": _failure(missing)} if missing else {}),
            **({"409": _failure(route.conflict)} if route.conflict else {}),
            **(_body_errors(route.body) if route.body else {}),
            "503": _failure("There is no data yet, or the history cannot be read."),
        },
    }


def _request_body(route: Route) -> dict[str, Any]:
    if route.accepts is None:
        return {"content": {route.body: {"schema": {"type": "string", "format": "binary"}}}}
    schema = {"$ref": _REFERENCE.format(name=route.accepts.__name__)}
    return {"required": True, "content": {route.body: {"schema": schema}}}


def _schema(route: Route) -> dict[str, Any]:
    if route.media_type != "application/json":
        return {"type": "string"}
    if not _is_struct(route.response_type):
        return {"type": "object"}
    return {"$ref": _REFERENCE.format(name=route.response_type.__name__)}


def _in_path(name: str) -> dict[str, Any]:
    description, schema = _PATH_PARAMETERS[name]
    return {
        "name": name,
        "in": "path",
        "required": True,
        "description": description,
        "schema": schema,
    }


def _in_query(shape: type[Struct]) -> Iterator[dict[str, Any]]:
    _, schemas = msgspec.json.schema_components([shape], ref_template=_REFERENCE)
    schema = schemas[shape.__name__]
    for name, field in schema["properties"].items():
        plain = {k: v for k, v in field.items() if not (k == "default" and v in (None, ""))}
        if types := [t for t in plain.get("anyOf", ()) if t != {"type": "null"}]:
            plain = types[0]
        yield {
            "name": name,
            "in": "query",
            "required": name in schema.get("required", ()),
            "description": _QUERY_PARAMETERS[name],
            "schema": plain,
        }


def _last_event_id() -> dict[str, Any]:
    return {
        "name": "Last-Event-ID",
        "in": "header",
        "required": False,
        "description": "The id of the last received event.",
        "schema": {"type": "string", "pattern": "^[0-9]{1,16}$"},
    }


def _failure(description: str) -> dict[str, Any]:
    content = {"application/json": {"schema": {"$ref": _REFERENCE.format(name="Error")}}}
    return {"description": description, "content": content}


def _bad_request() -> dict[str, Any]:
    """Describe the status 400, which the HTTP parser can send before any route is chosen."""
    response = _failure("A parameter is invalid (JSON), or the request is malformed (text).")
    response["content"]["text/plain"] = {"schema": {"type": "string"}}
    return response


def _body_errors(kind: str) -> dict[str, Any]:
    return {
        "413": _failure("The body exceeds 1 MiB."),
        "415": _failure(f"The content type is not `{kind}`."),
    }


def _error() -> dict[str, Any]:
    return {
        "title": "Error",
        "description": "Why the request failed, and what to do.",
        "type": "object",
        "properties": {"error": {"type": "string"}},
        "required": ["error"],
    }


def _logs() -> dict[str, Any]:
    return {
        f"{BASE}/logs/{{member}}": {"post": _log_upload(("member",))},
        f"{BASE}/clusters/{{cluster}}/logs/{{member}}": {
            "post": _log_upload(("cluster", "member"))
        },
    }


def _log_upload(path_names: Sequence[str]) -> dict[str, Any]:
    lines = {"schema": {"type": "string", "description": "Lines of etcd's log, unchanged."}}
    return {
        "operationId": "-".join(("logs", *path_names)),
        "summary": "Accepts lines of a member's log.",
        "parameters": [_in_path(name) for name in path_names],
        "requestBody": {
            "required": True,
            "content": {"application/x-ndjson": lines, "application/json": {"schema": {}}},
        },
        "responses": {
            "202": {
                "description": "The number of accepted lines.",
                "content": {
                    "application/json": {
                        "schema": {
                            "type": "object",
                            "properties": {"taken": {"type": "integer"}},
                            "required": ["taken"],
                        }
                    }
                },
            },
            "401": _failure("The token is missing or wrong."),
            "403": _failure("The client has no write access."),
            "409": _failure("The agent reads this log from another source, or has too many logs."),
            **_body_errors("application/x-ndjson"),
        },
    }
