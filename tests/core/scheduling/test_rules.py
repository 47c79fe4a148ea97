"""The states and rules as tables, without an event loop."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from scripts.scheduling_page import INTERVALS, PACKAGE, PAGE, package_docstring, page

from etcdscope.agent.sources.kubernetes.apiserver import ApiserverSource
from etcdscope.core.diagnose.step import State
from etcdscope.core.scheduling.activity import Activity
from etcdscope.core.scheduling.depth import Arrival, depth_of
from etcdscope.core.scheduling.evaluations import Waiting, next_evaluation
from etcdscope.core.scheduling.overload import Overload
from etcdscope.core.scheduling.polls import FULL_RULES, SPARING_RULES, LastPoll, next_poll
from etcdscope.core.scheduling.profile import CHECK, FLEET, SINGLE
from etcdscope.core.scheduling.state import ClusterPace, ClusterSchedule, MemberEvent, MemberPace
from etcdscope.core.scheduling.urgency import Demand, demand_of
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import APISERVER_HEALTH
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# A cluster of a fleet. Whatever happens to m1 begins at second 101.
ROUTINE = ClusterSchedule(FLEET)
COVERED = replace(ROUTINE, members={"m1": MemberPace.COVERED, "m2": MemberPace.COVERED})
WITH_OLD_WARNING = replace(COVERED, activity=Activity(has_problem=True))
FAST = ROUTINE.after_failure(101.0)
RATIONED = replace(COVERED.after_failure(101.0), lacks_slot=True)
FROZEN = RATIONED.after_event("m1", MemberEvent.TIMED_OUT, 101.0)
KILLED = RATIONED.after_event("m1", MemberEvent.REFUSED, 101.0)
FOUND = Activity(triggered=True, findings_changed_at=102.0, faults_changed_at=102.0)
NEW_SYMPTOM = replace(FOUND, findings_changed_at=129.0)
NAMED = FROZEN.after_evaluation(FOUND, ["m1"], 102.0)
LASTING = replace(FOUND, detectors_ran_at=115.0, members=3)
SETTLED = FROZEN.after_evaluation(LASTING, ["m1"], 115.0)
SETTLED_NO_PAGE = replace(SETTLED, activity=replace(LASTING, without_raft_status=frozenset({"m1"})))
SETTLED_EXIT = KILLED.after_evaluation(LASTING, ["m1"], 115.0)
IMPAIRED = replace(RATIONED, activity=replace(LASTING, impaired=frozenset({"m3"})))
JUST_IMPAIRED = replace(IMPAIRED, activity=replace(IMPAIRED.activity, faults_changed_at=110.0))
RETURNED = NAMED.after_event("m1", MemberEvent.RESPONDED, 120.0)
UNEXPLAINED = RATIONED.after_evaluation(replace(FOUND, unexplained=True), [], 102.0)
UNSURE = replace(FROZEN, activity=Activity(needs_peer_metrics=True))
STATE = State(())


def overloaded(schedule):
    return replace(schedule, overload=Overload(slowdown=6.0))


POLLS = [
    (ROUTINE, "m1 metrics", 100.0, 110.0, "usual_interval"),
    (replace(ROUTINE, profile=SINGLE), "m1 metrics", 100.0, 105.0, "usual_interval"),
    (ROUTINE, "m1 metrics", 109.5, 120.0, "usual_interval"),
    (FAST, "m1 metrics", 100.0, 101.1, "sweep_after_failure"),
    (FAST, "m1 metrics", 101.1, 102.1, "fast_interval"),
    (FAST, "m1 raftvars slow", 100.0, 100.5, "already_due"),
    (FAST, "m1 probe", 100.0, 101.0, "usual_interval"),
    (overloaded(ROUTINE), "m1 metrics", 100.0, 130.0, "overloaded"),
    (overloaded(ROUTINE), "m1 raftvars", 100.0, 100.5, "usual_interval"),
    (overloaded(FAST), "m1 certificate", 100.0, 101.1, "sweep_after_failure"),
    (overloaded(FAST), "m1 certificate", 102.0, 132.0, "overloaded"),
    (COVERED, "m1 metrics steady", 105.0, 120.0, "steady_member"),
    (COVERED, "m1 status steady", 105.0, 120.0, "steady_member"),
    (replace(COVERED, profile=SINGLE), "m1 metrics steady", 105.0, 120.0, "steady_member"),
    (replace(COVERED, profile=SINGLE), "m1 status steady", 105.0, 110.0, "steady_member"),
    (COVERED, "m1 ports steady", 100.0, 200.0, "steady_member"),
    (COVERED, "m1 raftvars", 100.0, 110.0, "covered_member"),
    (
        replace(COVERED, activity=Activity(members=3)),
        "m1 metrics steady",
        100.0,
        110.0,
        "covered_member",
    ),
    (WITH_OLD_WARNING, "m1 metrics steady", 100.0, 110.0, "covered_member"),
    (overloaded(COVERED), "m1 metrics", 100.0, 130.0, "slowed_down"),
    (FROZEN, "m1 ports", 100.0, 101.1, "ports_in_triage"),
    (FROZEN, "m1 ports", 102.0, 102.5, "ports_in_triage"),
    (FROZEN, "m1 ports", 106.0, 107.0, "missing_member"),
    (FROZEN, "m1 raftvars", 102.0, 102.5, "status_in_triage"),
    (FROZEN, "m1 metrics", 100.0, 130.0, "missing_member"),
    (FROZEN, "m2 raftvars", 100.0, 100.5, "peer_status"),
    (FROZEN, "m2 raftvars", 102.0, 110.0, "covered_member"),
    (FROZEN, "m3 ports", 100.0, 200.0, "beside_missing_member"),
    (NAMED, "m1 raftvars", 102.0, 106.0, "missing_member"),
    (NAMED, "m1 status", 102.0, 112.0, "missing_member"),
    (SETTLED, "m1 raftvars", 120.0, 123.0, "settled_missing_member"),
    (SETTLED, "m1 ports", 120.0, 135.0, "settled_missing_member"),
    (SETTLED, "m1 metrics", 120.0, 180.0, "settled_missing_member"),
    (SETTLED_NO_PAGE, "m1 status", 120.0, 123.0, "settled_missing_member"),
    (SETTLED_NO_PAGE, "m1 raftvars", 120.0, 135.0, "settled_missing_member"),
    (SETTLED_EXIT, "m1 ports", 120.0, 123.0, "settled_missing_member"),
    (SETTLED_EXIT, "m1 raftvars", 120.0, 135.0, "settled_missing_member"),
    (SETTLED, "m3 raftvars", 120.0, 122.5, "beside_missing_member"),
    (IMPAIRED, "m3 probe steady", 120.0, 121.0, "impaired_member"),
    (IMPAIRED, "m3 raftvars steady", 120.0, 122.5, "impaired_member"),
    (IMPAIRED, "m3 metrics steady", 120.0, 135.0, "steady_member"),
    (IMPAIRED, "m1 raftvars steady", 120.0, 135.0, "steady_member"),
    (replace(IMPAIRED, members={}), "m1 raftvars", 120.0, 121.0, "impaired_member"),
    (JUST_IMPAIRED, "m3 raftvars", 120.0, 120.5, "usual_interval"),
    (KILLED, "m1 raftvars", 102.0, 106.0, "missing_member"),
    (KILLED, "m2 members", 90.0, 101.1, "after_refusal"),
    (UNSURE, "m2 metrics", 102.0, 103.0, "peer_metrics"),
    (UNEXPLAINED, "m1 metrics", 100.0, 105.0, "unexplained_problem"),
    (RETURNED, "m1 certificate failed", 110.0, 123.0, "after_return"),
    (RETURNED, "m1 certificate", 100.0, 200.0, "usual_interval"),
]


@pytest.mark.parametrize(("schedule", "poll", "started", "at", "rule"), POLLS)
def test_the_next_poll(schedule, poll, started, at, rule):
    member, source, *how = poll.split()
    last = LastPoll(SourceName(source), member, INTERVALS[source], started, failed="failed" in how)
    last = replace(last, steady="steady" in how)

    due = next_poll(schedule, last, started + (1.0 if "slow" in how else 0.0))

    assert (due.at, due.rule) == (pytest.approx(at), rule)


@pytest.mark.parametrize("schedule", [ROUTINE, FAST, RATIONED])
def test_a_late_agent_polls_an_api_server_before_its_readiness_is_stale(schedule):
    last = LastPoll(SourceName.APISERVER, "cp-1", ApiserverSource.schedule, 102.0)

    assert next_poll(overloaded(schedule), last, 102.0).at <= 102.0 + APISERVER_HEALTH.fresh


def test_the_table_has_every_rule_for_polls():
    assert {row[-1] for row in POLLS} == {rule.__name__ for rule in (*FULL_RULES, *SPARING_RULES)}


@pytest.mark.parametrize(
    ("schedule", "now", "at", "rule"),
    [
        (ROUTINE, 100.0, 102.4, "verdict_due"),
        (replace(ROUTINE, profile=SINGLE), 100.0, 100.9, "verdict_due"),
        (replace(ROUTINE, profile=CHECK), 100.0, 100.01, "verdict_due"),
        (COVERED, 106.0, 120.3, "end_of_round"),
        (WITH_OLD_WARNING, 109.0, 110.3, "end_of_round"),
        (replace(FAST, activity=FOUND), 103.0, 103.25, "fault_in_progress"),
        (overloaded(replace(FAST, activity=FOUND)), 103.0, 105.4, "fault_in_progress"),
        (FROZEN, 101.0, 101.5, "cause_unknown"),
        (UNEXPLAINED, 107.0, 108.0, "cause_unknown"),
        (UNEXPLAINED, 200.0, 202.0, "cause_unknown"),
        (NAMED, 105.0, 115.5, "detectors_due"),
        (replace(NAMED, members={}), 105.0, 108.0, "without_heartbeat"),
        (replace(NAMED, members={}, activity=NEW_SYMPTOM), 130.0, 135.5, "without_heartbeat"),
    ],
)
def test_the_next_evaluation(schedule, now, at, rule):
    due = next_evaluation(Waiting(schedule, STATE, now))

    assert (due.at, due.rule) == (pytest.approx(at), rule)


@pytest.mark.parametrize(
    ("schedule", "now", "depth", "rule"),
    [
        (FROZEN, 102.0, "availability", "rationed_in_triage"),
        (NAMED, 103.0, "affected", "rationed"),
        (replace(NAMED, profile=CHECK), 103.0, "all", "otherwise"),
        (ClusterSchedule(activity=Activity(verdict_at=100.0)), 100.5, "readings", "recent_verdict"),
        (ClusterSchedule(CHECK, activity=Activity(verdict_at=100.0)), 100.5, "all", "otherwise"),
    ],
)
def test_the_depth(schedule, now, depth, rule):
    assert depth_of(Arrival(schedule, STATE, (), Window(now=now))) == (depth, rule)


@pytest.mark.parametrize(
    ("schedule", "demand"),
    [
        (COVERED, Demand.NONE),
        (FROZEN, Demand.SUSPECTED),
        (replace(FROZEN, profile=SINGLE), Demand.UNEXPLAINED),
        (KILLED, Demand.UNEXPLAINED),
        (NAMED, Demand.EXPLAINED),
    ],
)
def test_the_demand(schedule, demand):
    assert demand_of(schedule, STATE, 102.0) is demand


@pytest.mark.parametrize(
    ("schedule", "now", "pace"),
    [
        (FROZEN, 105.9, MemberPace.IN_TRIAGE),
        (FROZEN, 106.0, MemberPace.UNRESPONSIVE),
        (NAMED, 103.0, MemberPace.IN_TRIAGE),
    ],
)
def test_a_member_without_an_incident_is_in_triage_for_five_seconds(schedule, now, pace):
    assert schedule.after_evaluation(FOUND, [], now).member("m1") is pace


def test_a_suspicion_that_no_trigger_confirms_ends_after_a_second():
    assert FAST.after_evaluation(Activity(), [], 101.5).pace is ClusterPace.FAST
    assert FAST.after_evaluation(Activity(), [], 102.0).pace is ClusterPace.ROUTINE
    assert FAST.after_evaluation(FOUND, [], 102.0).pace is ClusterPace.FAST


@given(st.lists(st.tuples(st.sampled_from(["m1", "m2"]), st.sampled_from(MemberEvent))))
def test_after_any_events_the_raft_status_is_polled_within_a_round(events):
    schedule, now = overloaded(RATIONED), 200.0
    for member, event in events:
        schedule = schedule.after_event(member, event, now)
    last = LastPoll(SourceName.RAFTVARS, "m1", INTERVALS[SourceName.RAFTVARS], now)

    assert now < next_poll(schedule, last, now).at <= now + FLEET.round_interval
    is_missing = schedule.member("m1") in (MemberPace.IN_TRIAGE, MemberPace.UNRESPONSIVE)
    assert is_missing == ("m1" in schedule.missing)


def test_the_generated_tables_are_current():
    assert (PAGE.read_text(), PACKAGE.read_text()) == (page(), package_docstring()), "make docs"
