"""What `deploy/` becomes: Kubernetes' objects, made by the real kubectl and helm."""

import json
import os
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

from etcdscope_lab.programs import find

ROOT = Path(__file__).parents[2]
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
