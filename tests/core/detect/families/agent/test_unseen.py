"""What is said of an etcd that never answered, while Kubernetes does."""

import pytest
from tests.core.detect.windows import look, window

from etcdscope.core.detect.families.agent.unseen import etcd_unseen
from etcdscope.core.detect.families.consensus.quorum import cluster_unreachable
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import POD_POLL_INTERVAL
from etcdscope.model.signal_kubernetes import APISERVER_HEALTH, KUBE_NODES, KUBERNETES
from etcdscope.model.values.kubernetes import Health, Nodes

WITHOUT_ETCD = Health(False, ("etcd",))


def unanswered(failure, *, through_pods=False, health=None):
    """Return a window in which all polls of etcd fail; without a failure, there are none."""
    polls = [replace(look("status", m, failure), member="") for m in ("m1", "m2") if failure]
    seen = {KUBERNETES: {KUBE_NODES: Nodes(3, 3)}}
    seen |= {poll.endpoint: {POD_POLL_INTERVAL: 3.0} for poll in polls if through_pods}
    if health:
        seen["apiserver:a"] = {APISERVER_HEALTH: health}
        polls.append(replace(look("apiserver", "a"), endpoint="apiserver:a", member=""))
    return window(seen, members="", targets=polls)


@pytest.mark.parametrize(
    ("seen", "advice"),
    [
        (unanswered(None), "set --endpoints and certificates if etcd is yours"),
        (unanswered(Failure.REFUSED, health=WITHOUT_ETCD), "check that etcd runs at these"),
        (unanswered(Failure.TIMEOUT), "check that etcd runs at these endpoints"),
        (unanswered(Failure.TLS_REJECTED), "check the endpoints, and the certificates"),
        (unanswered(Failure.TIMEOUT, through_pods=True), "run `sudo etcdscope check` on a"),
    ],
)
def test_only_those_who_have_no_endpoints_are_told_to_set_them(seen, advice):
    (spot,) = etcd_unseen.function(seen, etcd_unseen.limits)

    assert spot.remedy.startswith(advice)


@pytest.mark.parametrize("failure", [Failure.TIMEOUT, Failure.UNREACHABLE])
@pytest.mark.parametrize("health", [None, Health(True), Health(False, ("informer-sync",))])
def test_pods_that_answer_too_late_do_not_show_that_the_members_are_down(failure, health):
    seen = unanswered(failure, through_pods=True, health=health)

    (spot,) = etcd_unseen.function(seen, etcd_unseen.limits)

    assert not cluster_unreachable(seen)
    assert "the members may be down, or the way to them slow" in spot.why


def test_they_do_if_the_api_servers_have_lost_etcd_too():
    assert cluster_unreachable(unanswered(Failure.TIMEOUT, through_pods=True, health=WITHOUT_ETCD))
