"""The tables' patterns find what Python's ``re`` would find, in time that grows with the text."""

import re

import pytest
from tests.growth import SQUARE, growth
from tests.tools.explain.paste.test_cases import FOLDER

from etcdscope.clients.etcd.logs.messages import expand_placeholders
from etcdscope.core.reference import messages, places, situations
from etcdscope.core.reference.patterns import Patterns
from etcdscope.tools.explain.paste.reading.evidence import PastedText

MESSAGES = [expand_placeholders(pattern) for one in messages().values() for pattern in one.patterns]
SITUATIONS = [
    pattern
    for one in situations().values()
    for pattern in (*one.lines, *one.also, *one.unless, *one.over, *one.skips)
]
PLACES = [pattern for one in places().values() for pattern in one.seen + one.hints]
TEXTS = [
    *(
        line.full_text
        for file in FOLDER.iterdir()
        for line in PastedText.of(file.read_text()).lines
    ),
    *(text for entry in messages().values() for text in entry.messages),
    "etcd-cp-1           0/1     CrashLoopBackOff   12         3h",
]


@pytest.mark.exhaustive
@pytest.mark.parametrize("patterns", [MESSAGES, SITUATIONS, PLACES])
def test_they_find_what_python_finds(patterns: list[str]) -> None:
    known, compiled = Patterns(patterns), [re.compile(pattern) for pattern in patterns]

    for text in TEXTS:
        by_python = [at for at, pattern in enumerate(compiled) if pattern.search(text)]
        assert known.found_in(text) == by_python, text
        for at in by_python:
            groups = compiled[at].search(text).groupdict()  # type: ignore[union-attr]
            assert known.groups(at, text) == {k: v for k, v in groups.items() if v is not None}


@pytest.mark.parametrize("patterns", [MESSAGES, SITUATIONS, PLACES])
def test_their_time_grows_with_the_text_and_not_with_its_square(patterns: list[str]) -> None:
    known = Patterns(patterns)
    pieces = {piece for pattern in patterns for piece in re.split(r"\\\w|[^\w /:.-]+", pattern)}

    assert growth(known.found_in, "", "".join(sorted(pieces))[:500]) < SQUARE


def test_a_table_without_patterns_finds_nothing() -> None:
    assert Patterns([]).found_in("text") == []


def test_half_a_character_is_no_error() -> None:
    known = Patterns(["^a (?P<word>.*)"])

    assert known.found_in("a \ud800b") == [0]
    assert known.groups(0, "a \ud800b") == {"word": "?b"}


def test_none_counts_wildcards() -> None:
    """A few of ``.{0,80}`` made the search in a line of prose take minutes."""
    assert [one for one in SITUATIONS if re.search(r"\.\{\d*,?\d{2,}\}", one)] == []
