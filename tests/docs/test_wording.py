"""Text that users read has the field's words, and not the private ones that it once had."""

import ast
import re
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "src/etcdscope"
# A page is an alert, or a part of the database file.
RETIRED = {
    r"calm": "healthy, idle",
    r"mend(?:s|ed)?": "fix",
    r"cured": "fixed",
    r"judge[sd]?": "evaluate, check",
    r"sick": "unhealthy",
    r"room": "space",
    r"as a rule": "usually",
    r"(?:the|its|agent's) web page|agent's page": "the web UI",
}
ANY_RETIRED = re.compile(rf"(?<![\w{{-])(?:{'|'.join(RETIRED)})(?![\w}}-]|\.py)", re.IGNORECASE)
DOCUMENTS = ["README.md", "docs/commands.md", "docs/configuration.md", "docs/detectors.md"]
# The fields of the reference that hold text of other programs.
QUOTED = {"messages", "lines", "line", "patterns", "also", "unless", "texts", "asks", "source"}


def retired_words(text):
    return ANY_RETIRED.findall(" ".join(text.split()))


def sentences(value):
    if isinstance(value, str):
        yield value
    elif isinstance(value, list):
        for item in value:
            yield from sentences(item)
    elif isinstance(value, dict):
        yield from sentences([item for key, item in value.items() if key not in QUOTED])


def messages(source):
    """Yield the string literals of several words, but no docstrings."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant) and node not in docstrings and " " in str(node.value):
            yield str(node.value)


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("Make\nroom, as a\n rule.", ["room", "as a rule"]),
        ("It is on the web page.", ["the web page"]),
        ("{sick} of storage-override-sick, judged_at, judge.py, a recommended page", []),
    ],
)
def test_retired_words_are_found_but_ids_are_not(text, found):
    assert retired_words(text) == found


@pytest.mark.parametrize("name", DOCUMENTS)
def test_the_readme_the_help_and_the_causes(name):
    assert retired_words((ROOT / name).read_text()) == [], RETIRED


def test_the_reference():
    found = [
        (path.name, text)
        for path in (PACKAGE / "core/reference").rglob("*.toml")
        if retired_words(source := path.read_text())
        for text in sentences(tomllib.loads(source))
        if retired_words(text)
    ]

    assert found == [], RETIRED


def test_messages():
    found = [
        (path.name, text)
        for path in PACKAGE.rglob("*.py")
        if path.name != "generic_wording.py"  # it lists the names of placeholders
        if retired_words(source := path.read_text())
        for text in messages(source)
        if retired_words(text)
    ]

    assert found == [], RETIRED
