"""The table of etcd's behaviours, and the page that is generated from it."""

import pytest
from scripts.versions_page import PAGE, page

from etcdscope.model.knowledge import behaviours
from etcdscope.model.knowledge.version import version_of


@pytest.mark.parametrize(
    ("behaviour", "holds", "lacks"),
    [
        ("COUNTS_REFUSALS", "3.5.28 3.6.9 3.7.0", "3.4.45 3.5.27 3.6.0 3.6.8 3.8.0 ?"),
        ("ADDING_NEEDS_ALL_VOTERS", "3.4.45 3.5.29 3.6.10", "3.5.30 3.6.11 3.7.0 3.8.0 ?"),
        ("KEYS_ONLY_HAS_LEASES", "3.4.23 3.6.18", "3.7.0 3.8.0 ?"),
        ("PROGRESS_FOLLOWS_EVENTS", "3.4.31 3.5.13 3.8.0", "3.4.30 3.5.12 ?"),
        ("STATUS_HAS_QUOTA", "3.6.0 3.8.0-alpha.0 4.0.0", "3.5.37 ?"),
        ("STORES_HASHES", "3.5.5 3.7.99", "3.5.4 3.8.0 ?"),
        ("ONE_RAFT_LOOP", "3.4.0 3.7.99 ?", "3.8.0-alpha.0 4.0.0"),
    ],
)
def test_a_behaviour_holds_only_for_the_versions_that_are_known_to_have_it(behaviour, holds, lacks):
    holds_for = getattr(behaviours, behaviour).holds_for

    assert [
        one for one in f"{holds} {lacks}".split() if holds_for(version_of(one))
    ] == holds.split()


def test_a_value_that_differs_between_versions_is_no_constant():
    with pytest.raises(ValueError, match="too many values"):
        _ = behaviours.KEEPALIVE_BYTES.constant


def test_a_version_with_thousands_of_digits_is_not_known():
    assert version_of(f"3.{'9' * 5000}.0") is None


def test_the_page_is_current():
    assert PAGE.read_text() == page(), "run `make reference`"
