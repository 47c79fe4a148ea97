"""Node leases: one that stops, all that stop, and what only looks like it."""

from dataclasses import dataclass

import pytest
from tests.core.detect.families.kubernetes.test_apiservers import at, writes
from tests.core.detect.windows import NOW, ago, found, look, window

from etcdscope.core.detect.families.kubernetes.kubelets import node_leases_stale, node_not_ready
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import (
    APISERVER_HEALTH,
    KUBE_ASKED,
    KUBE_LEASES,
    KUBE_NODES,
    KUBERNETES,
)
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import Health, Leases, Node, NodeLease, Nodes


@dataclass(frozen=True)
class Case:
    """Node leases as they are reported; ages in seconds."""

    total: int = 40
    expired: int = 0
    quiet: float = 3.0
    watched: float | None = 300.0
    stale: tuple[NodeLease, ...] = ()
    asked: str | None = None

    def window(self) -> Window:
        began = NOW - self.watched if self.watched is not None else 0.0
        leases = Leases(self.total, self.expired, NOW - self.quiet, began, self.stale)
        seen = {KUBE_LEASES: leases}
        if self.asked is not None:
            seen[KUBE_ASKED] = self.asked  # type: ignore[assignment]
        return window({KUBERNETES: seen})


def lease(age: float, ready: str = "True", seen: float = 0.0) -> NodeLease:
    return NodeLease("w1", NOW - age, 40.0, NOW - seen if seen else 0.0, ready)


ALL, ONE = [("cluster", "critical")], [("w1", "warning")]


@pytest.mark.parametrize(
    ("expected", "finds"),
    [
        pytest.param(Case(), [], id="all are renewed"),
        pytest.param(Case(quiet=25, asked="same"), ALL, id="none for 25 s, read by itself as well"),
        pytest.param(
            Case(quiet=25, asked="cp-1: no answer"), ALL, id="and not even that is answered"
        ),
        pytest.param(Case(quiet=25, asked="newer"), [], id="our own watch was late"),
        pytest.param(Case(quiet=25), [], id="not read by itself yet"),
        pytest.param(Case(quiet=18, asked="same"), [], id="one renewal is late everywhere"),
        pytest.param(Case(expired=36), ALL, id="nine of ten have run out"),
        pytest.param(Case(expired=8), [], id="a rack of many, called NotReady in time"),
        pytest.param(
            Case(total=2, expired=2, quiet=60, asked="same"), [], id="two nodes may be off"
        ),
        pytest.param(Case(quiet=40, watched=5, asked="same"), [], id="clocks, before we saw any"),
        pytest.param(Case(quiet=60, watched=5), ALL, id="all clocks are not off by a minute"),
        pytest.param(Case(quiet=900, watched=None), ALL, id="seen in one look"),
        pytest.param(Case(expired=1, stale=(lease(1500),)), ONE, id="one, and it counts as Ready"),
        pytest.param(Case(expired=1, stale=(lease(1500, "Unknown"),)), [], id="called unready"),
        pytest.param(Case(expired=1, stale=(lease(90),)), [], id="the controller has time to act"),
        pytest.param(
            Case(expired=1, watched=5, stale=(lease(200),)), [], id="its clock may be off, so far"
        ),
        pytest.param(
            Case(expired=0, stale=(lease(1500, seen=4),)), [], id="a clock that is off: we saw it"
        ),
    ],
)
def test_leases_that_stop(expected: Case, finds: list[tuple[str, str]]) -> None:
    assert found(node_leases_stale, expected.window()) == finds


@pytest.mark.parametrize(
    ("state", "asked", "said"),
    [
        (Health(True), "same", "the kubelets stopped"),
        (Health(True), "no answer", None),  # only the server that etcdscope uses may have failed
        (Health(False, ("etcd",)), "no answer", "the control plane stalls"),
        (None, "no answer", "as far as etcdscope sees"),
    ],
)
def test_writes_from_before_the_stall_blame_no_kubelet(state, asked, said) -> None:
    before = writes(a=(0, 0, 0))
    stall = Case(quiet=25, asked=asked).window()
    health = window({at("a"): {APISERVER_HEALTH: state}}).series if state else {}

    found = node_leases_stale(replace(before, series={**before.series, **stall.series, **health}))

    assert [said in one.summary for one in found] == ([True] if said else [])


def test_many_that_count_as_ready_are_named_up_to_ten() -> None:
    stale = tuple(NodeLease(f"w{i}", NOW - 900, ready="True") for i in range(15))

    assert len(found(node_leases_stale, Case(expired=15, stale=stale).window())) == 10


def _nodes(*unready: Node, server: Node | None = None) -> Nodes:
    return Nodes(43, 42, (server,) if server else (), unready)


@pytest.mark.parametrize(
    ("nodes", "stale", "finds", "says"),
    [
        pytest.param(_nodes(), (), [], "", id="all are ready"),
        pytest.param(
            _nodes(Node("w1", ready="False", message="cni")), (), [("w1", "info")],
            "(reported by its kubelet)", id="its lease is renewed",
        ),
        pytest.param(
            _nodes(Node("w1", ready="Unknown")), (lease(300, "Unknown"),), [("w1", "info")],
            "w1 is not ready: no reason given", id="its lease has run out",
        ),
        pytest.param(
            _nodes(server=Node("cp", ("m1",), ready="False", ready_since=NOW - 1)), (),
            [("cp", "warning")], "cp is not ready: ", id="a member sits there",
        ),
        pytest.param(
            _nodes(server=Node("cp", ("m1",), ready="False", created=NOW - 40)), (),
            [("cp", "info")], "cp is not ready: ", id="it is just joining",
        ),
        pytest.param(
            _nodes(Node("w1", ready="False", ready_since=NOW - 300)), (), [("w1", "info")],
            "w1 is not ready for 5 min", id="for a while",
        ),
    ],
)  # fmt: skip
def test_nodes_that_are_not_ready(
    nodes: Nodes, stale: tuple[NodeLease, ...], finds: list[tuple[str, str]], says: str
) -> None:
    leases = Leases(43, len(stale), NOW - 2, NOW - 300, stale)
    seen = window({KUBERNETES: {KUBE_NODES: nodes, KUBE_LEASES: leases}})

    assert found(node_not_ready, seen) == finds
    assert all(says in f.summary for f in node_not_ready(seen))


def test_only_the_node_controller_calls_a_node_unknown() -> None:
    nodes = _nodes(Node("w1", ready="Unknown", message="Kubelet stopped posting node status."))
    leases = Leases(43, 0, NOW - 2, NOW - 300, ())

    (finding,) = node_not_ready(window({KUBERNETES: {KUBE_NODES: nodes, KUBE_LEASES: leases}}))

    assert finding.summary == "w1 is not ready: Kubelet stopped posting node status"


@pytest.mark.parametrize(
    ("unready_ago", "failure", "severity"),
    [
        pytest.param(5.0, None, "info", id="its API server restarts"),
        pytest.param(70.0, None, "info", id="it is back, and the kubelet backs off"),
        pytest.param(130.0, None, "warning", id="it is back for long"),
        pytest.param(130.0, Failure.REFUSED, "info", id="it does not run"),
        pytest.param(130.0, Failure.TIMEOUT, "warning", id="the whole node is silent"),
    ],
)
def test_a_kubelet_that_waits_for_its_api_server_is_a_note(
    unready_ago: float, failure: Failure | None, severity: str
) -> None:
    nodes = _nodes(server=Node("cp", ("m1",), ready="Unknown"))
    states = ago((unready_ago, Health(False, ("etcd",))), (1.0, Health(True)))
    poll = replace(look("apiserver", "cp"), endpoint="apiserver:cp", member="", failure=failure)
    seen = window(
        {KUBERNETES: {KUBE_NODES: nodes}, "apiserver:cp": {APISERVER_HEALTH: states}},
        targets=[replace(poll, since=NOW - 300)],
    )

    assert found(node_not_ready, seen) == [("cp", severity)]
