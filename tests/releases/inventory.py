"""Lists the interfaces of the installed version, one per line."""

import json
import re
from dataclasses import fields
from pathlib import Path

from etcdscope.agent.sinks.receivers import receivers
from etcdscope.agent.sinks.receivers.webhook import SECRET_VARIABLE
from etcdscope.cli import command_tree as commands
from etcdscope.cli.commands.serve_settings import Agent, agent_settings
from etcdscope.cli.flags.access import Cluster
from etcdscope.clients.etcd.settings import access_from
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.model.signal import TABLE, Kind

ROOT = Path(__file__).parents[2]
SCHEMAS = ROOT / "schemas"


def command_lines(app, path=""):
    if app.default_command:
        for argument in app.assemble_argument_collection():
            if argument.parse and not argument.children:
                yield from (f"flag{path} {name}" for name in argument.names if name[0] == "-")
    for name in app:
        if name.startswith("-"):
            yield from [] if path else [f"flag {name}"]
        else:
            yield f"command{path} {name}"
            yield from command_lines(app[name], f"{path} {name}")


def catalog_lines():
    for detector in DETECTORS:
        yield f"cause {detector.id}"
        yield from (f"limit {detector.id} {name}" for name in detector.limits.values)
    yield from (f"signal {name}" for name, signal in TABLE.items() if signal.kind is not Kind.FACT)


def json_paths(schema, root, path="", inside=()):
    """Yield the path of each field and enumerated value, whatever the definitions are called."""
    if not isinstance(schema, dict):
        return
    if (reference := schema.get("$ref")) and reference not in inside:
        target = root
        for part in reference.split("/")[1:]:
            target = target[part]
        yield from json_paths(target, root, path, (*inside, reference))
    for name, child in schema.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from json_paths(child, root, f"{path}.{name}", inside)
    for child in (*schema.get("anyOf", ()), *schema.get("oneOf", ())):
        yield from json_paths(child, root, path, inside)
    for key in ("items", "additionalProperties"):
        yield from json_paths(schema.get(key), root, f"{path}[]", inside)
    yield from (f"{path}={value}" for value in schema.get("enum", ()))


def schema_lines(folder):
    for file in folder.glob("*.schema.json"):
        schema = json.loads(file.read_text())
        name = file.name.removesuffix(".schema.json")
        yield from (f"json {name} {path}" for path in json_paths(schema, schema))
    api = json.loads((folder / "openapi.json").read_text())
    for url, operations in api["paths"].items():
        for method, operation in operations.items():
            yield f"route {method} {url}"
            for parameter in operation.get("parameters", ()):
                yield f"route {method} {url} {parameter['name']}"
            for content in operation["responses"].get("200", {}).get("content", {}).values():
                yield from (f"json {url} {p}" for p in json_paths(content.get("schema"), api))


class Environment(dict):
    """An empty environment that notes which variables are looked up."""

    def __init__(self):
        self.asked = set()

    def get(self, name, default=None):
        self.asked.add(name)
        return default


def setting_lines():
    environment = Environment()
    access_from({}, environment)
    agent_settings(Cluster(), environ=environment)
    yield from (f"variable {name}" for name in (*environment.asked, SECRET_VARIABLE))
    for table, kinds in (("clusters.NAME", [Cluster]), ("agent", [Agent, *receivers()])):
        names = {field.name for kind in kinds for field in fields(kind)} - {"config", "cluster"}
        yield from (f"setting {table} {name.replace('_', '-')}" for name in names)


def inventory():
    commands.extend()
    return {
        *command_lines(commands.app),
        *catalog_lines(),
        *schema_lines(SCHEMAS),
        *setting_lines(),
    }


def documented():
    """Return what the user docs show.

    They refer to the schemas for routes and JSON, and give a rule for the names of variables and
    of the signals in remote write.
    """
    pages = (ROOT / "README.md", ROOT / "lab" / "README.md", *ROOT.glob("docs/*.md"))
    words = set(re.findall(r"[\w-]+", "\n".join(page.read_text() for page in pages)))
    whole_kinds = ("route ", "json ", "variable ", "signal ")
    return {one for one in inventory() if one.startswith(whole_kinds) or one.split()[-1] in words}
