"""The first report of an incident has the plan that fits the cluster at that moment."""

import pytest
from tests.simulation.run import events_of, run_scenario
from tests.simulation.scenario import named

pytestmark = pytest.mark.replay


def first_runbook(name, cause):
    """Return the text of the runbook with which a cause is first reported, and simulate no further.

    The final `check` is left out, since it rightly asks the faulty member too.
    """

    def reports(events):
        return [one.incident for one in events if one.incident and one.incident.cause == cause]

    run = run_scenario(named(name), until=reports)
    assert not run.errors
    return text_of(reports(run.events)[0])


def text_of(incident):
    return "\n".join(f"{step.say} $ {step.run}" for step in incident.runbook if not step.verifies)


@pytest.mark.parametrize(
    ("scenario", "cause", "expected", "absent"),
    [
        (
            "double-quota-near-and-leader-killed",
            "member-down",
            "m2:2379 etcdctl member remove a1",
            "m1:2379",
        ),
        ("split-brain", "split-brain", "m1:2379 etcdctl member remove a3", "m3:2379"),
        (
            "alarm-corrupt",
            "alarm-corrupt",
            "No member can join while it is active",
            "etcdscope fix",
        ),
        ("data-diverged", "data-diverged", "member remove a", "MEMBER_ID"),
        ("data-diverged-of-two", "data-diverged", "etcdscope backup restore", "systemctl stop"),
        ("kubernetes-quorum-lost", "quorum-lost", "/etcd.kept-$(date +%s)   # on m1", "DATA_DIR"),
        (
            "only-member-wiped",
            "data-dir-empty",
            "etcdscope backup restore SOURCE --last-revision 995",
            " save ",
        ),
        ("revision-bumped-then-other-faults", "revision-rewound", "who did it", "snapshot"),
        ("restarted-during-an-outage", "cluster-unreachable", "crictl", "systemctl status etcd"),
    ],
)
def test_the_first_report_has_the_right_plan(scenario, cause, expected, absent):
    runbook = first_runbook(scenario, cause)

    assert expected in runbook
    assert absent not in runbook


def test_the_agent_s_certificate_needs_no_restart_and_is_no_risk_to_kubernetes():
    events = events_of(named("own-certificate-expires"))
    incidents = [event.incident for event in events if event.incident]
    (impact,) = {one.impact for one in incidents}

    for cause in ("certificate-expiring", "certificate-expired"):
        runbook = text_of(next(one for one in incidents if one.cause == cause))
        assert "--cert and --key" in runbook
        assert "restart one" not in runbook
    assert "etcdscope cannot reconnect" in impact
    assert "API server" not in impact
