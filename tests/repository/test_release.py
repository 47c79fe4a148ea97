"""Everything that a release publishes has one version, and its workflow is valid."""

import subprocess
import tomllib
from pathlib import Path

import pytest
import yaml

from etcdscope import __version__
from etcdscope_lab.programs import find

ROOT = Path(__file__).parents[2]


def test_packages_chart_and_changelog_have_one_version():
    agent = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    lab = tomllib.loads((ROOT / "lab/pyproject.toml").read_text())["project"]
    chart = yaml.safe_load((ROOT / "deploy/helm/etcdscope/Chart.yaml").read_text())

    assert agent["version"] == lab["version"] == __version__
    assert chart["version"] == chart["appVersion"] == __version__
    assert f"etcdscope=={__version__}" in lab["dependencies"]
    assert f"\n## {__version__}" in (ROOT / "CHANGELOG.md").read_text()


@pytest.mark.system
def test_actionlint_accepts_the_workflows():
    words = [find("actionlint").path, *(ROOT / ".github/workflows").iterdir()]

    done = subprocess.run(words, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr
