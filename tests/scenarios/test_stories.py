"""What people read of an incident that changes or ends."""

import pytest
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse
from tests.virtual_time import T0

from etcdscope.model.finding import Severity
from etcdscope.model.incident import EventKind
from etcdscope.tools.replay.report import ClusterReport

pytestmark = pytest.mark.replay


def test_a_lost_host_is_checked_from_outside_and_its_removal_is_no_recovery():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1 writes=50/s
        5s  m3 host-lost
        20s  m3 removed
        45s  end""")
    )

    first, *later = (event.incident for event in run.events if event.incident)
    end = next(one for one in later if one.id == first.id and one.ended_by)
    assert "from outside" in first.runbook[0].say
    assert "One more failure loses the quorum." in first.impact
    assert end.ended_by == "removal"
    assert end.note == (
        "m3 was removed. That left 2 voting members, with which etcd tolerates no failure."
    )


@pytest.mark.parametrize("killed_at", [120, 210])
def test_an_outage_continues_an_earlier_freeze_and_has_its_own_times(killed_at):
    run = run_scenario(
        parse(f"""cluster m1 m2 m3 leader=m1 writes=50/s scraped=15s
        50s  m2 frozen
        {killed_at}s  m3 killed
        {killed_at + 110}s  m3 started
        420s  m2 continued
        500s  end""")
    )
    report = ClusterReport("prod", "", 0.0, 0.0)

    report.take(run.events)

    freeze, outage = report.incidents
    incidents = [event.incident for event in run.events if event.incident]
    assert {one.id for one in incidents} == {freeze.id}
    assert {one.cause for one in incidents} == {"member-frozen", "quorum-lost"}
    assert incidents[-1].ended_by == "recovery"
    assert (freeze.cause, outage.cause) == ("member-frozen", "quorum-lost")
    assert "member-frozen" not in outage.effects
    assert 0 <= outage.since - T0 - killed_at <= 30
    assert outage.closed_at - outage.since == pytest.approx(110, abs=30)


def test_a_former_leader_explains_the_slow_reads_of_a_follower_only_for_a_while():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1 writes=50/s
        20s  m1 fsync=300ms
        60s  m1 hands-over to=m2  m3 reads=700ms
        85s  end""")
    )

    opened = [event.incident for event in run.events if event.kind is EventKind.OPENED]
    assert [(one.cause, one.subject.name) for one in opened] == [
        ("wal-fsync-slow", "a1"),
        ("clients-not-served", "a3"),
    ]


def test_requests_that_hung_in_an_election_make_no_incident_critical():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1 writes=50/s
        kubernetes
        30s  m1 hands-over to=m2  cp-2 waits=7s
        38s  cp-2 waits=1.2s
        100s  end""")
    )

    slow = [e for e in run.events if e.incident and e.incident.cause == "apiserver-etcd-slow"]
    assert [(e.kind, e.incident.severity) for e in slow] == [(EventKind.OPENED, Severity.WARNING)]


def test_an_election_does_not_end_the_incident_of_a_slow_api_server():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1 writes=50/s
        kubernetes
        10s  cp-2 waits=7s
        60s  m1 hands-over to=m2
        115s  end""")
    )

    slow = [e for e in run.events if e.incident and e.incident.cause == "apiserver-etcd-slow"]
    assert [(e.kind, e.incident.severity) for e in slow] == [(EventKind.OPENED, Severity.CRITICAL)]


def test_an_incident_does_not_quote_the_failure_of_another_member():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1 writes=50/s
        kubernetes
        5s  m2 killed
        10s  m3 fsync=300ms
        18s  end""")
    )

    impacts = {e.incident.cause: e.incident.impact for e in run.events if e.incident}
    assert "m2 has served no request" in impacts["member-down"]
    assert "m2" not in impacts["wal-fsync-slow"]
    assert "cp-2" not in impacts["wal-fsync-slow"]


@pytest.mark.parametrize("fault", ["frozen", "fsync=1h raft_applied=1254"])
def test_a_hang_is_not_timed_from_the_restart_of_the_agent(fault):
    run = run_scenario(
        parse(f"""cluster m1 m2 m3 leader=m1 writes=50/s
        5.1s  m2 {fault}
        40s  agent restarts down=5s
        70s  end""")
    )

    ((_, message),) = run.chat
    assert " for at least " in message.about.summary
