"""Only the etcd of Kubernetes is compared with it, and only a member's own pod and node count."""

import pytest
from tests.core.detect.windows import NOW, ago, window

from etcdscope.core.detect.facts.kubernetes_use import holds_kubernetes, kubernetes_use
from etcdscope.core.detect.facts.nodes import apiservers, nodes, pods
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.core.diagnose.persist import persist
from etcdscope.core.diagnose.placeholders import placeholder_values
from etcdscope.model.cluster import Member
from etcdscope.model.persisted import PersistedState
from etcdscope.model.reading import TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import CLUSTER_ID, DATA_DIR, PROC_PID, PROCESS_SETUP, REGISTRY
from etcdscope.model.signal_kubernetes import KUBE_KEYS, KUBE_NODES, KUBE_PODS, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT, Cell, CountHistory, KeyspaceCount
from etcdscope.model.values.kubernetes import APISERVER, ETCD, Node, Nodes, StaticPod
from etcdscope.model.values.location import ProcessSetup

TARGETS = [
    TargetHealth(source, endpoint, "", at=NOW, since=NOW)
    for source, endpoint in (
        (SourceName.KUBERNETES, KUBERNETES),
        (SourceName.APISERVER, "apiserver:m1"),
    )
]
NODE = Node("m1", ("10.0.0.1",), ("control-plane",), ready="True")


def etcd_pod(port, **fields):
    flags = (("advertise-client-urls", f"https://10.0.0.1:{port}"), ("name", "m1"))
    return StaticPod(
        ETCD, f"{fields.get('manifest', ETCD)}-m1", "m1", "10.0.0.1", flags=flags, **fields
    )


def apiserver(servers):
    flags = (("etcd-servers", servers), ("etcd-servers-overrides", "/events#https://10.0.0.1:2383"))
    return StaticPod(APISERVER, "kube-apiserver-m1", "m1", "10.0.0.1", flags=flags)


MAIN, EVENTS = etcd_pod(2379), etcd_pod(2383, manifest="etcd-events")
KUBEADM = (MAIN, EVENTS, apiserver("https://127.0.0.1:2379"))
SHOP = StaticPod(ETCD, "db-0", "worker", namespace="shop", statefulset="db", claim="data-db-0")
IN_SHOP = "db-0.db.shop.svc"


def observed(host, port, all_pods=KUBEADM, keys="", own=None):
    """Return one member m1 at this address, beside a control-plane node of the same name."""
    kubernetes = {KUBE_PODS: all_pods, KUBE_NODES: Nodes(1, 1, (NODE,))}
    seen = {KUBERNETES: kubernetes | ({KUBE_KEYS: keys} if keys else {}), "m1": own or {}}
    member = Member("m1", "m1", (f"https://{host}:{port + 1}",), (f"https://{host}:{port}",))
    return replace(window(seen, members="m1", targets=TARGETS), members=(member,))


@pytest.mark.parametrize(
    ("seen", "use", "platform", "pod", "node"),
    [
        pytest.param(observed("10.0.0.1", 2379), "all", "kubeadm", "etcd-m1", "m1", id="stacked"),
        pytest.param(
            observed("10.0.0.1", 2379, keys="none"), "all", "kubeadm", "etcd-m1", "m1", id="wiped"
        ),
        pytest.param(
            observed("10.0.0.1", 2379, (MAIN, apiserver("https://other:2379"))),
            "all",
            "kubeadm",
            "etcd-m1",
            "m1",
            id="the API server is misconfigured",
        ),
        pytest.param(observed("10.0.0.1", 2383), "some", "", "etcd-events-m1", "m1", id="events"),
        pytest.param(observed("10.0.0.1", 3379), "none", "", "", "", id="on the same node"),
        pytest.param(observed("10.0.0.9", 2379), "none", "", "", "", id="with the same name"),
        pytest.param(observed("localhost", 2379), "none", "", "", "", id="on a laptop"),
        pytest.param(
            observed("10.0.0.9", 2379, keys="all"), "all", "", "", "", id="of another Kubernetes"
        ),
        pytest.param(observed("10.0.0.9", 2379, (), "none"), "none", "", "", "", id="managed"),
        pytest.param(
            observed("10.0.0.9", 2379, (), "unproven"), "unproven", "", "", "", id="unreadable"
        ),
        pytest.param(
            observed(IN_SHOP, 2379, (*KUBEADM, SHOP)),
            "none",
            "statefulset",
            "db-0",
            "worker",
            id="a StatefulSet",
        ),
    ],
)
def test_a_member_gets_only_what_is_its_own(seen, use, platform, pod, node):
    cluster = cluster_state(seen)

    assert (kubernetes_use(seen), detect_platform(seen)) == (use, platform)
    assert (cluster.members[0].pod, cluster.members[0].node) == (pod, node)
    assert [own.name for own in pods(seen, ETCD)] == [pod] * bool(pod)
    assert placeholder_values(seen)["m1"].get("member_node", "") == node
    assert cluster.kubernetes is {"all": True, "unproven": None}.get(use, False)
    assert bool(apiservers(seen)) == bool(nodes(seen)) == (use in ("all", "unproven"))


def test_a_pod_of_the_same_name_in_another_namespace_is_not_the_members():
    seen = observed("db-0.db.other.svc", 2379, (*KUBEADM, SHOP))

    (member,) = cluster_state(seen).members

    assert (kubernetes_use(seen), detect_platform(seen)) == ("none", "statefulset")
    assert (member.namespace, member.pod, member.node) == ("other", "db-0", "")
    assert not pods(seen, ETCD)


def after_restart(before, **changes):
    """Return a window that has only the member list, and what the agent has saved."""
    saved = persist(PersistedState(), before)
    return replace(window(members="m1", **changes), members=before.members, persisted=saved)


def test_the_pod_is_remembered_without_kubernetes():
    before = observed(IN_SHOP, 2379, (SHOP,), own={CLUSTER_ID: "c"})

    after = after_restart(before, targets=TARGETS)

    (member,) = cluster_state(after).members
    assert (member.namespace, member.statefulset, member.claim) == ("shop", "db", "data-db-0")
    assert not apiservers(after)


def test_the_unit_outlasts_the_process_but_its_pid_does_not():
    own = {CLUSTER_ID: "c", PROCESS_SETUP: ProcessSetup("etcd-events", "/data", pid=7)}
    running = observed("10.0.0.1", 2383, (), own=own | {PROC_PID: 7.0})
    exited = observed("10.0.0.1", 2383, (), own=own | {PROC_PID: ago((5, 7.0), (1, 0.0))})

    members = [cluster_state(w).members[0] for w in (running, exited, after_restart(running))]

    assert [(m.unit, m.data_dir) for m in members] == [("etcd-events", "/data")] * 3
    assert [m.pid for m in members] == [7, None, None]


def test_a_relative_directory_is_not_used():
    assert cluster_state(window({"m1": {DATA_DIR: "m1.etcd"}})).members[0].data_dir == ""


@pytest.mark.parametrize("known", ["", "all"], ids=["never watched", "watched by an earlier run"])
def test_keys_of_kubernetes_do_not_show_that_one_runs(known):
    count = KeyspaceCount(NOW, "m1", 9, (Cell("/registry/namespaces", "namespaces", keys=4),))
    keys = {REGISTRY_ENDPOINT: {REGISTRY: CountHistory((count,))}}

    def holds(targets):
        seen = window(keys, targets=targets)
        return holds_kubernetes(replace(seen, persisted=PersistedState(kubernetes=known)))

    assert holds(TARGETS)
    assert not holds(())
