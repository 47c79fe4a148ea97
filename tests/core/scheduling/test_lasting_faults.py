"""A fault that has its cause and goes on gets no more work than it needs."""

from itertools import pairwise
from unittest.mock import patch

import pytest
from tests.core.diagnose.test_step import swept
from tests.core.scheduling.stepping import stepped
from tests.core.scheduling.test_rationed_cluster import pages
from tests.simulation.run import run_scenario
from tests.simulation.scenario import ScenarioEvent, parse

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling import activity
from etcdscope.model.source import DEFAULT_SCRAPE_SECONDS, STEADY_SCRAPE_SECONDS, SourceName

pytestmark = pytest.mark.replay


def rationed(*lines):
    return run_scenario(
        parse("\n".join(("cluster m1 m2 m3 leader=m1 fleet=30 failing=29", *lines)))
    )


def intervals(run, source, member):
    times = [at for at, *poll in run.polls if poll == [source, member] and at > 60]
    return {round(after - at, 1) for at, after in pairwise(times)}


@pytest.mark.parametrize(
    ("fault", "cause"), [("fsync=2s", "wal-fsync-slow"), ("isolated", "member-isolated")]
)
def test_a_rationed_cluster_with_an_impaired_member_has_the_rounds_of_a_healthy_one(fault, cause):
    run = rationed(f"12s m3 {fault}", "100s end")

    assert [e.incident.cause for e in run.events if e.incident] == [cause]
    assert intervals(run, SourceName.METRICS, "m1") == {STEADY_SCRAPE_SECONDS}
    assert intervals(run, SourceName.RAFTVARS, "m1") == {STEADY_SCRAPE_SECONDS}
    assert intervals(run, SourceName.METRICS, "m3") == {STEADY_SCRAPE_SECONDS}


@pytest.mark.parametrize(
    ("fault", "then", "event", "seconds"),
    [
        ("m3 isolated", "m3 rejoined", ("closed", "member-isolated"), 15),
        ("m3 fsync=300ms", "m3 fsync=3ms", ("closed", "wal-fsync-slow"), 25),
        ("m3 fsync=300ms", "m2 killed", ("opened", "member-down"), 2),
        ("m3 fsync=300ms", "m3 frozen", ("opened", "member-frozen"), 4),
        ("m3 fsync=300ms", "m2 fsync=300ms", ("changed", "storage-stalled-together"), 25),
        ("m3 isolated", "m2 frozen", ("opened", "quorum-lost"), 2),
        ("m1 fsync=300ms", "m2,m3 frozen", ("opened", "quorum-lost"), 2),
    ],
)
def test_a_settled_cluster_sees_the_end_of_its_fault_and_a_second_one(fault, then, event, seconds):
    run = rationed(f"12s {fault}", f"51.2s {then}", f"{51.2 + seconds}s end")

    assert event in [page[:2] for page in pages(run) if page[2] > 51.2]


@pytest.mark.parametrize("faults", [["12s m3 starved"], ["12s m2 isolated", "20s m3 starved"]])
def test_a_member_that_lacks_cpu_keeps_the_polls_that_time_its_responses(faults):
    run = rationed(*faults, "70s end")

    assert max(intervals(run, SourceName.RAFTVARS, "m3")) <= 1.0


@pytest.mark.parametrize(
    ("fault", "cause", "seconds"),
    [
        ("certificate=10d", "certificate-expiring", STEADY_SCRAPE_SECONDS),
        ("commit=800ms", "backend-commit-slow", DEFAULT_SCRAPE_SECONDS),
    ],
)
def test_only_an_old_warning_that_harms_no_client_lets_a_cluster_be_steady(fault, cause, seconds):
    with patch.object(activity, "TRIGGER_LIFETIME_SECONDS", 10.0):
        run = run_scenario(parse(f"cluster m1 m2 m3 leader=m1\n0s m3 {fault}\n100s end"))

    assert [page[:2] for page in pages(run)] == [("opened", cause)]
    assert intervals(run, SourceName.METRICS, "m1") == {seconds}


def test_member_lists_that_go_on_to_differ_keep_their_incident_after_the_fast_polling():
    lines = "cluster m1 m2 m3 leader=m1", "0s m4 added  m4 removed  m3 lists m1,m2,m3,m4", "80s end"
    with patch.object(activity, "TRIGGER_LIFETIME_SECONDS", 8.0):
        run = run_scenario(parse("\n".join(lines)))

    assert [page[:2] for page in pages(run)] == [("opened", "membership-diverged")]


def test_a_later_symptom_is_no_change_of_the_faults():
    evaluations = swept(ScenarioEvent(5.0, "m3", "isolated"), seconds=25)

    *_, last = stepped(State(DETECTORS), evaluations)

    (incident,), after = last.state.incidents, last.schedule.activity
    assert (incident.cause, bool(incident.effects)) == ("member-isolated", True)
    assert incident.since <= after.faults_changed_at < after.findings_changed_at
