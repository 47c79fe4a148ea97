from collections import Counter
from contextlib import AsyncExitStack
from datetime import UTC, datetime
from math import isnan

import pytest
from bench.capacity.memory import late_growth, verdict
from bench.capacity.outage import Score, score
from bench.watcher import Line

from etcdscope_lab.cluster import Fault

FAULT = Fault(1, "freeze", ("m2",), datetime.fromtimestamp(100, UTC), {}, AsyncExitStack())
FROZEN, UNREACHABLE, QUORUM = "member-frozen", "member-unreachable", "quorum-lost"


def page(after, cause, member="m2", incident="i1", cluster="c0"):
    subject = {"member": member} if member else {}
    body = {"cluster_name": cluster, "incident": incident, "cause": cause, "subject": subject}
    return Line(100 + after, body)


@pytest.mark.parametrize(
    ("pages", "paged", "diagnosed", "others", "met"),
    [
        pytest.param([page(2, FROZEN), page(3, FROZEN)], [2], [2], [], True, id="repeated"),
        pytest.param([page(5, UNREACHABLE), page(6, FROZEN)], [5], [6], [], True, id="refined"),
        pytest.param([page(7, FROZEN)], [7], [7], [], False, id="late page"),
        pytest.param([page(1, UNREACHABLE), page(11, FROZEN)], [1], [11], [], False, id="late"),
        pytest.param([page(1, UNREACHABLE)], [1], [], [], False, id="never the right cause"),
        pytest.param([], [], [], [], False, id="silent"),
        pytest.param([page(-1, FROZEN)], [], [], [FROZEN], False, id="before the fault"),
        pytest.param(
            [page(1, FROZEN, "m1"), page(2, FROZEN)], [2], [2], [FROZEN], False, id="healthy member"
        ),
        pytest.param(
            [page(1, QUORUM, None), page(2, FROZEN)], [2], [2], [QUORUM], False, id="whole cluster"
        ),
        pytest.param(
            [page(1, UNREACHABLE, incident="i0"), page(2, FROZEN)],
            *([2], [2], [UNREACHABLE], False),
            id="second incident",
        ),
        pytest.param(
            [page(1, FROZEN), page(2, UNREACHABLE)],
            *([1], [1], [UNREACHABLE], False),
            id="wrong cause after the right one",
        ),
    ],
)
def test_only_the_incident_about_the_faulty_member_is_right(pages, paged, diagnosed, others, met):
    result = score(pages, {"c0": FAULT}, FROZEN)

    assert (result.page_delays, result.cause_delays) == (paged, diagnosed)
    assert result.other_pages == Counter(others)
    assert result.met is met


def test_a_lost_quorum_names_no_member():
    result = score([page(1, FROZEN), page(2, QUORUM, None)], {"c0": FAULT}, QUORUM)

    assert result == Score(1, [1], [2], provisional=Counter([FROZEN]))


def test_one_silent_cluster_misses_the_goal():
    result = score([page(1, FROZEN)], {"c0": FAULT, "c1": FAULT}, FROZEN)

    assert result.cause_delays == [1]
    assert not result.met


@pytest.mark.parametrize(
    ("mb_at", "growth", "word"),
    [
        pytest.param(lambda at: 100 + min(at, 1000) / 20, 0, "met", id="fills, then stays"),
        pytest.param(lambda at: 100 + at / 300, 12, "MISSED", id="1 MB each five minutes"),
    ],
)
def test_memory_is_judged_by_the_second_half(mb_at, growth, word):
    found = late_growth([(at, mb_at(at)) for at in range(0, 2701, 2)])

    assert found == pytest.approx(growth, abs=1e-6)
    assert verdict(found).endswith(f": {word}.")


def test_a_short_run_has_no_verdict_on_memory():
    found = late_growth([(at, 100) for at in range(600)])

    assert isnan(found)
    assert verdict(found).startswith("No verdict")
