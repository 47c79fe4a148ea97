"""The schemas by which an editor checks and completes the TOML files; made from ``entries.py``."""

import json
import re
from pathlib import Path
from typing import Any

import msgspec
import pytest

from etcdscope.core.reference import KINDS
from etcdscope.core.reference.entries import OwnSteps
from etcdscope.core.reference.tables import TABLES, files
from etcdscope.model.public.json_schemas import dedent_descriptions

ROOT = Path(__file__).parents[3]
SCHEMAS = ROOT / "schemas" / "reference"
_LINK = re.compile(r"^#:schema (\S+)\n")


def made(table: str) -> dict[str, Any]:
    """Return the schema of a table's files."""
    entry = KINDS.get(table, OwnSteps if table == "steps" else str)  # a signal is a text
    schema = msgspec.json.schema(dict[str, entry])  # type: ignore[valid-type]
    dedent_descriptions(schema.get("$defs", {}))
    whole = {"$schema": "https://json-schema.org/draft/2020-12/schema", **schema}
    return json.loads(json.dumps(whole))  # type: ignore[no-any-return]


@pytest.mark.parametrize("table", TABLES)
def test_the_committed_schema_is_that_of_the_code(table: str) -> None:
    committed = json.loads((SCHEMAS / f"{table}.json").read_text())

    assert committed == made(table), "stale: python -m tests.core.reference.test_schemas"


@pytest.mark.parametrize("file", [pytest.param(f, id=f.stem) for t in TABLES for f in files(t)])
def test_a_file_names_its_schema_for_editors(file: Path) -> None:
    link = _LINK.match(file.read_text())

    assert link, f"{file.name} must begin with '#:schema PATH'"
    table = (
        file.stem if file.stem in TABLES and file.parent.name == "reference" else file.parent.name
    )
    assert (file.parent / link[1]).resolve() == SCHEMAS / f"{table}.json"


if __name__ == "__main__":
    for one in TABLES:
        (SCHEMAS / f"{one}.json").write_text(json.dumps(made(one), indent=2) + "\n")
