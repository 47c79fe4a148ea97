"""What must hold of the files in `deploy/` as they are written."""

import json
import re
import tomllib
from pathlib import Path

import pytest
import yaml
from tests.system.deploy.objects import CHART, DEPLOY, KUSTOMIZE, ROOT, objects_in, rules_by_account

from etcdscope import __version__
from etcdscope.agent.sinks.receivers import receivers
from etcdscope.cli.commands.serve import Agent
from etcdscope.cli.configuration.file import read
from etcdscope.cli.configuration.tables import known

CONFIGURATIONS = sorted(DEPLOY.rglob("etcdscope*.toml"))
RUNTIME_PINS = ROOT / "requirements/runtime.txt"


def test_every_role_is_bound_to_an_account_of_the_base() -> None:
    written = objects_in(KUSTOMIZE / "base")
    accounts = {one["metadata"]["name"] for one in written if one["kind"] == "ServiceAccount"}
    subjects = [subject for one in written for subject in one.get("subjects", ())]
    granted = rules_by_account(written)

    assert granted.keys() == accounts
    assert sum(map(len, granted.values())) == sum(len(one.get("rules", ())) for one in written)
    assert {(one["kind"], one["namespace"]) for one in subjects} == {
        ("ServiceAccount", "etcdscope")
    }


@pytest.mark.parametrize("file", CONFIGURATIONS, ids=lambda file: str(file.relative_to(DEPLOY)))
def test_configuration_is_one_that_the_agent_takes(file: Path) -> None:
    filed = read(file)

    assert filed.clusters
    assert not any(one.password for one in filed.clusters.values())
    assert "token" not in filed.agent
    known(filed.agent, Agent, *receivers(), where="agent")


def test_versions_are_those_of_the_package() -> None:
    described = yaml.safe_load((CHART / "Chart.yaml").read_text())
    base = yaml.safe_load((KUSTOMIZE / "base" / "kustomization.yaml").read_text())

    assert described["version"] == described["appVersion"] == __version__
    assert [image["newTag"] for image in base["images"]] == [__version__]


def test_values_schema_knows_every_value() -> None:
    schema = json.loads((CHART / "values.schema.json").read_text())
    values = yaml.safe_load((CHART / "values.yaml").read_text())

    assert set(values) <= set(schema["properties"])
    for name, value in values.items():
        known = schema["properties"][name]
        if isinstance(value, dict) and "properties" in known and name != "config":
            assert set(value) == set(known["properties"]), name


def test_image_takes_the_pins_that_are_tested() -> None:
    image, tested = (
        {line for line in (ROOT / name).read_text().splitlines() if "==" in line}
        for name in ("requirements/runtime.txt", "requirements/dev.txt")
    )

    assert image <= tested
    assert "requirements/runtime.txt" in (DEPLOY / "container" / "Containerfile").read_text()


def test_image_is_given_all_that_the_wheel_is_made_of() -> None:
    """What is left out of the build's context, or not copied, ends the build."""
    hatch = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]
    wheel = hatch["build"]["targets"]["wheel"]
    copied = (DEPLOY / "container" / "Containerfile").read_text()
    sent = (ROOT / ".dockerignore").read_text().splitlines()

    for file in (*wheel["force-include"], "pyproject.toml", "README.md", "LICENSE"):
        assert re.search(rf"^COPY .*\b{re.escape(file)}\b", copied, re.MULTILINE), file
        assert f"!{file}" in sent


def test_the_image_and_make_install_include_apprise_age_and_s3() -> None:
    pinned = re.findall(r"^([\w-]+)==", RUNTIME_PINS.read_text(), re.MULTILINE)

    assert {"apprise", "pyrage", "obstore"} <= set(pinned)


def test_the_image_has_time_zones_whatever_its_base_is() -> None:
    assert re.search(r"^tzdata==\S+ \\$", RUNTIME_PINS.read_text(), re.MULTILINE)


def test_documented_commands_name_the_namespace_of_the_pod() -> None:
    manual = "".join(page.read_text() for page in (ROOT / "docs").glob("*.md"))
    commands = re.findall(r"kubectl .*etcdscope-0", manual)

    assert commands
    assert [command for command in commands if "-n etcdscope " not in command] == []
