"""The JSON Schema of the configuration file, generated from the options and the detectors."""

from dataclasses import Field, fields
from typing import Any, Final, get_args

import msgspec
from cyclopts import Parameter

from etcdscope.cli.commands.serve_settings import Agent
from etcdscope.cli.configuration.acceptances import ACCEPT, AcceptOptions
from etcdscope.cli.configuration.clusters import BY_MEMBER
from etcdscope.cli.configuration.file_sd import FILE_SD, FileSdOptions
from etcdscope.cli.configuration.receiver_settings import KINDS, ROUTED_KINDS
from etcdscope.cli.configuration.silences import SILENCES, SilenceOptions
from etcdscope.cli.configuration.tables import FLAGS_ONLY, NAME, key_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.core.detect.catalog import DETECTORS

Schema = dict[str, Any]

_TEXT: Final = {"type": "string"}
# The keys of a cluster that `--help` does not describe.
_DESCRIPTIONS: Final = {
    "password_file": "File with the password of the user.",
    "labels": "Labels for matchers. They are also sent to every receiver.",
    "insecure_transport": "As in etcdctl: false makes endpoints without a scheme use TLS.",
}
_MATCHERS: Final = {
    "description": "Matchers in Alertmanager's syntax, all of which an incident must match.",
    "anyOf": [{"type": "array", "items": _TEXT}, _TEXT],
}


def config_schema() -> Schema:
    thresholds = {
        detector.id: _table(
            {
                name: {"type": ["number", "string"], "default": default}
                for name, default in detector.limits.values.items()
            }
        )
        for detector in sorted(DETECTORS, key=lambda detector: detector.id)
    }
    limits = {"$ref": "#/properties/limits"}
    cluster = properties_of(Cluster) | {"limits": limits}
    sections = {
        "agent": _table(properties_of(Agent, *KINDS)),
        "defaults": _table(cluster),
        "clusters": _by_name(cluster),
        FILE_SD: _by_name(properties_of(FileSdOptions) | cluster),
        "receivers": _by_name({"matchers": _MATCHERS} | properties_of(*ROUTED_KINDS)),
        "limits": _table(thresholds),
        ACCEPT: _by_name(properties_of(AcceptOptions)),
        SILENCES: _by_name(properties_of(SilenceOptions)),
    }
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",  # what TOML editors support
        "$id": "urn:etcdscope:config",
        "title": "The configuration file of etcdscope",
        **_table(sections),
    }


def properties_of(*kinds: type) -> dict[str, Schema]:
    """Return the schema of each option of these dataclasses, by its key."""
    declared = (one for kind in kinds for one in fields(kind) if one.name not in FLAGS_ONLY)
    return {key_of(one.name): {"description": _help(one), **_type(one)} for one in declared}


def _help(option: "Field[Any]") -> str:
    of_flag = (one.help for one in get_args(option.type) if isinstance(one, Parameter))
    text = option.metadata.get("help") or next(of_flag, None) or _DESCRIPTIONS.get(option.name)
    return text or "Accepted for compatibility with etcdctl."


def _type(option: "Field[Any]") -> Schema:
    schema = msgspec.json.schema(option.type, schema_hook=lambda _path: dict(_TEXT))
    choices = [one for one in schema.get("anyOf", [schema]) if one != {"type": "null"}]
    if option.name == "labels":
        return {
            "type": "object",
            "additionalProperties": {"type": ["string", "integer", "boolean"]},
        }
    if choices[0].get("type") == "array":
        choices.append(_TEXT)
    if key_of(option.name) in BY_MEMBER:
        choices.append({"type": "object", "additionalProperties": _TEXT})
    return choices[0] if len(choices) == 1 else {"anyOf": choices}


def _table(properties: Schema) -> Schema:
    return {"type": "object", "properties": properties, "additionalProperties": False}


def _by_name(properties: Schema) -> Schema:
    names = {"pattern": f"^{NAME}$"}
    return {"type": "object", "propertyNames": names, "additionalProperties": _table(properties)}
