"""What a cause can do, and the verdict where only API servers are seen."""

import re

import pytest
from tests.core.detect.windows import NOW, Signals, ago, window

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.risks import risks
from etcdscope.core.diagnose.verdict import verdict
from etcdscope.model.finding import CLUSTER, Finding, Severity, Subject
from etcdscope.model.incident import Level
from etcdscope.model.reading import TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import (
    APISERVER_HEALTH,
    APISERVER_REQUESTS,
    APISERVER_START,
    KUBE_LEASES,
    KUBE_NODES,
    KUBE_PODS,
    KUBE_RENEWALS,
    KUBERNETES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import APISERVER, Health, Leases, Node, Nodes, StaticPod

AT = "apiserver:n1"
READY = Health(True)
PODS = (
    StaticPod(APISERVER, "kube-apiserver-n1", "n1", flags=(("etcd-servers", "http://m1:2379"),)),
)


def targets(*sources: tuple[str, str]) -> tuple[TargetHealth, ...]:
    return tuple(
        TargetHealth(SourceName(s), e, "", at=NOW - 1, since=NOW - 60, last_ok=NOW - 1)
        for s, e in sources
    )


def seen(
    failing: float = 0.0,
    quiet: float = 3.0,
    members: str = "m1 m2 m3",
    health: Health = READY,
) -> Window:
    """Return a window with an API server whose writes fail by that share."""
    failed, done = 600 * failing, 600 * (1 - failing)
    reported: dict[str, Signals] = {
        KUBERNETES: {
            KUBE_LEASES: Leases(43, 1, NOW - quiet, NOW - 300),
            KUBE_NODES: Nodes(43, 43, (Node("n1", ("m1",), ready="True"),)),
            KUBE_PODS: PODS if members else (),  # a managed control plane shows neither
        },
        AT: {
            APISERVER_HEALTH: health,
            APISERVER_START: ago((40, 5.0), (1, 5.0)),
            APISERVER_REQUESTS: {
                "POST/201": ago((40, 0.0), (1, done)),
                "POST/500": ago((40, 0.0), (1, failed)),
            },
        },
    }
    return window(
        reported, members=members, targets=targets(("kubernetes", KUBERNETES), ("apiserver", AT))
    )


def risks_of(seen: Window, cause: str, subject: Subject = CLUSTER) -> str:
    detector = next(one for one in DETECTORS if one.id == cause)
    return risks(seen, detector, Finding(subject, Severity.CRITICAL, "x", detector=cause), ())


@pytest.mark.parametrize("cause", ["quorum-lost", "quota-exhausted", "data-diverged"])
def test_kubernetes_is_mentioned_only_where_it_uses_this_etcd(cause) -> None:
    assert "Kubernetes" not in risks_of(window(), cause)
    assert risks_of(seen(), cause).count("In Kubernetes") == 1


def test_api_server_that_uses_only_this_member_is_named() -> None:
    reported = risks_of(seen(), "member-down", Subject.member("m1"))
    other = risks_of(seen(), "member-down", Subject.member("m2"))

    assert "the API server on n1 can use no other member" in reported
    assert "n1" not in other


ABOUT_CLIENTS = re.compile(r"\b(clients?|requests|reads|writes|watches)\b", re.IGNORECASE)
CONDITIONAL = re.compile(r"\b(can|cannot|may|if|when|while|until|once|unless)\b", re.IGNORECASE)


@pytest.mark.parametrize("detector", DETECTORS, ids=lambda one: one.id)
def test_what_is_looked_up_about_clients_is_worded_as_a_risk(detector):
    advice = (one.impact for one in detector.advice_by_subject.values())
    texts = (detector.impact, detector.etcd_impact, *detector.impact_if.values(), *advice)
    sentences = [sentence for text in texts for sentence in text.split(". ")]

    assert not [
        one for one in sentences if ABOUT_CLIENTS.search(one) and not CONDITIONAL.search(one)
    ]
    assert not [one for one in sentences if "not affected" in one]


# --- the verdict of a managed control plane ------------------------------------------------------


def test_verdict_of_managed_kubernetes_is_from_its_api_servers() -> None:
    ready = seen(members="")
    renewed = window({KUBERNETES: {KUBE_RENEWALS: [7.0, 8.0]}})
    said = verdict(replace(ready, series={**ready.series, **renewed.series}), ())

    assert verdict(ready, ()).level is Level.UNKNOWN
    assert said.level is Level.OK
    assert said.sentence.startswith("1 of 1 API servers ready.")
    assert "etcdscope cannot see etcd's quorum" in said.sentence
    assert said.margin is None


def test_without_a_ready_api_server_no_client_is_served() -> None:
    said = verdict(seen(members="", health=Health(False, ("informer-sync",))), ())

    assert said.level is Level.CRITICAL


def test_configured_etcd_that_does_not_answer_stays_unknown() -> None:
    base = seen(members="")
    failing = TargetHealth(
        SourceName.STATUS, "http://x:2379", "", at=NOW, since=NOW - 9, detail="nobody listens"
    )
    named = {**base.targets, (SourceName.STATUS, "http://x:2379"): failing}
    said = verdict(Window(now=NOW, series=base.series, targets=named), ())

    assert said.level is Level.UNKNOWN
