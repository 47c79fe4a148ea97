"""Journals of k3s 1.22 with one and three servers: each start first runs a temporary etcd."""

import gzip
import re
from pathlib import Path

import pytest
from tests.tools.explain.paste.test_cases import answer, steps

from etcdscope.tools.explain.paste.reading.origins import split_by_origin

FOLDER = Path(__file__).parents[3] / "recorded" / "k3s"
HEALED = {
    "new-address-then-reset": "host-address-changed",
    "removed-then-rejoined": "member-was-removed",
    "wal-damaged-then-restored": "wal-damaged",
    "wiped-then-rejoined": "data-wiped",
}


def recorded(name: str) -> str:
    return gzip.decompress((FOLDER / f"{name}.log.gz").read_bytes()).decode()


@pytest.mark.parametrize(
    ("log", "name"),
    [
        ("database-damaged", "crashed-in-database"),
        ("first-installed-anew", "installed-anew-as-first"),
        ("majority-lost", "election-without-end"),
        ("reset", "k3s-reset-has-worked"),
        ("restore", "k3s-reset-has-worked"),
        ("wrong-token", "k3s-token-refused"),
    ],
)
@pytest.mark.exhaustive_sampled
def test_a_journal_has_its_answer(log: str, name: str) -> None:
    assert answer(recorded(log)).name == name


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("ready", ["etcd data store connection OK", "Connection to etcd is ready"])
@pytest.mark.parametrize("log", HEALED)
def test_a_healed_server_is_not_repaired_again(log: str, ready: str) -> None:
    found = answer(recorded(log).replace("etcd data store connection OK", ready))

    assert found.says.startswith("It is over") or found.name == "small-requests-slow"


@pytest.mark.parametrize(("log", "name"), HEALED.items())
@pytest.mark.exhaustive_sampled
def test_a_temporary_etcd_that_serves_mends_nothing(log: str, name: str) -> None:
    journal = recorded(log)
    before_the_member = journal[: journal.rindex("\n", 0, journal.rindex("starting an etcd"))]

    found = answer(before_the_member)

    assert found.name == name
    assert "It is over" not in found.says


def test_a_server_stays_one_member_under_all_its_names() -> None:
    as_of_a_container = re.sub(r"(?m)^.*?\]: ", "", recorded("wiped-then-rejoined"))

    text = split_by_origin(as_of_a_container)

    assert (text.names, text.parts) == ({"s1"}, {})


def test_a_server_with_new_cas_joins_without_them() -> None:
    advised = steps(answer(recorded("first-installed-anew")))

    assert advised.index("kubectl delete node") < advised.index("mv /var/lib/rancher/k3s/server /")


def test_a_start_on_sqlite_is_mentioned() -> None:
    assert "SQLite" in answer(recorded("starts-on-sqlite")).facts["Also seen"]
