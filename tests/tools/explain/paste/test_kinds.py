"""Kinds of troubles that people ask about in public: the words around them, the cause, the help.

``tests/recorded/kinds/`` has short texts, each below ``=== CAUSE: words that its steps have``.
"""

import re
from pathlib import Path

import pytest
from tests.tools.explain.paste.advice import variants
from tests.tools.explain.paste.test_cases import answer, steps

from etcdscope.cli.commands.explain_input import explained
from etcdscope.core.reference import places, situations
from etcdscope.core.reference.entries import Variant
from etcdscope.tools.explain.paste.ranking.ranks import RESOLVED_RANK

FOLDER = Path(__file__).parents[3] / "recorded" / "kinds"
KINDS = [
    pytest.param(text, *head.rsplit(": ", 1), id=f"{file.stem}-{head.rpartition(': ')[0]}")
    for file in sorted(FOLDER.iterdir())
    for head, _, text in (part.partition("\n") for part in file.read_text().split("=== ")[1:])
]


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize(("text", "name", "words"), KINDS)
def test_a_kind_is_known_by_the_words_that_people_have(text: str, name: str, words: str) -> None:
    found = answer(text)

    assert found.name == name
    assert words in steps(found)


@pytest.mark.exhaustive
def test_every_variant_is_the_answer_to_one_of_these_texts() -> None:
    def answers(name: str, variant: Variant) -> bool:
        words = max(re.split(r"\[.*?\]|\{\w+\}", variant.means), key=len)
        texts = (str(one.values[0]) for one in KINDS if one.values[1] == name)
        return any(words in answer(text).says for text in texts)

    assert [(name, one.line) for name, one in variants() if not answers(name, one)] == []


def test_a_program_that_speaks_of_etcd_is_no_stranger() -> None:
    text = "\tat io.etcd.jetcd.Client.get(Client.java:4)\nCaused by: mvcc: database space exceeded"

    assert answer(text).name == "quota-reached"


def test_a_log_of_another_program_is_never_called_healthy() -> None:
    text = (
        "2024-05-21 16:03:24,206 INFO: etcd is named here\n2024-05-21 16:03:24,206 INFO: and here"
    )

    found = explained([text])

    assert found is None or found.name != "nothing-wrong"


def test_the_failed_unit_of_another_program_is_not_taken_for_etcd() -> None:
    text = (
        "origin-master.service - Origin Master Service\n"
        "   Active: activating (auto-restart) (Result: exit-code) since Sat 2018-08-04 04:42:43 GST"
    )

    assert answer(text).name == "not-about-etcd"
    assert answer(text.replace("origin-master", "etcd")).name == "service-failed"


def test_a_place_keeps_the_space_behind_a_program() -> None:
    pairs = [pair for place in places().values() for pair in place.commands.items()]

    assert [pair for pair in pairs if pair[0].endswith(" ") != pair[1].endswith(" ")] == []


def test_no_situation_is_called_over_by_its_rank_alone() -> None:
    assert [name for name, entry in situations().items() if entry.rank == RESOLVED_RANK] == []


REFUSED = "http: TLS handshake error from 10.0.0.7:4711: remote error: tls: bad certificate"
SUPERVISOR = f'time="2024-01-02T03:04:05Z" level=info msg="Cluster-Http-Server {REFUSED}"'


@pytest.mark.parametrize(
    ("text", "name"),
    [
        (SUPERVISOR, "k3s-node-tries-system-ca"),
        (f"Client of etcd: {REFUSED}", "our-certificate-refused-by-client"),
        (f"{SUPERVISOR}\netcd: {REFUSED}", "our-certificate-refused-by-client"),
        (f"{SUPERVISOR}\npublish error: etcdserver: request timed out", "cannot-announce-itself"),
    ],
)
def test_only_the_lines_of_the_supervisor_of_k3s_are_skipped(text: str, name: str) -> None:
    assert answer(text).name == name


@pytest.mark.exhaustive
def test_the_name_that_an_answer_prints_can_be_looked_up() -> None:
    pages = {name: answer(name) for name in situations()}

    assert [name for name, page in pages.items() if page.name != name] == []
    assert [name for name, page in pages.items() if re.search(r"\{\w+\}", page.says)] == []


def test_a_situation_by_its_name_has_all_steps_and_claims_no_certainty() -> None:
    found = answer("wal-damaged")

    assert "If this is the cluster's only member, do not remove it" in steps(found)
    assert list(found.facts) == ["Note", "Commands"]


def test_a_refused_client_is_named_beside_a_graver_trouble() -> None:
    text = (
        "2017-11-30 14:01:23.177530 W | auth: invalid auth token: EZXKZQ.4612998\n"
        "2017-11-30 14:01:23.378372 W | wal: sync duration of 7.4s, expected less than 1s"
    )

    assert "auth-token-unknown" in answer(text).facts["Also seen"]


def test_only_sentences_that_get_values_have_blanks() -> None:
    said = (text for one in situations().values() for text in (one.is_not, *one.because))

    assert [text for text in said if re.search(r"(?<!\$)\{\w+\}", text)] == []


def test_that_etcd_has_ended_is_not_repeated_beside_the_reason() -> None:
    text = (
        "panic: tocommit(105) is out of range [lastIndex(0)]\n"
        "Jul 03 00:22:45 cp-1 systemd[1]: etcd.service: Failed with result 'exit-code'."
    )

    assert answer(text.partition("\n")[2]).name == "service-failed"
    assert "Also seen" not in answer(text).facts
