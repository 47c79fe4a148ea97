"""The fewest members and links that explain which directions are silent."""

from itertools import combinations, permutations

import pytest

from etcdscope.core.detect.status.blame import LinkEvidence, blame
from etcdscope.model.links import Blame, link_of, links_among


def links(pairs):
    return frozenset(map(tuple, pairs.split()))


def measured(members, cut, leader="a"):
    """Only the leader's directions carry messages. For the others, each member has a count."""
    directions = set(permutations(members, 2))
    silent = {direction for direction in directions if link_of(*direction) in cut}
    busy = {direction for direction in directions if leader in direction}
    counts = {m: sum(receiver == m for _, receiver in silent - busy) for m in members}
    unheard = {member: (count, count) for member, count in counts.items()}
    return LinkEvidence(
        frozenset(members), frozenset(busy - silent), frozenset(busy & silent), unheard
    )


@pytest.mark.parametrize(
    ("members", "cut", "expected"),
    [
        ("abc", "", Blame()),
        ("abc", "ab", Blame(links=links("ab"))),
        ("abc", "ab bc", Blame(cut_off=frozenset("b"))),
        ("abc", "ab ac bc", Blame(cut_off=frozenset("abc"))),
        ("ab", "ab", Blame(links=links("ab"))),
        ("abcde", "bc cd", Blame(links=links("bc cd"))),
        ("abcde", "ae be ce de bc", Blame(frozenset("e"), links("bc"))),
        ("abcde", "ad ae bd be cd ce", Blame(cut_off=frozenset("de"))),
        ("abcde", "bc de", Blame(candidates=links_among("bcde"))),
    ],
)
def test_blame(members, cut, expected):
    assert blame(measured(members, links(cut))) == expected


@pytest.mark.parametrize("leader", ["a", "nobody"])
@pytest.mark.parametrize("count", [1, 2, 3])
def test_no_working_link_is_blamed_and_every_cut_one_is_named_or_a_candidate(leader, count):
    for cut in map(frozenset, combinations(links_among("abcde"), count)):
        found = blame(measured("abcde", cut, leader))

        assert found.links <= cut
        assert all(found.cuts(link) or link in found.candidates for link in cut)
