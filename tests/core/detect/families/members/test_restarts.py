"""One member is started again, and again."""

from functools import partial

import pytest
from tests.core.detect.logs import heard, said
from tests.core.detect.windows import NOW, Signals, ago, found, refused, window

from etcdscope.core.detect.families.members.member import member_down
from etcdscope.core.detect.families.members.restarts import member_restarting
from etcdscope.model.signal import (
    DATA_MISSING,
    DISCONNECT,
    LEADER,
    LIVENESS,
    PORT_STATE,
    PROCESS_START,
    VERSION,
)
from etcdscope.model.signal_kubernetes import KUBE_NODES, KUBE_PODS, KUBERNETES
from etcdscope.model.values.kubernetes import ETCD, Ending, Node, Nodes, StaticPod
from etcdscope.model.values.logs import SERVER_STARTING, START_FAILED, LogEvent


def crashed(*ages: float, orderly: tuple[float, ...] = ()) -> Signals:
    """Return what we saw of a member that went without a word so many seconds ago."""
    told = sorted({*ages, *orderly}, reverse=True)
    return {
        LIVENESS: ago(*((age, "gone") for age in told)),
        DISCONNECT: ago(*((age, float(age in orderly)) for age in told)),
        PORT_STATE: {"client": ago(*((age, "refused") for age in told))},
    }


@pytest.mark.parametrize(
    ("m2", "loops"),
    [
        pytest.param(crashed(10, 20), False, id="twice may be chance"),
        pytest.param(crashed(5, 15, 25), True, id="three times in half a minute"),
        pytest.param(crashed(5, 15, 35), False, id="three times in longer"),
        pytest.param(crashed(20, 40, 60, 80, 100, 119), True, id="six times in ten minutes"),
        pytest.param(crashed(15, 25, orderly=(5,)), False, id="one of three was announced"),
        pytest.param(
            {
                PROCESS_START: ago(
                    (60, 1.0), (50, 2.0), (40, 3.0), (30, 4.0), (20, 5.0), (10, 6.0), (5, 7.0)
                )
            },
            True,
            id="six starts that its metrics tell",
        ),
        pytest.param(
            {LIVENESS: ago((5, "gone"), (15, "gone"), (25, "gone"))},
            False,
            id="connections lost, but its port never refused",
        ),
    ],
)
def test_repeated_crashes_are_a_restart_loop(m2: Signals, loops: bool) -> None:
    assert found(member_restarting, window({"m2": m2})) == ([("m2", "warning")] if loops else [])


def opened(*ages: float) -> Signals:
    """Return a client port that was open so many seconds ago, and refused before and after."""
    moments = [(age + 0.5, "refused") for age in ages] + [(age, "open") for age in ages]
    return {PORT_STATE: {"client": ago(*sorted(moments, reverse=True), (0.2, "refused"))}}


def exits(*ages: float) -> list[LogEvent]:
    """Return what a member logs that starts and ends so many seconds ago."""
    starts = [said(age + 0.3, SERVER_STARTING, "info") for age in ages]
    return starts + [said(age, START_FAILED, "fatal", text="no", means="no") for age in ages]


def pod(restarts: int, ended: float, code: int = 1, lived: float = 2.0) -> Signals:
    """Return what the kubelet reports of etcd on the node of m2; the first look saw no restart."""
    run = partial(StaticPod, ETCD, "etcd-m2", "m2", "m2")
    last = Ending(code, "Error", NOW - ended - lived, NOW - ended)
    pods = ago((90, (run(),)), (1, (run(restarts=restarts, ending=last),)))
    return {KUBE_PODS: pods, KUBE_NODES: Nodes(1, 1, (Node("m2", ("m2",)),))}


@pytest.mark.parametrize(
    ("m2", "log", "kube", "says"),
    [
        pytest.param(
            opened(5, 10, 15),
            [],
            {},
            "exits right after each start, at least 3 times in 10 s",
            id="its port opened three times",
        ),
        pytest.param(opened(5, 10), [], {}, "", id="twice may be chance"),
        pytest.param(opened(70, 75, 80), [], {}, "", id="nobody starts it any more"),
        pytest.param(
            {},
            exits(12, 8, 4),
            {},
            "exits 300 ms after each start, 3 times in 8 s",
            id="its log has three ends",
        ),
        pytest.param(
            {},
            exits(300, 200, 100, 4),
            {},
            "exits 300 ms after each start, 3 times in 3 min",
            id="one of four was before its last answer",
        ),
        pytest.param({}, [], pod(4, 5), "exits 2.0 s after each start, 4 times", id="the kubelet"),
        pytest.param({}, [], pod(4, 5, code=137), "", id="the kubelet stopped it itself"),
        pytest.param({}, [], pod(4, 5, lived=300), "", id="it ran for minutes"),
    ],
)
def test_member_that_exits_at_every_start(
    m2: Signals, log: list[LogEvent], kube: Signals, says: str
) -> None:
    away = {"m2": refused(250 if len(log) > 6 else 85)}
    seen = heard(window({"m2": m2, KUBERNETES: kube}, away=away), {"m2": log} if log else {})

    told = [finding.summary for finding in member_restarting(seen)]

    assert [text.removeprefix("m2 ")[: len(says)] for text in told] == ([says] if says else [])


def test_host_shows_why_it_exits() -> None:
    seen = window({"m2": opened(5, 10, 15) | {DATA_MISSING: 1.0}}, away={"m2": refused(20)})

    (finding,) = member_restarting(seen)

    assert finding.summary.endswith("3 times in 10 s: its data directory is empty")


UNSEEN = "; only its log shows whether it was stopped or has crashed"


def test_exits_that_nobody_saw_are_not_called_crashes() -> None:
    starts = ago(*((70 - 10 * n, float(n)) for n in range(7)))

    (finding,) = member_restarting(window({"m2": {PROCESS_START: starts}}))

    assert finding.summary == f"m2 restarted 6 times in 10 minutes{UNSEEN} each time"


@pytest.mark.parametrize(
    ("members", "version", "is_known"),
    [("m1", "3.4.23", False), ("m1", "3.5.30", True), ("m1 m2 m3", "3.4.23", True)],
)
def test_a_lone_etcd_3_4_is_never_called_crashed(
    members: str, version: str, is_known: bool
) -> None:
    often = {"m1": crashed(5, 15, 25) | {VERSION: version}}
    twice = {"m1": crashed(5, 25) | {VERSION: version, LEADER: ago((20, "m1"), (1, "m1"))}}
    gone = {"m1": {PORT_STATE: {"client": "refused", "peer": "refused"}, VERSION: version}}

    (frequent,) = member_restarting(window(often, members=members))
    (loop,) = member_restarting(window(twice, members=members))
    (down,) = member_down(window(gone, members=members, away={"m1": refused()}))

    assert frequent.summary.startswith("m1 crashed and restarted 3 times") is is_known
    assert ("crash" in loop.summary) is is_known
    assert down.summary == "m1 is down: connection refused" + ("" if is_known else UNSEEN)
