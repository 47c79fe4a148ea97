"""A message is known by its whole text and by fields of its line."""

import pytest

from etcdscope.clients.etcd.logs.messages import Matcher, kind_of, recognise
from etcdscope.core.reference.entries import MessageEntry
from etcdscope.model.values.logs import UNKNOWN

ENTRIES = {
    "start": MessageEntry(means="It failed.", messages=("failed to start",)),
    "disk": MessageEntry(
        means="The disk is full.",
        messages=("failed to start",),
        where={"error": "%s: no space left on device"},
    ),
    "read": MessageEntry(means="It cannot read.", messages=("failed to read %q (%v)",)),
    "any": MessageEntry(means="A flag is wrong.", messages=("%q is not a valid flag",)),
    "peer": MessageEntry(means="A peer is lost.", patterns=("^lost <peer> at term <term>$",)),
}


@pytest.mark.parametrize(
    ("text", "line", "name"),
    [
        pytest.param("failed to start", {}, "start", id="the whole message"),
        pytest.param("etcd failed to start", {}, UNKNOWN, id="a part of a line is no message"),
        pytest.param(
            "failed to start", {"error": "write wal: no space left on device"}, "disk", id="a field"
        ),
        pytest.param("failed to start", {"error": "EOF"}, "start", id="another value of it"),
        pytest.param('failed to read "x" (EOF)', {}, "read", id="values within"),
        pytest.param('"--nam" is not a valid flag', {}, "any", id="a value at the beginning"),
    ],
)
def test_a_message_is_found(text: str, line: dict[str, object], name: str) -> None:
    assert Matcher(ENTRIES).find(text, line) == (name, {})


def test_a_pattern_gives_the_values_that_it_names() -> None:
    found = Matcher(ENTRIES).find("lost 8e9e05c52164694d at term 7", {})

    assert found == ("peer", {"peer": "8e9e05c52164694d", "term": "7"})


def test_an_entry_of_its_own_keeps_the_kind_that_detectors_know() -> None:
    name, _ = recognise("expected IP in URL for binding (https://m1:2380)")

    assert name == "listen-url-without-address"
    assert kind_of(name) == "start-failed"


def test_a_caller_that_changes_the_values_does_not_change_the_next_answer():
    text = "8e9e05c52164694d became leader at term 7"
    recognise(text)[1].clear()

    assert recognise(text)[1]["term"] == "7"
