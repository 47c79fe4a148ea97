"""Whether a member has the hash of its last compaction, from the counters of its scrapes."""

import pytest
from tests.core.detect.windows import ago, window

from etcdscope.core.detect.facts.stored_hashes import HashState, last_compactions
from etcdscope.model import signal

SIGNALS = (
    signal.PROCESS_START,
    signal.COMPACT_REVISION,
    signal.COMPACTIONS_REQUESTED,
    signal.COMPACTIONS_BEGUN,
    signal.COMPACTIONS_FINISHED,
    signal.SNAPSHOTS_RECEIVED,
)


def scrape(revision, requested, begun, finished, *, snapshots=0, process=1):
    return dict(
        zip(SIGNALS, (process, revision, requested, begun, finished, snapshots), strict=True)
    )


def last_compaction(scrapes, version="3.5.30", **others):
    """The scrapes are five seconds apart, and the last one is a second old."""
    ages = [1 + 5 * n for n in reversed(range(len(scrapes)))]
    seen = {
        one: ago(*((age, float(s[one])) for age, s in zip(ages, scrapes, strict=True)))
        for one in SIGNALS
    }
    seen |= {signal.VERSION: version, **others.get("also", {})}
    return last_compactions(window({"m1": seen})).get("m1")


IDLE, DONE = scrape(100, 7, 7, 7), scrape(200, 8, 8, 8)


@pytest.mark.parametrize(
    ("scrapes", "state"),
    [
        pytest.param([IDLE, DONE, DONE], HashState.STORED, id="one compaction"),
        pytest.param([IDLE, DONE], HashState.SEEN_ONCE, id="one scrape of it"),
        pytest.param([IDLE, *[scrape(200, 8, 8, 7)] * 2], HashState.COMPACTING, id="running"),
        pytest.param([IDLE, *[scrape(200, 8, 7, 7)] * 2], HashState.UNKNOWN, id="its index phase"),
        pytest.param(
            [IDLE, *[scrape(200, 8, 8, 7)] * 40, DONE, DONE], HashState.STORED, id="a long one"
        ),
        pytest.param(
            [IDLE, DONE, scrape(300, 8, 8, 8)],
            HashState.SEEN_ONCE,
            id="a scrape has the next revision, but not yet its counters",
        ),
        pytest.param([IDLE, *[scrape(300, 9, 9, 9)] * 2], HashState.UNKNOWN, id="two at once"),
        pytest.param(
            [scrape(200, 8, 8, 7), *[scrape(300, 9, 9, 9)] * 2],
            HashState.UNKNOWN,
            id="requested while the previous one may have run",
        ),
        pytest.param([DONE, DONE], HashState.UNKNOWN, id="before the first scrape"),
        pytest.param([scrape(200, 1, 1, 1)] * 2, HashState.STORED, id="the first of its process"),
        pytest.param(
            [IDLE, DONE, *[scrape(200, 0, 0, 0, process=2)] * 2], HashState.UNKNOWN, id="restarted"
        ),
        pytest.param(
            [IDLE, *[scrape(200, 0, 1, 1, process=2)] * 2], HashState.UNKNOWN, id="resumed"
        ),
        pytest.param(
            [scrape(200, 0, 1, 1), *[scrape(200, 1, 1, 1)] * 2],
            HashState.UNKNOWN,
            id="resumed, and requested again",
        ),
        pytest.param(
            [scrape(200, 0, 1, 1), *[scrape(300, 1, 2, 2)] * 2],
            HashState.STORED,
            id="the one after a resumed one",
        ),
        pytest.param(
            [IDLE, *[scrape(200, 8, 8, 8, snapshots=1)] * 2], HashState.UNKNOWN, id="a snapshot"
        ),
    ],
)
def test_a_hash_counts_as_stored_only_if_the_counters_prove_it(scrapes, state):
    assert last_compaction(scrapes).state is state


def test_a_member_that_has_closed_its_connection_since_the_scrape_may_have_restarted():
    closed = {signal.DISCONNECT: ago((0.5, 1.0))}

    assert last_compaction([IDLE, DONE, DONE], also=closed).state is HashState.SEEN_ONCE


@pytest.mark.parametrize("version", ["3.4.45", "3.5.4"])
def test_old_versions_store_no_hash(version):
    assert last_compaction([IDLE, DONE, DONE], version) is None


@pytest.mark.parametrize(("version", "usable"), [("3.5.9", False), ("3.5.10", True)])
def test_an_earlier_hash_is_used_only_where_it_cannot_be_of_a_resumed_compaction(version, usable):
    assert last_compaction([DONE], version).has_earlier_hash is usable
