"""Writes docs/configuration.md and the file's JSON Schema from the options and the detectors."""

import json
import re
from collections.abc import Mapping
from dataclasses import fields
from pathlib import Path

from etcdscope.cli.commands.config_schema import Schema, config_schema, properties_of
from etcdscope.cli.commands.serve_reloading import NEED_RESTART
from etcdscope.cli.commands.serve_settings import Agent
from etcdscope.cli.configuration.acceptances import AcceptOptions
from etcdscope.cli.configuration.file_sd import FileSdOptions
from etcdscope.cli.configuration.receiver_settings import KINDS, ROUTED_KINDS
from etcdscope.cli.configuration.silences import SilenceOptions
from etcdscope.cli.configuration.tables import key_of
from etcdscope.cli.configuration.thresholds import unit_of
from etcdscope.cli.flags.access import Cluster
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.detector import Detector

ROOT = Path(__file__).parents[1]
PAGE = ROOT / "docs" / "configuration.md"
SCHEMA = ROOT / "schemas" / "config.schema.json"
TEMPLATE = Path(__file__).with_name("configuration_page.md.in")


def page() -> str:
    inherited = (
        one.name for kind in KINDS for one in fields(kind) if one.metadata.get("inherited")
    )
    detectors = sorted((one for one in DETECTORS if one.limits.values), key=lambda one: one.id)
    return TEMPLATE.read_text(encoding="utf-8").format(
        agent=_table(properties_of(Agent, *(kind for kind in KINDS if kind not in ROUTED_KINDS))),
        clusters=_table(properties_of(Cluster)),
        file_sd=_table(properties_of(FileSdOptions)),
        receivers=_table(properties_of(*ROUTED_KINDS)),
        accept=_table(properties_of(AcceptOptions)),
        silences=_table(properties_of(SilenceOptions)),
        inherited=", ".join(f"`{key_of(name)}`" for name in inherited),
        need_restart=", ".join(f"`{key_of(name)}`" for name in NEED_RESTART),
        limits="\n".join(map(_thresholds, detectors)),
    )


def schema() -> str:
    return json.dumps(config_schema(), indent=2) + "\n"


def _table(properties: Mapping[str, Schema]) -> str:
    rows = ["| key | type | meaning |", "|---|---|---|"]
    for key, one in properties.items():
        meaning = re.sub(r"[;.] ([Rr]epeatable|may be given again)", "", one["description"])
        rows.append(f"| `{key}` | {_type(one)} | {_cell(meaning)} |")
    return "\n".join(rows)


def _type(schema: Schema) -> str:
    if "anyOf" in schema:
        return " or ".join(map(_type, schema["anyOf"]))
    if "enum" in schema:
        return " or ".join(f'`"{value}"`' for value in schema["enum"])
    return {"array": "list", "object": "table"}.get(schema["type"], str(schema["type"]))


def _thresholds(detector: Detector) -> str:
    values = ", ".join(
        f"`{name} = {value:.12g}`" + (f" ({unit})" if (unit := unit_of(detector.id, name)) else "")
        for name, value in detector.limits.values.items()
    )
    signal = re.search(r"Signal:(.*?)\n\s*Source:", detector.function.__doc__ or "", re.DOTALL)
    link = f"[{detector.id}](detectors.md#{detector.id})"
    return f"| {link} | {values} | {_cell(signal[1]) if signal else ''} |"


def _cell(text: str) -> str:
    return re.sub(r"[|*<$]", r"\\\g<0>", " ".join(text.split()))


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
    SCHEMA.write_text(schema(), encoding="utf-8")
