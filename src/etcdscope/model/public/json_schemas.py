"""Generates the JSON schemas of the public objects."""

import inspect
import re
from collections.abc import Iterable
from typing import Any, Final

import msgspec
from msgspec import Struct

_OPTIONAL_STRING: Final = {"anyOf": [{"type": "string"}, {"type": "null"}], "default": None}
# Model classes that have a different name in the published schemas.
_PUBLISHED_NAMES: Final = {
    "Alternative": "AlternativeObject",
    "File": "FileObject",
    "Helm": "HelmObject",
    "KeySize": "KeyObject",
    "NextTest": "TestObject",
    "Orphan": "OrphanObject",
    "Outcome": "OutcomeObject",
    "RuledOut": "RuledOutObject",
    "Step": "StepObject",
}


def schema_of(
    name: str, title: str, *types: type[Struct], keeps_null: bool = False, **published: str
) -> dict[str, Any]:
    """Return a schema that accepts any of these types.

    ``keeps_null``: the JSON has null for unknown values, instead of omitting them.
    ``published``: maps further class names to their names in the schema.
    """
    refs, definitions = components(types, "#/$defs/{name}")
    top = refs[0] if len(refs) == 1 else {"oneOf": list(refs)}
    schema = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "$id": f"urn:etcdscope:{name}",
        "title": title,
        **top,
        "$defs": {
            part: definitions[part] if keeps_null else _remove_null(definitions[part])
            for part in sorted(definitions)
        },
    }
    text = msgspec.json.encode(schema).decode()
    for class_name, schema_name in published.items():
        text = text.replace(class_name, schema_name)
    return msgspec.json.decode(text, type=dict[str, Any])


def components(
    types: Iterable[object], references: str
) -> tuple[tuple[dict[str, Any], ...], dict[str, Any]]:
    """Return the references and definitions of these types, under their published names.

    Model classes omit an empty string from the JSON, so such fields are described as optional.
    """
    refs, definitions = msgspec.json.schema_components(types, ref_template=references)
    dedent_descriptions(definitions)
    for name in definitions.keys() & _PUBLISHED_NAMES.keys():
        fields = definitions[name]["properties"]
        fields |= {
            f: _OPTIONAL_STRING for f, schema in fields.items() if schema.get("default") == ""
        }
    text = msgspec.json.encode((refs, definitions)).decode()
    for class_name, schema_name in _PUBLISHED_NAMES.items():
        text = re.sub(rf'(?<=["/]){class_name}"', f'{schema_name}"', text)
    return msgspec.json.decode(text, type=tuple[tuple[dict[str, Any], ...], dict[str, Any]])


def dedent_descriptions(definitions: dict[str, Any]) -> None:
    """They are docstrings, which keep their indentation up to Python 3.12."""
    for definition in definitions.values():
        if "description" in definition:
            definition["description"] = inspect.cleandoc(definition["description"])


def _remove_null(part: Any) -> Any:  # noqa: ANN401  # any piece of a JSON schema
    """Remove null from a schema: the JSON omits such fields."""
    if isinstance(part, list):
        return [_remove_null(p) for p in part if p != {"type": "null"}]
    if not isinstance(part, dict):
        return part
    clean = {k: _remove_null(v) for k, v in part.items() if not (k == "default" and v is None)}
    if len(clean.get("anyOf", ())) == 1:
        clean |= clean.pop("anyOf")[0]
    return clean
