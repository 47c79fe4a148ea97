"""Generates docs/api.md from its template and the OpenAPI document: python -m scripts.api_page"""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from string import Template
from typing import Any

from etcdscope.ui.web.routes import BASE

ROOT = Path(__file__).parents[1]
PAGE = ROOT / "docs" / "api.md"
DOCUMENT = ROOT / "schemas" / "openapi.json"
TEMPLATE = Path(__file__).with_name("api_page.md.in")
# The other errors are the same for all routes.
OWN_ERRORS = ("404", "409")

Json = Mapping[str, Any]


def page() -> str:
    document = json.loads(DOCUMENT.read_text())
    shapes = document["components"]["schemas"]
    blocks = []
    for path, operations in sorted(document["paths"].items()):
        for method, operation in operations.items():
            blocks.append(f"### `{method.upper()} {path.removeprefix(BASE)}`")
            blocks += filter(None, _describe(operation, shapes))
    return Template(TEMPLATE.read_text()).substitute(routes="\n\n".join(blocks))


def _describe(operation: Json, shapes: Json) -> Iterator[str]:
    """Yield the paragraphs about one route. Some may be empty."""
    yield operation["summary"]
    yield operation.get("description", "")
    parameters = [one for one in operation.get("parameters", ()) if one["in"] == "query"]
    yield "\n".join(map(_parameter, parameters))
    yield _content("request", operation.get("requestBody", {}), shapes)
    responses = operation["responses"]
    yield _content("response", responses.get("200") or responses["202"], shapes)
    errors = [status for status in OWN_ERRORS if status in responses]
    yield "\n".join(f"- Status {status}: {responses[status]['description']}" for status in errors)


def _parameter(parameter: Json) -> str:
    values = ", ".join(f"`{value}`" for value in parameter["schema"].get("enum", ()) if value)
    choice = f" One of {values}." if values else ""
    return f"- `{parameter['name']}`: {parameter['description']}{choice}"


def _content(kind: str, message: Json, shapes: Json) -> str:
    """Name the shape of a request or response with its fields, and quote its description."""
    if not (bodies := message.get("content")):
        return ""
    media_type, body = next(iter(bodies.items()))
    if "$ref" not in body["schema"]:
        return f"The {kind} has the type `{media_type}`."
    name = body["schema"]["$ref"].rpartition("/")[2]
    fields = ", ".join(f"`{field}`" for field in shapes[name]["properties"])
    return f"The {kind}, `{name}`, has {fields}.\n\n{shapes[name]['description']}".rstrip()


if __name__ == "__main__":
    PAGE.write_text(page())
