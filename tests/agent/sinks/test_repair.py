"""A chat is not told what the repair of a reported fault does on purpose."""

import pytest
from tests.agent.sinks.test_policy import CATALOG, DOWN, NO_QUORUM, Monitor, found

from etcdscope.core.diagnose.policy.repair import _INTENDED, REPAIR_SECONDS
from etcdscope.core.diagnose.policy.thread import with_replacement
from etcdscope.model.cluster import Role
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Level, MemberState, Verdict
from etcdscope.model.records import replace

FORCED = found("forced-single-voter")
LEARNER = found("learner-stuck", "m3")
REMOVED = found("membership-changing", severity=Severity.INFO)
SILENT = found("cluster-unreachable", severity=Severity.CRITICAL)
EMPTY = found("data-dir-empty", severity=Severity.CRITICAL)
REWOUND = found("revision-rewound", severity=Severity.CRITICAL)
DIVERGED = found("data-diverged", "m1", Severity.CRITICAL)


def stopped(member):
    return found("member-stopped", member, Severity.INFO)


def causes(monitor):
    return [f"{one.kind} {one.about.cause}" for one in monitor.messages]


def test_the_rule_names_only_causes_that_exist():
    assert all(CATALOG.keys() >= intended for intended in _INTENDED.values())


@pytest.mark.parametrize(
    ("fault", "repair"),
    [
        pytest.param(DOWN, [DOWN, REMOVED, LEARNER], id="a learner that starts late"),
        pytest.param(NO_QUORUM, [SILENT, stopped("m3")], id="the last member is stopped"),
        pytest.param(NO_QUORUM, [FORCED], id="a new cluster is forced"),
        pytest.param(EMPTY, [EMPTY, SILENT, stopped("m3")], id="all are stopped for a restore"),
        pytest.param(DIVERGED, [DIVERGED, stopped("m1"), DOWN], id="the wrong copy is stopped"),
    ],
)
def test_a_chat_gets_only_the_start_and_the_end(fault, repair):
    chat = Monitor().sees(70, fault).sees(120, *repair).sees(100)

    assert causes(chat) == [f"opened {fault.detector}", f"closed {fault.detector}"]


def test_a_repair_that_stalls_is_sent_in_the_same_thread():
    chat = Monitor().sees(70, NO_QUORUM).sees(700, FORCED)

    assert causes(chat) == ["opened quorum-lost", "changed forced-single-voter"]
    assert chat.times[1] >= 70 + REPAIR_SECONDS


def test_lost_writes_that_show_before_the_forced_cluster_are_part_of_it():
    chat = Monitor().sees(70, NO_QUORUM).sees(7, REWOUND).sees(18, REWOUND, SILENT)

    chat.sees(60, REWOUND, FORCED).sees(100)

    assert causes(chat) == ["opened quorum-lost", "closed quorum-lost"]


def test_a_restore_after_a_lost_quorum_is_sent_after_a_minute():
    chat = Monitor().sees(70, NO_QUORUM).sees(65, REWOUND)

    assert causes(chat) == ["opened quorum-lost", "changed revision-rewound"]


def test_a_pager_keeps_its_alert_current():
    pager = Monitor(summarizes=False).sees(70, NO_QUORUM).sees(120, FORCED)

    assert causes(pager)[-1] == "changed forced-single-voter"


def test_without_a_reported_fault_it_is_no_repair():
    assert causes(Monitor().sees(70, FORCED)) == ["opened forced-single-voter"]


def test_a_learner_beside_a_member_that_is_still_listed_is_no_repair():
    chat = Monitor().sees(70, DOWN).sees(120, DOWN, LEARNER)

    assert causes(chat) == ["opened member-down", "opened learner-stuck"]


def test_a_member_that_crashes_is_no_repair():
    chat = Monitor().sees(70, DIVERGED).sees(120, DIVERGED, found("member-down", "m2"))

    assert causes(chat) == ["opened data-diverged", "opened member-down"]


def test_stopping_the_wrong_member_is_sent_as_an_outage():
    chat = Monitor().sees(70, DOWN).sees(12, DOWN, stopped("m2"), NO_QUORUM)

    assert causes(chat) == ["opened member-down", "changed quorum-lost"]


@pytest.mark.parametrize(
    ("new_name", "note"),
    [("m1", "Over after 90 s. m1 was replaced."), ("m4", "m1 was removed.")],
)
def test_the_end_of_a_replacement_is_a_recovery(new_name, note):
    (start,) = Monitor().sees(70, DOWN).messages
    end = replace(start.about, ended_by="removal", note="m1 was removed.")
    members = (MemberState("new", new_name, "", Role.FOLLOWER),)
    verdict = Verdict(Level.OK, "Healthy", voters=3, members=members)

    assert with_replacement(end, verdict, end.since + 90).note == note
    assert with_replacement(end, replace(verdict, voters=2), end.since + 90) == end
