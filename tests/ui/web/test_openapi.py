"""The OpenAPI document; rewrite it with ``python -m tests.ui.web.test_openapi``."""

import json
import re
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from scripts import api_page

from etcdscope.ui.web.api import Api
from etcdscope.ui.web.events import Hub
from etcdscope.ui.web.openapi import document

FILE = Path(__file__).parents[3] / "schemas" / "openapi.json"


@cache
def made() -> dict[str, Any]:
    api = Api({}, {}, Hub({}, lambda: 0.0), lambda: 0.0)
    return document(api.routes)


def references(part: object) -> set[str]:
    """Return the names of all shapes that are referred to, at any depth."""
    if isinstance(part, dict):
        own = {part["$ref"]} if isinstance(part.get("$ref"), str) else set[str]()
        return own.union(*map(references, part.values()))
    if isinstance(part, list):
        return set[str]().union(*map(references, part))
    return set()


def test_committed_document_is_up_to_date() -> None:
    assert json.loads(FILE.read_text()) == json.loads(json.dumps(made())), (
        "stale: python -m tests.ui.web.test_openapi"
    )


def test_all_references_resolve() -> None:
    whole = made()
    known = {f"#/components/schemas/{name}" for name in whole["components"]["schemas"]}

    assert references(whole) <= known


def test_operations_have_unique_ids_and_a_summary() -> None:
    operations = [one for path in made()["paths"].values() for one in path.values()]
    ids = [one["operationId"] for one in operations]

    assert len(ids) == len(set(ids))
    assert all(one["summary"].endswith(".") for one in operations)
    assert all({"401", "403"} <= one["responses"].keys() for one in operations)


@pytest.mark.parametrize("path", sorted(made()["paths"]))
def test_path_parameters_are_declared(path: str) -> None:
    for operation in made()["paths"][path].values():
        said = [p["name"] for p in operation.get("parameters", ()) if p["in"] == "path"]

        assert said == re.findall(r"{(\w+)}", path)


def test_the_manual_is_current_and_has_every_route() -> None:
    headings = re.findall(r"^### `(\w+) (\S+)`$", api_page.page(), re.MULTILINE)
    routes = {(method, path) for path, methods in made()["paths"].items() for method in methods}

    assert api_page.PAGE.read_text() == api_page.page(), "stale: python -m scripts.api_page"
    assert {(method.lower(), f"/api/v1{path}") for method, path in headings} == routes


if __name__ == "__main__":
    FILE.write_text(json.dumps(made(), indent=2) + "\n")
