"""What an incident means in Kubernetes: said where it is looked at, with what is measured."""

from math import inf

from tests.detect.windows import NOW, Signals, ago, window

from etcdscope.diagnose.impact import kubernetes_impact
from etcdscope.diagnose.verdict import verdict
from etcdscope.model.finding import CLUSTER, Finding, Severity, Subject
from etcdscope.model.incident import Level
from etcdscope.model.reading import Histogram, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import (
    APISERVER_HEALTH,
    APISERVER_REQUESTS,
    APISERVER_SECONDS,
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


def finding(cause: str, subject: Subject = CLUSTER) -> Finding:
    return Finding(subject, Severity.CRITICAL, "x", detector=cause)


def test_no_impact_without_kubernetes() -> None:
    assert kubernetes_impact(window(), finding("quorum-lost")) == ""


def test_lost_quorum_has_an_impact_with_measurements() -> None:
    reported = kubernetes_impact(seen(failing=0.9, quiet=30), finding("quorum-lost"))

    assert "nothing can be deployed" in reported
    assert "running pods keep running" in reported
    assert "Measured: 90 % of the writes through n1 fail." in reported
    assert "Measured: no node lease renewed for 30 s." in reported


def test_normal_values_are_reported_as_well() -> None:
    reported = kubernetes_impact(seen(), finding("wal-fsync-slow", Subject.member("m1")))

    assert "Measured: 42 of 43 nodes renew their leases." in reported
    assert "writes through" not in reported


def test_api_server_that_uses_only_this_member_is_named() -> None:
    reported = kubernetes_impact(seen(), finding("member-down", Subject.member("m1")))
    other = kubernetes_impact(seen(), finding("member-down", Subject.member("m2")))

    assert "API server on n1 fails with this member" in reported
    assert "fails with this" not in other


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


def test_slow_writes_are_not_blamed_on_a_fault_that_refuses_them():
    def measured(count):
        return Histogram((1.0, 60.0, inf), (0.0, count, count), 40.0 * count)

    slow = {
        APISERVER_HEALTH: READY,
        APISERVER_START: ago((40, 5.0), (1, 5.0)),
        APISERVER_SECONDS: {"POST": ago((10, measured(0.0)), (1, measured(500.0)))},
    }
    after = window({AT: slow}, targets=targets(("kubernetes", KUBERNETES), ("apiserver", AT)))

    assert "(p99)" in kubernetes_impact(after, finding("wal-fsync-slow"))
    assert "(p99)" not in kubernetes_impact(after, finding("quota-exhausted"))
