"""Walks the table of look-alikes."""

from string import Formatter

import pytest
from tests.core.detect.test_catalog import BLANKS

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.reference import look_alike_pairs
from etcdscope.core.reference.entries import LookAlikeEntry
from etcdscope.core.reference.lookalikes import PAIR_SEPARATOR, look_alikes, next_test

IDS = frozenset(d.id for d in DETECTORS)
TABLE = {frozenset(name.split(PAIR_SEPARATOR)): row for name, row in look_alike_pairs().items()}
each = pytest.mark.parametrize(
    ("pair", "row"), [pytest.param(p, r, id="/".join(sorted(p))) for p, r in TABLE.items()]
)


@each
def test_pair_has_two_detectors_and_their_difference(
    pair: frozenset[str], row: LookAlikeEntry
) -> None:
    assert len(pair & IDS) == 2
    assert row.difference.endswith(".")


@each
def test_a_test_has_a_command_and_an_outcome_for_both(
    pair: frozenset[str], row: LookAlikeEntry
) -> None:
    blanks = {name for _, name, _, _ in Formatter().parse(row.run) if name}

    assert blanks <= BLANKS
    assert len({bool(text) for text in (row.test, row.run, *row.outcomes.values())}) == 1
    assert set(row.outcomes) == (set(pair) if row.test else set())


def test_no_pair_is_listed_in_both_orders() -> None:
    assert len(TABLE) == len(look_alike_pairs())


def test_the_outcome_that_confirms_the_cause_comes_first() -> None:
    one, other = next_test("link-slow", "link-lossy"), next_test("link-lossy", "link-slow")

    assert one
    assert other
    assert [o.cause for o in one.then] == ["link-slow", "link-lossy"]
    assert other.then == one.then[::-1]


def test_both_causes_of_a_pair_list_the_other() -> None:
    assert "link-lossy" in look_alikes("link-slow")
    assert "link-slow" in look_alikes("link-lossy")
