"""The pages that a release names in its messages, manifests or comments stay in the manual."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
# Of all releases, and of the present source. Never remove one: leave a page that forwards.
NAMED = {
    "backup.md",
    "benchmarks.md",
    "contributing/internals.md",
    "deploy.md",
    "detectors.md",  # `rules --runbook-url` links to its anchors
    "internals.md",
    "kubernetes.md",
    "operations.md",
    "pair.md",
    "python.md",
    "replay.md",
    "scheduling.md",
    "security.md",
    "tutorial.md",
    "webhook.md",
}
SHIPPED = ("src/**/*.py", "src/**/*.js", "lab/src/**/*.py", "deploy/**/*", "schemas/*.json")


@pytest.mark.parametrize("name", sorted(NAMED))
def test_a_named_page_exists(name):
    assert (ROOT / "docs" / name).is_file()


def test_each_page_that_the_source_names_is_listed():
    files = [file for pattern in SHIPPED for file in ROOT.glob(pattern) if file.is_file()]
    text = "\n".join(file.read_text(errors="replace") for file in files)
    named = set(re.findall(r"(?<![\w/])docs/([\w/-]+\.md)", text))

    assert "deploy.md" in named
    assert named - NAMED == set()
