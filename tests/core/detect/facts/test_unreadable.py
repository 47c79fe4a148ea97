"""An etcd that was found and cannot be read is not healthy, however well its API servers are."""

import pytest
from tests.core.detect.windows import look, window

from etcdscope.core.detect.facts.unreadable import missing_from_etcd
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import KUBE_NODES, KUBE_PODS, KUBERNETES
from etcdscope.model.values.kubernetes import APISERVER, ETCD, Node, Nodes, StaticPod


def kubernetes(*pods, roles=(), polls=()):
    nodes = Nodes(1, 1, (Node("cp-1", roles=roles),), ())
    return window({KUBERNETES: {KUBE_NODES: nodes, KUBE_PODS: pods}}, members="", targets=polls)


def pod(kind, *flags):
    return StaticPod(kind=kind, name=f"{kind}-cp-1", node="cp-1", flags=flags)


@pytest.mark.parametrize("failure", Failure)
def test_every_failure_of_an_endpoint_counts(failure):
    poll = replace(look("status", "m1", failure, detail="It failed."), member="", last_ok=None)

    assert missing_from_etcd(kubernetes(polls=[poll])) == "etcd itself cannot be read: It failed"


@pytest.mark.parametrize(
    ("seen", "found"),
    [
        pytest.param(kubernetes(pod(ETCD)), True, id="its pods"),
        pytest.param(
            kubernetes(pod(APISERVER, ("etcd-servers", "https://a:2379"))), True, id="external"
        ),
        pytest.param(kubernetes(roles=("etcd",)), True, id="k3s with etcd"),
        pytest.param(
            kubernetes(pod(APISERVER, ("etcd-servers", "unix://kine.sock"))), False, id="kine"
        ),
        pytest.param(kubernetes(), False, id="a managed control plane"),
    ],
)
def test_an_etcd_that_kubernetes_shows_counts_without_any_poll(seen, found):
    assert bool(missing_from_etcd(seen)) is found
