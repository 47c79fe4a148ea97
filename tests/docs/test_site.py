"""The manual's links lead somewhere, and the site's anchors and navigation follow the Markdown."""

from pathlib import Path

import pytest
from scripts.site.contents import read_contents
from scripts.site.github_markdown import anchors, parse

ROOT = Path(__file__).parents[2]
INDEX = """\
| I want to | read |
|---|---|
| **Start** | |
| begin | [Usage](usage.md#flags), [changelog](../CHANGELOG.md) |
| **Look up** | |
| a flag or a key | [Usage](usage.md), [keys](keys.md), [schema](../schema.json) |
"""
REPOSITORY = {
    "README.md": "# Home\n\n[The index](docs/README.md), [a site](https://example.org/a.md#b)",
    "CHANGELOG.md": "# Changelog",
    "unlinked.md": "# Not on the site",
    "schema.json": "{}",
    "docs/README.md": INDEX,
    "docs/usage.md": "# Usage\n\n## Flags\n\n```\n# A comment\n[no link](gone.md)\n```",
    "docs/keys.md": "# Keys",
}


def contents_of(directory, changes):
    for path, text in (REPOSITORY | changes).items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)
    return read_contents(directory)


def test_no_link_of_the_manual_is_broken_and_the_navigation_has_every_page():
    contents = read_contents(ROOT)

    assert [*contents.problems()] == []
    assert {page.name for page in ROOT.glob("*.md")} <= contents.pages.keys()


def test_the_site_has_what_is_linked_and_the_sections_of_the_index(tmp_path):
    contents = contents_of(tmp_path, {})

    assert [*contents.problems()] == []
    assert contents.files == {"schema.json"}
    assert "unlinked.md" not in contents.pages
    assert [*contents.sections().items()] == [
        ("Start", ["docs/usage.md", "CHANGELOG.md"]),
        ("Look up", ["docs/keys.md"]),
    ]


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("[a](gone.md)", "gone.md is not a file of the repository."),
        ("![a](gone.webp)", "gone.webp is not a file of the repository."),
        ("[a][b]\n\n[b]: ../gone.json", "../gone.json is not a file of the repository."),
        ("[a](../docs)", "../docs is not a file of the repository."),
        ("[a](../../outside.md)", "../../outside.md is not a file of the repository."),
        ("[a](#gone)", "#gone is not a heading of docs/keys.md."),
        ("[a](usage.md#a-comment)", "usage.md#a-comment is not a heading of docs/usage.md."),
        ("[a](../README.md#Home)", "../README.md#Home is not a heading of README.md."),
        (
            "![a](https://example.org/a.svg)",
            "the picture https://example.org/a.svg must be a file of the repository.",
        ),
    ],
)
def test_a_broken_link_is_named_with_its_page(text, problem, tmp_path):
    (tmp_path / "outside.md").write_text("# Outside")

    contents = contents_of(tmp_path / "repository", {"docs/keys.md": text})

    assert [*contents.problems()] == [f"docs/keys.md: {problem}"]


@pytest.mark.parametrize("page", ["docs/new.md", "docs/deeper/new.md"])
def test_a_page_that_the_index_lacks_is_a_problem(page, tmp_path):
    contents = contents_of(tmp_path, {page: "# New"})

    assert [*contents.problems()] == [
        f"{page} is missing from the navigation: add it to a section of docs/README.md."
    ]


def test_a_mermaid_diagram_is_a_problem(tmp_path):
    contents = contents_of(tmp_path, {"docs/keys.md": "```mermaid\ngraph LR\n```"})

    assert [*contents.problems()] == [
        "docs/keys.md: the site cannot draw a Mermaid diagram. Use a table or a picture."
    ]


@pytest.mark.parametrize(
    ("headings", "expected"),
    [
        (['What "Healthy" means'], ["what-healthy-means"]),
        (["etcd 3.6 and 3.7", "0.6.0 (2027-01-03)"], ["etcd-36-and-37", "060-2027-01-03"]),
        (["`--for` & *max_age*", "A [link](b.md)"], ["--for--max_age", "a-link"]),
        (["Größe"], ["größe"]),
        (["Fixed", "Fixed", "Fixed 1", "Fixed"], ["fixed", "fixed-1", "fixed-1-1", "fixed-2"]),
    ],
)
def test_anchors_are_those_of_github(headings, expected):
    assert anchors(parse("\n".join(f"## {heading}" for heading in headings))) == expected
