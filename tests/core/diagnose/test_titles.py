"""A title leads with what users notice, and then names the cause in plain words."""

import re

import pytest
from tests.agent.sinks.fakes import incident
from tests.simulation.wording_rules import CUT, JARGON, PRESENT_TENSE

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.risks import Redundancy
from etcdscope.core.diagnose.titles.causes import TITLES
from etcdscope.core.diagnose.titles.wording import in_retrospect, title_of, with_present_effect
from etcdscope.model.disruption import KUBERNETES_API, Disruption, Harm, Requests, Witness
from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.records import replace

WARNING, CRITICAL = Severity.WARNING, Severity.CRITICAL
NAMES = {f"a{n}": f"m{n}" for n in range(1, 8)}
M1, M2 = Subject.member("a1"), Subject.member("a2")
THREE = Redundancy(kubernetes=True, voters=3, leader="a1")


def without(*members, service=THREE, **more):
    gone = frozenset(members)
    return replace(service, **{"lost": gone, "down": gone, **more})


def titled(cause, subject=M2, severity=WARNING, service=THREE, got=(), variant="", **more):
    one = incident(cause=cause, subject=subject, severity=severity, **{"names": NAMES, **more})
    one = replace(one, title_parts=title_of(one, service, variant), disruptions=tuple(got))
    return with_present_effect(one, service)


def harm(affected, kind, requests=Requests.ALL, witness=Witness.STATUS, **more):
    return Disruption(affected, requests, kind, witness, 100.0, 114.0, **more)


OUTAGE, SLOW = harm(KUBERNETES_API, Harm.FAILING), harm(KUBERNETES_API, Harm.SLOW)


def test_each_cause_of_an_incident_has_a_title_and_each_title_a_cause():
    causes = {one.id for one in DETECTORS if "(a blind spot" not in one.manual.split("\n")[0]}

    assert {key for key in TITLES if "/" not in key} == causes
    assert {key.partition("/")[0] for key in TITLES} == causes


@pytest.mark.parametrize("key", TITLES)
def test_a_title_is_a_plain_sentence_in_both_tenses(key):
    cause, _, variant = key.partition("/")
    subject = Subject(variant) if variant in ("cluster", "self") else M2
    severity = CRITICAL if variant == "critical" else WARNING

    parts = titled(cause, subject, severity, variant=variant).worded

    assert re.fullmatch(r"(etcd|[A-Z])[^:{}]+: [^:{}]+", parts.present)
    assert not JARGON.search(parts.present)
    assert not CUT.search(parts.present)
    assert PRESENT_TENSE.search(parts.present) or " may " in parts.present
    assert not PRESENT_TENSE.search(parts.past)
    assert "not had" not in parts.past


@pytest.mark.parametrize(
    ("one", "title"),
    [
        (
            titled("quorum-lost", CLUSTER, CRITICAL, without("a2", "a3"), [OUTAGE]),
            "Kubernetes cannot save changes: 2 of 3 etcd members are down",
        ),
        (
            titled("quorum-lost", CLUSTER, CRITICAL, without("a2"), [OUTAGE]),
            "Kubernetes cannot save changes: too few etcd members are working together",
        ),
        (
            titled("member-down", service=without("a2")),
            "Kubernetes is one failure away from an outage: etcd member m2 is down",
        ),
        (
            titled("member-down", service=without("a2", voters=5, kubernetes=False)),
            "etcd can survive fewer failures: member m2 is down",
        ),
        (
            titled("member-down", service=without("a2", "a3", voters=5), failed_together=("a3",)),
            "Kubernetes is one failure away from an outage: etcd members m2 and m3 are down",
        ),
        (
            titled("wal-fsync-slow", M1, got=[SLOW]),
            "Kubernetes is slow to save changes: the disk of etcd member m1 is slow",
        ),
        (
            titled("wal-fsync-slow", got=[harm(M2, Harm.SLOW)]),
            "Some requests to Kubernetes are slow: the disk of etcd member m2 is slow",
        ),
        (
            titled("wal-fsync-slow", M1),
            "Kubernetes can be slow to save changes: the disk of etcd member m1 is slow",
        ),
        (
            titled("apiserver-unready", CLUSTER, CRITICAL),
            "Kubernetes may be unable to save changes: no API server is ready",
        ),
        (
            titled("apiserver-unready", CLUSTER, CRITICAL, got=[SLOW]),
            "Kubernetes is slow to save changes: no API server is ready",
        ),
        (
            titled("member-frozen", M1, WARNING, without("a1"), [OUTAGE]),
            "Kubernetes cannot save changes: etcd member m1 is frozen",
        ),
        (
            titled(
                "leader-missing",
                CLUSTER,
                CRITICAL,
                got=[replace(OUTAGE, ongoing=False)],
                opened_at=101.0,
            ),
            "Kubernetes could not save changes for 14 s: the etcd members have no leader",
        ),
        (
            titled("disk-hung", M1, CRITICAL, without("a1"), [OUTAGE]),
            "Kubernetes cannot save changes: the disk of etcd member m1 does not respond",
        ),
        (
            titled("link-slow", Subject.link("a1", "a3"), service=without(kubernetes=False)),
            "Some requests to etcd can be slow: the network between members m1 and m3 is slow",
        ),
        (titled("member-stopped", severity=Severity.INFO), "etcd member m2 was shut down"),
    ],
)
def test_the_effect_is_what_the_record_holds_and_otherwise_a_risk(one, title):
    assert one.title == title


def test_a_closed_incident_speaks_in_the_past_whatever_its_member_is_called():
    one = titled("member-down", service=without("a2"), names={"a2": "is-has"})

    assert replace(one, closed_at=1.0).title == (
        "Kubernetes was one failure away from an outage: etcd member is-has was down"
    )


@pytest.mark.parametrize(
    ("names", "shown"),
    [
        ({"a2": "ip-10-1-200-12.eu-central-1.compute.internal"}, "ip-10-1-200-12"),
        ({"a1": "etcd.a.example.org", "a2": "etcd.b.example.org"}, "etcd.b.example.org"),
        ({"a2": "{subject}"}, "{subject}"),
    ],
)
def test_a_name_loses_its_domain_unless_only_that_differs(names, shown):
    assert titled("member-down", names=names).title.endswith(f"member {shown} is down")


def test_the_end_keeps_the_moment_at_which_clients_got_least():
    slow = titled("disk-hung", M1, CRITICAL, got=[SLOW])

    stopped = in_retrospect(replace(slow, disruptions=(SLOW, OUTAGE), outage_began_at=100.0)).worded

    assert stopped.past.startswith("Kubernetes could not save changes: the disk")
    assert slow.worded.at_least(stopped) == stopped.at_least(slow.worded) == stopped


def test_a_warning_beside_the_outage_of_another_incident_does_not_claim_it():
    down = titled("member-down", service=without("a2"), got=[OUTAGE])

    assert with_present_effect(down, without("a2"), has_other_cause=True).title == (
        "Kubernetes cannot save changes, and there is a further fault: etcd member m2 is down"
    )


def test_a_long_name_does_not_cut_the_sentence():
    title = titled("member-down", names={"a2": "m" * 500}).title

    assert title.endswith(" is down")
    assert len(title) < 120


def test_an_incident_of_an_earlier_release_has_its_first_sentence_as_title():
    old = incident(summary="m2 is down: connection refused. Also: m3 is frozen")

    assert old.title == "m2 is down: connection refused"
