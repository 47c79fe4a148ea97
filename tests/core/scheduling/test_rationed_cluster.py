"""One cluster of a fleet whose other clusters use up the budget."""

from collections import Counter

import pytest
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse
from tests.virtual_time import T0

from etcdscope.model.finding import SELF, Severity
from etcdscope.model.source import SourceName

pytestmark = pytest.mark.replay

RECOVERY = {
    "killed": "started",
    "frozen": "continued",
    "hidden": "visible",
    "host-lost": "host-back",
}
FAULTS = [
    ("killed", "member-down"),
    ("frozen", "member-frozen"),
    ("hidden", "member-unreachable"),
    ("host-lost", "member-down"),
]


def rationed(*lines):
    cluster = "cluster m1 m2 m3 leader=m1 writes=0/s fleet=30 failing=29"
    return run_scenario(parse("\n".join((cluster, *lines))))


def pages(run):
    return [
        (event.kind.value, event.incident.cause, event.at - T0)
        for event in run.events
        if event.incident
        and event.incident.severity > Severity.INFO
        and event.incident.subject != SELF
    ]


def polls_of(member, polls):
    """Hashes are left out, because they are read once a minute."""
    return sum(n for (name, m), n in polls.items() if m == member and name is not SourceName.HASHES)


def test_a_cluster_that_stays_rationed_says_what_it_may_miss():
    run = rationed("15s m3 killed", "45s end")

    (spot,) = (event.blind_spot for event in run.events if event.blind_spot)
    assert spot.source == "rationed"
    assert "wal-fsync-slow" in spot.hides
    assert "quorum-lost" not in spot.hides


@pytest.mark.parametrize(("fault", "cause"), FAULTS)
def test_a_fault_pages_once_in_time_and_then_costs_little_more_than_health(fault, cause):
    run = rationed(f"45.2s m3 {fault}", f"100s m3 {RECOVERY[fault]}", "145s end")

    assert [page[:2] for page in pages(run)] == [("opened", cause), ("closed", cause)]
    assert pages(run)[0][2] - 45.2 < 5
    assert pages(run)[1][2] > 100
    healthy, steady = (
        Counter(poll[1:] for poll in run.polls if start < poll[0] <= start + 30)
        for start in (14.9, 64.9)
    )
    for member in ("m1", "m2"):
        assert polls_of(member, healthy) <= 9
        assert polls_of(member, steady) <= 9
    assert polls_of("m3", steady) <= 18  # ten of which look for its return
    assert (healthy[SourceName.METRICS, "m1"], steady[SourceName.METRICS, "m1"]) == (2, 2)
    assert sum(65 < shown.at <= 95 for shown in run.shown) <= 5


@pytest.mark.parametrize("end", [20.0, 20.45, 20.9, 21.35, 21.8])
def test_a_member_that_becomes_reachable_between_two_polls_is_not_called_frozen(end):
    run = rationed("5.2s m3 hidden", f"{end}s m3 visible", "30s end")

    assert {page[1] for page in pages(run)} == {"member-unreachable"}


@pytest.mark.parametrize("fault", ["killed", "frozen", "host-lost"])
def test_a_second_fault_during_a_steady_outage_reports_the_lost_quorum_in_time(fault):
    run = rationed("10.2s m3 killed", f"40.3s m2 {fault}", "50s end")

    assert [page[1] for page in pages(run) if 40.3 < page[2] < 45.3] == ["quorum-lost"]


@pytest.mark.parametrize(("fault", "cause"), FAULTS)
def test_silence_counts_while_peers_respond_to_the_same_late_agent(fault, cause):
    run = rationed("5s lag=0.8s", f"20.2s m3 {fault}", "50s end")

    assert [page[:2] for page in pages(run)] == [("opened", cause)]
    assert pages(run)[0][2] - 20.2 < 13


def test_a_member_that_exits_after_its_removal_is_known_as_removed_at_once():
    run = rationed("32s m3 removed", "32s m3 killed", "35s end")

    assert [e.incident.cause for e in run.events if e.incident] == ["membership-changing"]
