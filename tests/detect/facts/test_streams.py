"""Heartbeats come in steps, and each stream has its own phase, as in rafthttp."""

from math import floor
from random import Random

import pytest

from etcdscope.detect.facts.streams import HEARTBEAT_SECONDS, StreamCounters, follower_links
from etcdscope.model.margin import FollowerLinks, links_among


def scrapes(followers, times, *, lost="", closed="", others="a", seed=0, sizes=None):
    """Members are letters, and "a" leads. "bc" in ``lost``: what b sends does not reach c.

    In ``closed``, b has no stream to c, and does not even send.
    """
    random = Random(seed)
    members = followers + others
    spread = random.choice((0.01, HEARTBEAT_SECONDS))  # members that start together beat together
    start = random.uniform(0, HEARTBEAT_SECONDS)
    phases = {
        a + b: [start + random.uniform(0, spread) for _ in "12"] for a in members for b in members
    }

    def beats(stream, at, delay=0.0):
        if stream[0] == stream[1] or stream in closed.split():
            return 0
        return sum(
            floor((100 + at - delay - phase) / HEARTBEAT_SECONDS) for phase in phases[stream]
        )

    def counters(member, at):
        size = (sizes or {}).get(member, 30)
        arriving = (peer + member for peer in members if peer + member not in lost.split())
        received = sum(beats(stream, at, random.uniform(0, 0.1)) for stream in arriving)
        sent = {peer: size * beats(member + peer, at) for peer in members}
        return StreamCounters(at, size * received, sent)

    return {member: [counters(member, at) for at in times] for member in followers}


def links(pairs):
    return frozenset(map(tuple, pairs.split()))


OFTEN = [0.4 * n for n in range(20)]
AGENT = [0.0, 5.0, 10.0, 15.0, 20.0]
CASES = [
    pytest.param("bc", {}, FollowerLinks(), id="three healthy members"),
    pytest.param("bcde", {}, FollowerLinks(), id="five"),
    pytest.param("bcde", {"sizes": {"b": 20, "c": 20}}, FollowerLinks(), id="during an upgrade"),
    pytest.param("bc", {"lost": "bc cb"}, FollowerLinks(links("bc")), id="dropped packets"),
    pytest.param("bcde", {"lost": "ce ec"}, FollowerLinks(links("ce")), id="one of six links"),
    pytest.param("bc", {"closed": "ab ac bc cb"}, FollowerLinks(links("bc")), id="neither dials"),
    pytest.param("bc", {"lost": "bc"}, FollowerLinks(suspect=links("bc")), id="one direction"),
    pytest.param(
        "bcde", {"lost": "bc"}, FollowerLinks(suspect=links("bc cd ce")), id="from which peer?"
    ),
    pytest.param(
        "bcd", {"others": "ae", "lost": "eb ec ed"}, FollowerLinks(), id="a fifth is isolated"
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
    members = len(followers + faults.get("others", "a"))
    for seed in range(8):
        assert follower_links(scrapes(followers, times, seed=seed, **faults), members) == expected


@pytest.mark.parametrize("followers", ["bc", "bcde"])
def test_few_scrapes_give_the_right_answer_or_none(followers):
    for seed in range(150):
        random = Random(seed)
        times = sorted(random.uniform(0, 7) for _ in range(random.randint(0, 5)))
        healthy, cut = (
            follower_links(scrapes(followers, times, seed=seed, lost=lost), len(followers) + 1)
            for lost in ("", "bc cb")
        )

        assert not healthy.broken
        assert ("b", "c") in cut.broken | cut.unseen
        assert cut.cut <= links("bc")


def test_without_scrapes_no_link_is_seen():
    assert follower_links(scrapes("bcd", []), 4) == FollowerLinks(unseen=links_among("bcd"))
