"""The links between followers, from a few seconds of their counters."""

from itertools import product
from random import Random

import pytest
from tests.core.detect.traffic import scrapes

from etcdscope.core.detect.facts.arrivals import keepalive_period
from etcdscope.model.links import links_among
from etcdscope.model.margin import FollowerLinks
from etcdscope.tools.operations.link_probe import follower_links


def links(pairs):
    return frozenset(map(tuple, pairs.split()))


def measured(followers, times, *, others="a", **faults):
    counters = scrapes(followers + others, times, **faults)
    return follower_links(counters, keepalive_period(counters), links_among(followers))


OFTEN = [0.4 * n for n in range(20)]
AGENT = [0.0, 5.0, 10.0, 15.0, 20.0]
CASES = [
    pytest.param("bc", {}, FollowerLinks(), id="three healthy members"),
    pytest.param("bcde", {}, FollowerLinks(), id="five"),
    pytest.param("bc", {"lost": "bc cb"}, FollowerLinks(links("bc")), id="dropped packets"),
    pytest.param("bcde", {"lost": "ce ec"}, FollowerLinks(links("ce")), id="one of six links"),
    pytest.param("bc", {"closed": "bc cb"}, FollowerLinks(links("bc")), id="neither dials"),
    pytest.param("bc", {"lost": "bc"}, FollowerLinks(suspect=links("bc")), id="one direction"),
    pytest.param(
        "bcde", {"lost": "bc"}, FollowerLinks(suspect=links("bc cd ce")), id="from which peer?"
    ),
    pytest.param(
        "bcde", {"lost": "bc cb cd dc"}, FollowerLinks(links("bc cd")), id="two links of one member"
    ),
    pytest.param(
        "bcde",
        {"lost": "bc cb de ed"},
        FollowerLinks(suspect=links_among("bcde")),
        id="two links, of which the counters cannot tell which",
    ),
    pytest.param(
        "bcde",
        {"lost": "cb cd ce", "posts": "ca"},
        FollowerLinks(suspect=links("bc cd ce")),
        id="a blocked peer port",
    ),
    pytest.param(
        "bcd",
        {"others": "ae", "lost": "ea eb ec ed ae be ce de"},
        FollowerLinks(),
        id="a fifth is isolated",
    ),
    pytest.param(
        "bcd",
        {"others": "ae", "lost": "bc cb"},
        FollowerLinks(links("bc")),
        id="a fifth, whose disk hangs, does not make up for a cut",
    ),
]


@pytest.mark.parametrize("times", [OFTEN, AGENT], ids=["ok-to-stop", "agent"])
@pytest.mark.parametrize(("followers", "faults", "expected"), CASES)
def test_links_are_known_whatever_the_phases(followers, faults, expected, times):
    for seed in range(8):
        assert measured(followers, times, seed=seed, **faults) == expected


def upgrades(members):
    """Return each state that an upgrade of these members can go through."""
    pairs = (("3.5.30", "3.6.18"), ("3.6.18", "3.7.5"))
    states = {one for pair in pairs for one in product(pair, repeat=len(members))}
    return [dict(zip(members, one, strict=True)) for one in sorted(states)]


# Beside the keepalives of 3.6 peers, those of a 3.7 peer weigh little, and take longer to count.
@pytest.mark.parametrize("times", [OFTEN, [*AGENT, 25.0, 30.0]], ids=["ok-to-stop", "agent"])
@pytest.mark.parametrize("followers", ["bc", pytest.param("bcde", marks=pytest.mark.exhaustive)])
def test_each_mix_of_versions_is_healthy_and_shows_a_cut(followers, times):
    for versions, seed in product(upgrades(f"a{followers}"), range(3)):
        healthy, cut = (
            measured(followers, times, seed=seed, versions=versions, lost=lost)
            for lost in ("", "bc cb")
        )

        assert healthy == FollowerLinks(), versions
        assert cut == FollowerLinks(links("bc")), versions


@pytest.mark.parametrize("followers", ["bc", "bcde"])
def test_few_scrapes_give_the_right_answer_or_none(followers):
    for seed in range(400):
        random = Random(seed)
        times = sorted(random.uniform(0, 7) for _ in range(random.randint(0, 5)))
        versions = random.choice(upgrades(f"a{followers}")) if seed >= 150 else None
        healthy, cut = (
            measured(followers, times, seed=seed, lost=lost, versions=versions)
            for lost in ("", "bc cb")
        )

        assert not healthy.broken
        assert ("b", "c") in cut.broken | cut.unseen
        assert cut.cut <= links("bc")


@pytest.mark.parametrize("period", [10 / 3, 5.0, 10.0])
def test_a_raised_read_timeout_is_no_cut_and_hides_none(period):
    for seed in range(12):
        looks = [[float(n) for n in range(seconds)] for seconds in (4, 6, 9, 14, 46)]
        healthy, cut = (
            [measured("bc", times, seed=seed, period=period, lost=lost) for times in looks]
            for lost in ("", "bc cb")
        )

        assert not any(one.broken for one in healthy)
        assert healthy[-1] == FollowerLinks()
        assert all(("b", "c") in one.broken | one.unseen for one in cut)


def test_without_scrapes_no_link_is_seen():
    assert measured("bcd", []) == FollowerLinks(unseen=links_among("bcd"))
