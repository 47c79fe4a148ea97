"""One outage is one alert, and its messages say what is true when they are sent."""

import pytest
from tests.agent.sinks.test_policy import (
    DOWN,
    FROZEN,
    HUNG,
    NO_QUORUM,
    NOSPACE,
    SLOW,
    Monitor,
    found,
)

from etcdscope.agent.alias import alias_of
from etcdscope.agent.sinks import wording
from etcdscope.agent.sinks.tracking import ClusterLabels
from etcdscope.model.cluster import Role
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind, Level, MemberState, Verdict
from etcdscope.model.records import replace

HEALTHY = Verdict(Level.OK, "Healthy: 3 of 3 members up.", voters=3, margin=1)
PAGER = {"summarizes": False}


def member(name, endpoint="", condition="serving"):
    return MemberState(name, name, endpoint, Role.FOLLOWER, condition=condition)


def told_verdict(monitor, verdict):
    monitor.outbox.put([Event(EventKind.VERDICT, monitor.clock.now(), "c1", verdict=verdict)])
    return monitor


def alerts(monitor):
    """Return the identities of the alerts that were open, in turn."""
    firing = (one for one in monitor.messages if one.kind is not EventKind.CLOSED)
    return [*dict.fromkeys((one.alert.cause, str(one.about.severity)) for one in firing)]


def test_an_outage_with_two_critical_causes_is_one_alert():
    pager = Monitor(**PAGER).sees(20, DOWN, HUNG).sees(200, DOWN, HUNG, NO_QUORUM).sees(100)

    assert len({one.thread.key for one in pager.messages}) == 1
    assert len(alerts(pager)) == 1
    assert len(pager.messages) <= 4
    assert pager.messages[-1].resolved


def test_two_lost_members_without_an_outage_are_two_alerts():
    pager = Monitor(**PAGER).sees(30, DOWN).sees(100, DOWN, FROZEN)

    assert len({one.thread.key for one in pager.messages}) == 2


def test_a_full_database_keeps_its_labels_when_another_member_raises_the_alarm():
    other = found("quota-exhausted", "m3", Severity.CRITICAL)

    pager = Monitor(**PAGER).sees(5, NOSPACE).sees(1, NOSPACE, other).sees(60, other).sees(100)

    assert {one.about.subject.name for one in pager.messages} == {"m1", "m3"}
    assert {one.alert.subject.name for one in pager.messages} == {"m1"}


def test_a_warning_that_becomes_an_outage_gets_new_labels_so_that_it_is_routed_anew():
    pager = Monitor(**PAGER).sees(70, DOWN).sees(30, DOWN, NO_QUORUM)

    assert alerts(pager) == [("member-down", "warning"), ("quorum-lost", "critical")]


def test_an_outage_names_a_member_whose_fault_has_no_incident():
    members = (member("m1", condition="isolated"), member("m2", condition="stalled"), member("m3"))
    chat = told_verdict(Monitor(), Verdict(Level.CRITICAL, "", members=members)).sees(20, HUNG)

    assert wording.summary(chat.messages[0]) == "disk-hung m2. Also: m1 does not hear the leader."


@pytest.mark.parametrize(
    ("verdict", "others", "headline", "last"),
    [
        (HEALTHY, (), "etcd is healthy again; member m2 was frozen", f"Now: {HEALTHY.sentence}"),
        (
            replace(HEALTHY, level=Level.WARNING),
            (SLOW,),
            "Member m2 was frozen, which is over, but another problem remains",
            "Still open: Some requests to etcd can be slow: the disk of member m3 is slow.",
        ),
        (
            replace(HEALTHY, level=Level.UNKNOWN),
            (),
            "etcd could survive fewer failures: member m2 was frozen",
            "Recovered. Over after 69 s.",
        ),
    ],
)
def test_an_end_states_the_present_as_far_as_it_is_known(verdict, others, headline, last):
    chat = told_verdict(Monitor().sees(70, FROZEN, *others), verdict).sees(30, *others)
    (end,) = (one for one in chat.messages if one.resolved)
    end = replace(end, incident=replace(end.about, ended_by="recovery"))

    assert wording.headline(end) == headline
    assert wording.brief_details(end)[-2] == last


@pytest.mark.parametrize(
    ("endpoints", "alias"),
    [
        (["https://10.0.0.2:2379", "https://10.0.0.1:2379"], "etcd cluster at 10.0.0.2"),
        (
            ["https://127.0.0.1:2379", "https://cp-2.example.org:2379"],
            "etcd cluster at cp-2.example.org",
        ),
        (["http://127.0.0.1:2379"], "etcd cluster at here"),
        (["http://localhost:12379"], "etcd cluster at here:12379"),
        ([""], ""),
    ],
)
def test_a_cluster_without_a_name_is_called_after_its_first_host(endpoints, alias, monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "here")

    assert alias_of([(f"m{n}", url) for n, url in enumerate(endpoints)]) == alias


@pytest.mark.parametrize(
    ("cluster", "shown"),
    [
        (ClusterLabels("", alone=True), "etcd cluster at cp-1"),
        (ClusterLabels("", alone=True, context="shop-eu"), "shop-eu"),
        (ClusterLabels("prod", alone=True, context="shop-eu"), "prod"),
    ],
)
def test_a_title_begins_with_the_name_or_the_context_or_a_host(cluster, shown):
    chat = Monitor()
    chat.outbox.describe(cluster)
    told_verdict(chat, replace(HEALTHY, members=(member("m1", "https://cp-1:2379"),)))

    (message,) = chat.sees(1, NOSPACE).messages

    assert wording.title(message).startswith(f"[{shown}] critical: ")
    assert message.thread.cluster == (cluster.name or "c1")
