"""What `deploy/` becomes: Kubernetes' objects, made by the real kubectl and helm."""

import json
import os
import re
import subprocess
from base64 import b64decode
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

from etcdscope_lab.programs import find

ROOT = Path(__file__).parents[3]
DEPLOY = ROOT / "deploy"
KUSTOMIZE = DEPLOY / "kustomize"
CHART = DEPLOY / "helm" / "etcdscope"

Object = dict[str, Any]


class Refused(Exception):
    """Helm does not render the chart with these values; the message is its own."""


def read(text: str) -> list[Object]:
    """Return the objects of a YAML stream."""
    return [one for one in yaml.safe_load_all(text) if one]


def objects_in(folder: Path) -> list[Object]:
    """Return what stands in the files of a folder, as it is written there."""
    return [one for file in sorted(folder.glob("*.yaml")) for one in read(file.read_text())]


def kubectl(*words: str | Path, given: str = "", home: Path | None = None) -> str:
    """Run kubectl; its complaint is the assertion's."""
    program = find("kubectl").path
    environ = {"PATH": os.environ["PATH"], "HOME": str(home or "/nonexistent")}
    done = subprocess.run(
        [program, *words],
        input=given,
        capture_output=True,
        text=True,
        timeout=60,
        env=environ,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def kustomized(folder: Path) -> list[Object]:
    """Return what `kubectl kustomize` makes of a folder."""
    return read(kubectl("kustomize", folder))


def helm(*words, values=None):
    return subprocess.run(
        [find("helm").path, *words, *(() if values is None else ("--values", "-"))],
        input=json.dumps(values),
        capture_output=True,
        text=True,
        timeout=60,
        env={"PATH": os.environ["PATH"], "HOME": "/nonexistent"},
        check=False,
    )


def chart(
    values: Mapping[str, Any],
    name: str = "etcdscope",
    namespace: str = "watch",
    source: Path = CHART,
) -> "Chart":
    """Return the chart as Helm renders it. Errors: Refused."""
    values = {"image": {"repository": "etcdscope"}, **values}
    dry_run = ("--dry-run=client", "--output=json", f"--namespace={namespace}")
    done = helm("install", name, source, *dry_run, values=values)
    if done.returncode:
        raise Refused(done.stderr)
    return Chart(json.loads(done.stdout), values)


class Chart:
    """A rendered chart."""

    def __init__(self, release, values):
        self.values = values
        self.notes = release["info"]["notes"]
        self.objects = read(release["manifest"])

    @property
    def helm(self):
        return helm("version", "--short").stdout

    @property
    def complaints(self):
        """What `helm lint --strict` prints if it fails."""
        done = helm("lint", "--strict", CHART, values=self.values)
        return (done.stdout + done.stderr).splitlines() if done.returncode else []


def only(objects: Iterable[Object], kind: str) -> Object:
    """Return the one object of a kind, apart from the Services between the agents of a pair."""
    (found,) = (one for one in objects if one["kind"] == kind and not is_partner_service(one))
    return found


def is_partner_service(one):
    return one["kind"] == "Service" and one["metadata"]["name"].endswith("-partner")


def pod(objects: Iterable[Object]) -> dict[str, Any]:
    """Return the specification of the agent's pod."""
    found: dict[str, Any] = only(objects, "StatefulSet")["spec"]["template"]["spec"]
    return found


def named(objects: Iterable[Object], kind: str, name: str) -> Object:
    (found,) = (one for one in objects if one["kind"] == kind and one["metadata"]["name"] == name)
    return found


def pods(objects: Iterable[Object]) -> list[dict[str, Any]]:
    """Return the specifications of the agent's pod and of the CronJobs' pods."""
    workloads = (one["spec"] for one in objects if one["kind"] in ("StatefulSet", "CronJob"))
    return [one.get("jobTemplate", {"spec": one})["spec"]["template"]["spec"] for one in workloads]


def secret_value(objects: Iterable[Object], name: str, key: str) -> str:
    return b64decode(named(objects, "Secret", name)["data"][key]).decode()


def configuration(objects: list[Object]) -> str:
    """Return the file that the agent's pod mounts."""
    (volume,) = (one for one in pod(objects)["volumes"] if one["name"] == "config")
    return secret_value(objects, volume["secret"]["secretName"], "etcdscope.toml")


def started(objects: list[Object], spec: dict[str, Any]) -> tuple[list[str], dict[str, str]]:
    """Return the arguments and the variables of a pod's process, expanded as by a kubelet.

    The variables that only carry values out of the chart's Secret are left out.
    """
    (container,) = spec["containers"]
    environ: dict[str, str] = {}

    def expanded(text):
        def value(found):
            return environ.get(found[1], found[0]) if found[1] else "$"

        return re.sub(r"\$\$|\$\(([^)]+)\)", value, text)

    for one in container.get("env", ()):
        if source := one.get("valueFrom", {}).get("secretKeyRef"):
            environ[one["name"]] = secret_value(objects, source["name"], source["key"])
        elif source := one.get("valueFrom", {}).get("fieldRef"):
            environ[one["name"]] = f"<{source['fieldPath']}>"
        else:
            environ[one["name"]] = expanded(one.get("value", ""))
    own = {name: text for name, text in environ.items() if not name.startswith("ETCDSCOPE_VALUES_")}
    return [*map(expanded, container["args"])], own


def rules_by_account(objects: list[Object]) -> dict[str, list[tuple[str, dict[str, Any]]]]:
    """Return the rules that each service account is granted, each with its namespace or ""."""
    roles = {
        (one["kind"], one["metadata"].get("namespace", ""), one["metadata"]["name"]): one["rules"]
        for one in objects
        if "rules" in one
    }
    granted = defaultdict(list)
    for binding in (one for one in objects if "roleRef" in one):
        role, namespace = binding["roleRef"], binding["metadata"].get("namespace", "")
        for subject in binding["subjects"]:
            rules = roles[role["kind"], namespace, role["name"]]
            granted[subject["name"]] += [(namespace, rule) for rule in rules]
    return dict(granted)
