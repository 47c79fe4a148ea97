"""No pattern has a possessive quantifier on a group: Debian 12's Python 3.11.2 mismatches them.

See CPython's gh-100061 and gh-106052. Write ``(?>(?:…)*)`` for ``(?:…)*+``. That needs memory for
each repetition, so repeat runs instead of characters: ``(?>(?:[^"]++|"")*)``.
"""

import re
from pathlib import Path

import pytest

SOURCE = Path(__file__).parents[2] / "src"
# Character classes are not skipped, because a list in TOML or Python looks like one.
ESCAPE = re.compile(r"\\.")
# A placeholder of an f-string may stand for a group, or for a number of repetitions.
POSSESSIVE = re.compile(r"(?:\)|\{[A-Za-z_][\w.]*\})(?:[*+?]|\{[\w,{}]+\})\+")
URL_DELIMITERS = "!$&'()*+,;="


def is_forbidden(text):
    return bool(POSSESSIVE.search(ESCAPE.sub(".", text.replace(URL_DELIMITERS, ""))))


def forbidden_lines(text):
    lines = enumerate(text.splitlines(), 1)
    return [n for n, line in lines if not line.lstrip().startswith("#") and is_forbidden(line)]


@pytest.mark.parametrize(
    "text", ["(?:ab)*+", "['(a)++']", "(a)?+", "(a){0,6}+", "(a){{2}}+", "{_WORD}*+", r"(\\)*+"]
)
def test_a_possessive_group_is_found(text):
    assert forbidden_lines(text) == [1]


@pytest.mark.parametrize("text", ["(?>(?:ab)*)", "(a++)", r"\)*+", "[()]*+", "# not (a)*+"])
def test_other_patterns_are_allowed(text):
    assert not forbidden_lines(text)


def test_no_source_file_has_a_possessive_group():
    files = [*SOURCE.rglob("*.py"), *SOURCE.rglob("*.toml")]

    assert files
    assert not [f"{file}:{n}" for file in files for n in forbidden_lines(file.read_text())]
