"""API servers that are not ready, slow, failing or away: the rows that no recording has."""

import pytest
from tests.core.detect.windows import NOW, Signals, ago, found, look, window

from etcdscope.core.detect.facts.apiservers import apiserver_subject
from etcdscope.core.detect.families.agent.unseen import kubernetes_unseen
from etcdscope.core.detect.families.kubernetes.apiserver_cache import (
    apiserver_view_differs,
    watch_cache_lagging,
)
from etcdscope.core.detect.families.kubernetes.apiservers import (
    apiserver_unready,
    apiserver_writes_failing,
)
from etcdscope.core.detect.inquiry import Inquiry
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.finding import CLUSTER, BlindSpot
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import REVISION
from etcdscope.model.signal_kubernetes import (
    APISERVER_CACHE_REVISION,
    APISERVER_HEALTH,
    APISERVER_OBJECTS,
    APISERVER_REQUESTS,
    APISERVER_START,
    KUBE_NODES,
    KUBE_PODS,
    KUBERNETES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import APISERVER, Health, Node, Nodes, StaticPod

READY, DOWN = Health(True), "down"
BY_ETCD, OTHER = Health(False, ("etcd",)), Health(False, ("informer-sync",))
STARTING = Health(False, ("etcd", "informer-sync", "poststarthook/crd-informer-synced"))
Seen = list[tuple[float, Health]] | str


def at(name: str) -> str:
    return f"apiserver:{name}"


def servers(pods_ready: bool = True, *, silent: str = "", **states: Seen) -> Window:
    """Return a window with API servers; ``down``: answered once; ``away``: never."""
    known = Nodes(3, 3, (Node(silent, ready="Unknown"),) if silent else ())
    reported: dict[str, Signals] = {KUBERNETES: {KUBE_NODES: known}}
    targets: list[TargetHealth] = []
    pods = []
    for name, state in states.items():
        pods.append(StaticPod(APISERVER, f"kube-apiserver-{name}", name, ready=pods_ready))
        one = replace(look("apiserver", name), endpoint=at(name), member="")
        if isinstance(state, str):
            why, ok = Failure.REFUSED, NOW - 300 if state == DOWN else None
            one = replace(
                one, failure=why, failures=9, last_ok=ok, since=NOW - 200, detail="refused"
            )
        else:
            reported[at(name)] = {APISERVER_HEALTH: ago(*state)}
            one = replace(one, at=NOW - state[-1][0])
        targets.append(one)
    reported[KUBERNETES][KUBE_PODS] = tuple(pods)
    return window(reported, targets=targets)


def since(seconds: float, state: Health) -> Seen:
    ages = [age for age in (160.0, 130.0, 100.0, 60.0, 46.0, 31.0, 16.0, 1.0) if age < 300]
    return [(age, state if age <= seconds else READY) for age in ages]


WELL = since(0, READY)


@pytest.mark.parametrize(
    ("seen", "finds"),
    [
        pytest.param(servers(a=WELL, b=WELL), [], id="all are ready"),
        pytest.param(servers(a=since(61, OTHER), b=WELL), [], id="one restarts"),
        pytest.param(
            servers(silent="a", a=since(61, OTHER), b=WELL), [], id="and its kubelet waits for it"
        ),
        pytest.param(
            servers(a=[*since(131, BY_ETCD)[:-1], (1.0, OTHER)], b=WELL),
            [],
            id="it restarts after its member",
        ),
        pytest.param(
            servers(a=since(131, OTHER), b=WELL), [("a", "warning")], id="one stays unready"
        ),
        pytest.param(servers(a=since(17, BY_ETCD), b=WELL), [], id="its member restarts"),
        pytest.param(
            servers(a=since(32, BY_ETCD), b=WELL), [("a", "warning")], id="it cannot use etcd"
        ),
        pytest.param(
            servers(a=since(2, BY_ETCD), b=since(2, BY_ETCD)),
            [("cluster", "critical")],
            id="none can use etcd",
        ),
        pytest.param(servers(a=since(32, OTHER)), [], id="the only one restarts"),
        pytest.param(servers(a=since(17, STARTING)), [], id="it has not connected yet"),
        pytest.param(servers(a=since(61, STARTING)), [("a", "critical")], id="it never connects"),
        pytest.param(servers(a=since(61, OTHER)), [("a", "critical")], id="the only one is gone"),
        pytest.param(servers(a=DOWN, b=WELL), [("a", "warning")], id="it no longer answers"),
        pytest.param(servers(a="away", b="away"), [], id="their addresses are not for us"),
        pytest.param(
            servers(pods_ready=False, a="away", b=WELL),
            [("a", "warning")],
            id="never answered, and its pod is not ready",
        ),
    ],
)
def test_api_servers_that_are_not_ready(seen: Window, finds: list[tuple[str, str]]) -> None:
    assert found(apiserver_unready, seen) == finds


@pytest.mark.parametrize(("failure", "outage"), [(Failure.TIMEOUT, True), (Failure.CLOSED, False)])
def test_one_timeout_of_the_other_leaves_no_api_server(failure: Failure, outage: bool) -> None:
    seen = servers(a=since(2, BY_ETCD), b=DOWN)
    key = SourceName.APISERVER, at("b")
    once = replace(seen.targets[key], failure=failure, failures=1, since=NOW)

    finds = found(apiserver_unready, replace(seen, targets={**seen.targets, key: once}))

    assert finds == [("a", "critical")] * outage


def test_api_servers_that_were_not_asked_yet_may_be_ready() -> None:
    seen = servers(a=since(2, BY_ETCD), b=WELL, c=WELL)
    targets = {key: one for key, one in seen.targets.items() if key[1] not in (at("b"), at("c"))}

    assert found(apiserver_unready, replace(seen, targets=targets)) == []


def test_what_never_answered_is_a_blind_spot() -> None:
    spots = list(kubernetes_unseen.evaluate(servers(a="away", b=WELL)))

    assert [(s.source, s.subject.name) for s in spots if isinstance(s, BlindSpot)] == [
        ("apiserver", "a")
    ]


# --- writes that fail ----------------------------------------------------------------------------

SCRAPES = (50.0, 35.0, 20.0, 5.0)


def writes(**failed: tuple[int, ...]) -> Window:
    """Return a window with 300 writes between two scrapes, and how many of them failed."""
    reported: dict[str, Signals] = {}
    for name, shares in failed.items():
        if not shares:  # it tells nothing
            continue
        bad = [sum(shares[:i]) for i in range(len(SCRAPES))]
        good = [300 * i - sum(shares[:i]) for i in range(len(SCRAPES))]
        reported[at(name)] = {
            APISERVER_START: ago(*((age, 5.0) for age in SCRAPES)),
            APISERVER_REQUESTS: {
                "PUT/200": ago(*zip(SCRAPES, map(float, good), strict=True)),
                "PUT/500": ago(*zip(SCRAPES, map(float, bad), strict=True)),
            },
        }
    ends = [replace(look("apiserver", n), endpoint=at(n), member="") for n in failed]
    return window(reported, targets=ends)


@pytest.mark.parametrize(
    ("seen", "finds"),
    [
        pytest.param(writes(a=(0, 0, 0), b=(0, 0, 0)), [], id="none fails"),
        pytest.param(writes(a=(9, 9, 9), b=(0, 0, 0)), [], id="three of a hundred"),
        pytest.param(
            writes(a=(300, 300, 300), b=(0, 0, 0)),
            [("a", "warning")],
            id="all of one, and another writes well",
        ),
        pytest.param(
            writes(a=(300, 300, 300), b=(300, 300, 300)),
            [("a", "critical"), ("b", "critical")],
            id="all of all",
        ),
        pytest.param(
            writes(a=(300, 300, 300), b=()), [("a", "critical")], id="all of one, another is away"
        ),
        pytest.param(
            writes(a=(0, 0, 150), b=(0, 0, 150)),
            [("a", "warning"), ("b", "warning")],
            id="half, and only just now",
        ),
        pytest.param(writes(a=(300, 300, 0)), [], id="over, though not for a minute"),
    ],
)
def test_writes_that_fail(seen: Window, finds: list[tuple[str, str]]) -> None:
    assert found(apiserver_writes_failing, seen) == finds


@pytest.mark.parametrize(
    ("cleared_ago", "finds"),
    [
        pytest.param(0, [("a", "critical")], id="the alarm is still set"),
        pytest.param(14, [], id="it was cleared between the last two scrapes"),
        pytest.param(25, [("a", "critical")], id="writes have failed since"),
    ],
)
def test_writes_that_an_alarm_has_refused_are_no_fault_of_the_api_server(cleared_ago, finds):
    seen = writes(a=(300, 300, 300))
    alarm = Disruption(
        CLUSTER, Requests.WRITES, Harm.FAILING, Witness.ALARM, NOW - 90, NOW - cleared_ago
    )
    record = ServiceRecord(disruptions=(replace(alarm, ongoing=not cleared_ago),))
    seen = replace(seen, persisted=replace(seen.persisted, record=record))

    assert found(apiserver_writes_failing, seen) == finds


# --- the watch cache -----------------------------------------------------------------------------


def cached(*points: tuple[float, float], speed: float = 50.0) -> Window:
    """Return a window where etcd's revision grows steadily, and what the cache had come to when."""
    grown = tuple((float(age), 10_000 - speed * age) for age in range(110, -1, -1))
    reported: dict[str, Signals] = {m: {REVISION: ago(*grown)} for m in ("m1", "m2", "m3")}
    reported[at("a")] = {
        APISERVER_START: ago((60, 5.0), (1, 5.0)),
        APISERVER_CACHE_REVISION: {"/pods": ago(*points)},
    }
    one = replace(look("apiserver", "a"), endpoint=at("a"), member="")
    return window(reported, targets=[one])


@pytest.mark.parametrize(
    ("seen", "finds"),
    [
        pytest.param(cached((31, 8400), (16, 9150)), [], id="a second behind"),
        pytest.param(cached((31, 7200), (16, 7950)), [("a", "info")], id="25 s behind, twice"),
        pytest.param(cached((31, 7200), (16, 9150)), [], id="once only"),
        pytest.param(cached((31, 9_990), (16, 10_000), speed=0), [], id="an etcd that is idle"),
    ],
)
def test_a_watch_cache_that_lags(seen: Window, finds: list[tuple[str, str]]) -> None:
    assert found(watch_cache_lagging, seen) == finds


@pytest.mark.parametrize(
    ("points", "finds"),
    [
        pytest.param(((16, 9150),), [], id="behind etcd, as it must be"),
        pytest.param(((16, 10_500),), [("a", "critical")], id="beyond what etcd told later"),
        pytest.param(((0, 10_500),), [], id="etcd was not asked since"),
        pytest.param(
            ((16, 10_010), (0, 10_010)), [("a", "critical")], id="nor since the second scrape"
        ),
    ],
)
def test_a_revision_that_etcd_never_had(
    points: tuple[tuple[float, float], ...], finds: list[tuple[str, str]]
) -> None:
    assert found(apiserver_view_differs, cached(*points)) == finds


@pytest.mark.parametrize(("revision", "waits"), [(9_990, False), (10_010, True)])
def test_check_waits_for_the_members_however_little_a_cache_is_ahead(revision, waits):
    inquiry = Inquiry(cached((0, revision)))

    assert bool([*apiserver_view_differs.undecided(inquiry)]) is waits


# --- an API server on another etcd ---------------------------------------------------------------


def counting(**servers: tuple[float, float, float]) -> Window:
    """Return a window with the nodes, ConfigMaps and revision that each API server reports."""
    reported: dict[str, Signals] = {
        at(name): {
            APISERVER_OBJECTS: {"nodes": ago((1, nodes)), "configmaps": ago((1, maps))},
            APISERVER_CACHE_REVISION: {"/pods": ago((1, revision))},
        }
        for name, (nodes, maps, revision) in servers.items()
    }
    ends = [replace(look("apiserver", n), endpoint=at(n), member="") for n in servers]
    return window(reported, targets=ends)


WHOLE = (6.0, 3003.0, 52_000.0)


@pytest.mark.parametrize(
    ("seen", "finds"),
    [
        pytest.param(counting(a=WHOLE, b=WHOLE, c=WHOLE), [], id="one etcd"),
        pytest.param(
            counting(a=WHOLE, b=(0, 2, 410), c=WHOLE), [("b", "critical")], id="an empty etcd"
        ),
        pytest.param(
            counting(a=WHOLE, b=(1, 900, 51_990), c=WHOLE), [], id="a mass deletion, seen early"
        ),
        pytest.param(counting(a=WHOLE, b=(5, 3000, 410)), [], id="a cache that lags far behind"),
        pytest.param(counting(b=(0, 2, 410)), [], id="the only one of a new cluster"),
    ],
)
def test_an_api_server_with_other_objects_uses_another_etcd(
    seen: Window, finds: list[tuple[str, str]]
) -> None:
    assert found(apiserver_view_differs, seen) == finds


@pytest.mark.parametrize(("seconds_ago", "finds"), [(5, []), (300, [("b", "critical")])])
def test_the_counts_of_an_api_server_that_has_just_lost_etcd_prove_nothing(seconds_ago, finds):
    seen = counting(a=WHOLE, b=(0, 0, 410), c=WHOLE)
    until = NOW - seconds_ago
    stop = Disruption(
        apiserver_subject(seen, at("b")),
        Requests.ALL,
        Harm.FAILING,
        Witness.MEMBERS,
        until - 14,
        until,
        ongoing=False,
    )
    persisted = replace(seen.persisted, record=ServiceRecord(((0.0, NOW),), (stop,)))

    assert found(apiserver_view_differs, replace(seen, persisted=persisted)) == finds
