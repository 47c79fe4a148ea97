from itertools import combinations, product

import pytest

from etcdscope.model.links import links_among
from etcdscope.model.margin import Voting


def voting(voters, working, unsound="", cut=""):
    """Members are letters; ``cut`` has pairs such as "bc de"."""
    return Voting(
        voters, frozenset(working), frozenset(unsound), frozenset(map(tuple, cut.split()))
    )


@pytest.mark.parametrize(
    ("state", "margin"),
    [
        pytest.param(voting(1, "a"), 0, id="one"),
        pytest.param(voting(3, "abc"), 1, id="three"),
        pytest.param(voting(4, "abcd"), 1, id="four"),
        pytest.param(voting(5, "abcde"), 2, id="five"),
        pytest.param(voting(3, "ab"), 0, id="one of three is down"),
        pytest.param(voting(5, "a"), -2, id="two are missing for a quorum"),
        pytest.param(voting(3, "abc", cut="bc"), 0, id="the followers cannot elect each other"),
        pytest.param(voting(5, "abcde", cut="bc"), 1, id="one cut among five"),
        pytest.param(voting(5, "abcde", cut="bc de"), 0, id="two cuts among five"),
        pytest.param(voting(5, "abcd", cut="de"), 1, id="a cut to a member that is down"),
        pytest.param(voting(3, "abc", unsound="c"), 0, id="wrong data is no vote"),
        pytest.param(voting(3, "ab", unsound="b"), 0, id="but the quorum is not lost"),
        pytest.param(voting(5, "abcde", cut="bc bd be cd ce de"), 0, id="nor in a star"),
    ],
)
def test_the_margin_counts_the_worst_failures(state, margin):
    assert state.margin == margin


def test_with_a_margin_every_member_may_stop_and_costs_at_most_one():
    links = sorted(links_among("bcde"))
    cuts = (frozenset(cut) for count in range(7) for cut in combinations(links, count))
    for cut, unsound in product(cuts, ("", "a", "b")):
        state = Voting(5, frozenset("abcde"), frozenset(unsound), cut)
        after = [state.without(member) for member in "abcde"]

        assert (state.margin > 0) == all(one.has_majority for one in after)
        assert min(one.margin for one in after) == max(state.margin - 1, 0)
