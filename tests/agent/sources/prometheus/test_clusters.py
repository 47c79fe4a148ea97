"""How scraped targets form clusters, with the labels that people have."""

from itertools import count
from typing import Any

import pytest

from etcdscope.agent.sources.prometheus.clusters import describe_cluster
from etcdscope.agent.sources.prometheus.grouping import group_into_clusters
from etcdscope.agent.sources.prometheus.naming import fingerprints, with_stored_names
from etcdscope.agent.sources.prometheus.rule_labels import advice_for_rules
from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.model.records import replace


def members(*instances: str, first: int = 0, **labels: str) -> list[Target]:
    """Return the targets of one cluster, each a peer of the others; ``first``: its first id."""
    ids = [
        f"{number:x}" for number, _ in zip(count(first or _ids(instances)), instances, strict=False)
    ]
    return [
        Target({"instance": at, **labels}, frozenset({ident}), frozenset(ids) - {ident})
        for at, ident in zip(instances, ids, strict=True)
    ]


def _ids(instances: tuple[str, ...]) -> int:
    return sum(map(ord, "".join(instances))) * 16


A = ("10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379")
B = ("10.1.0.1:2381", "10.1.0.2:2381", "10.1.0.3:2381")
BY_IDS = "by member ids, since job etcd has several clusters"
REPLICAS = "replicas of Prometheus scrape the same targets"
KUBEADM: Any = {"job": "kube-etcd", "namespace": "kube-system"}


@pytest.mark.parametrize(
    ("targets", "expected"),
    [
        pytest.param(
            members(*A, job="etcd"),
            ["etcd: 10.0.0.1, 10.0.0.2 and 10.0.0.3 (grouped by job)"],
            id="one cluster",
        ),
        pytest.param(
            members(*A, job="etcd") + members(*B, job="etcd"),
            [
                f"etcd/10.0.0.1: 10.0.0.1, 10.0.0.2 and 10.0.0.3 (grouped {BY_IDS})",
                f"etcd/10.1.0.1: 10.1.0.1, 10.1.0.2 and 10.1.0.3 (grouped {BY_IDS})",
            ],
            id="two clusters under one job",
        ),
        pytest.param(
            members(*A, cluster="eu", **KUBEADM) + members(*B, cluster="us", **KUBEADM),
            [
                "eu: 10.0.0.1, 10.0.0.2 and 10.0.0.3 (grouped by label cluster)",
                "us: 10.1.0.1, 10.1.0.2 and 10.1.0.3 (grouped by label cluster)",
            ],
            id="external labels of Thanos",
        ),
        pytest.param(
            members(*A, first=1, cluster="eu") + members(*A, first=1, cluster="restored"),
            [
                "eu: 10.0.0.1, 10.0.0.2 and 10.0.0.3 (grouped by label cluster)",
                "restored: 10.0.0.1, 10.0.0.2 and 10.0.0.3 (grouped by label cluster)",
            ],
            id="a copy with the same member ids",
        ),
        pytest.param(
            members(*A, cluster="eu", job="etcd-main")
            + members(*B, cluster="eu", job="etcd-events"),
            [
                "eu/etcd-events: 10.1.0.1, 10.1.0.2 and 10.1.0.3 (grouped by job)",
                "eu/etcd-main: 10.0.0.1, 10.0.0.2 and 10.0.0.3 (grouped by job)",
            ],
            id="kOps has two in one cluster",
        ),
        pytest.param(
            members(*A, first=1, job="etcd", replica="0")
            + members(*A, first=1, job="etcd", replica="1"),
            [f"etcd: 10.0.0.1, 10.0.0.2 and 10.0.0.3 (grouped by job; {REPLICAS})"],
            id="two Prometheuses scrape the same members",
        ),
        pytest.param(
            members(*A, job="etcd")[:2],
            ["etcd: 10.0.0.1 and 10.0.0.2; 1 more not scraped (grouped by job)"],
            id="a member that nobody scrapes",
        ),
    ],
)
def test_clusters_are_distinguished(targets: list[Target], expected: list[str]) -> None:
    assert [describe_cluster(one) for one in group_into_clusters(targets)] == expected


def test_the_user_names_the_label() -> None:
    targets = members(*A, cluster="eu", stack="a") + members(*B, cluster="eu", stack="b")

    assert [one.name for one in group_into_clusters(targets, "stack")] == ["a", "b"]


def test_pods_name_the_members() -> None:
    targets = members(*A[:1], pod="etcd-cp1", **KUBEADM) + members(
        *B[:1], pod="etcd-cp2", **KUBEADM
    )

    assert [dict(one.names()) for one in group_into_clusters(targets)] == [
        {A[0]: "etcd-cp1"},
        {B[0]: "etcd-cp2"},
    ]


def changed(targets, **values):
    return [replace(target, **values) for target in targets]


def started(targets, at):
    return changed(targets, starts=frozenset({at}))


def sizes(targets):
    return {one.name: len(one.targets) for one in group_into_clusters(targets)}


def failing(*instances, **labels):
    flags = {"answered": False, "failing": True, "proven": False}
    return [Target({"instance": instance, **labels}, **flags) for instance in instances]


@pytest.mark.parametrize(
    ("targets", "expected"),
    [
        pytest.param(
            members(*A, job="etcd", shop="a") + members(*A, job="etcd", shop="b"),
            {"a": 3, "b": 3},
            id="an unknown label separates sites",
        ),
        pytest.param(
            started(members(*A, job="etcd", by="a") + members(*A, job="etcd", by="b"), 5),
            {"etcd": 3},
            id="unless the processes are the same",
        ),
        pytest.param(
            started(members(*A, job="a"), 5) + started(members(*A, job="b"), 6),
            {"a": 3, "b": 3},
            id="each job reaches another site through its proxy",
        ),
        pytest.param(
            members(*A, job="etcd", shop="a") + failing(*A, job="etcd", shop="b"),
            {"a": 3, "b": 3},
            id="a dead site does not hide behind its twin",
        ),
        pytest.param(
            members(A[0], first=1, job="etcd") + members(A[1], first=1, job="etcd"),
            {A[0]: 1, A[1]: 1},
            id="single members have the default id",
        ),
        pytest.param(
            changed(members(*A, job="etcd", chart="1"), first_at=10, last_at=500)
            + changed(members(*A, job="etcd", chart="2"), first_at=530, last_at=900),
            {"etcd": 3},
            id="an upgrade changes a label",
        ),
        pytest.param(
            members(*A, job="etcd")[:2] + failing(A[2], job="etcd"),
            {"etcd": 3},
            id="a member has been dead for days",
        ),
        pytest.param(
            members(*A, job="etcd") + failing("10.9.0.1:8080", job="etcd-backup"),
            {"etcd": 3},
            id="another program fails",
        ),
        pytest.param(
            members(*A, job="etcd") + changed(failing("n:9100", job="node-etcd"), answered=True),
            {"etcd": 3},
            id="another exporter has answered",
        ),
        pytest.param(
            changed(failing("n:9979", job="kube-etcd") + failing(*A, job="my-etcd"), answered=True),
            {"kube-etcd": 1, "my-etcd": 3},
            id="a keep list leaves only up",
        ),
        pytest.param(
            [
                replace(target, labels={"job": "etcd", "instance": "etcd", "pod": target.host})
                for target in members(*A)
            ],
            {"etcd": 3},
            id="all pods have the same instance",
        ),
        pytest.param(
            [
                replace(t, labels={**t.labels, "k8s_cluster": t.host})
                for t in members(*A, cluster="wide")
            ],
            {"wide": 3},
            id="one etcd spans Kubernetes clusters",
        ),
    ],
)
def test_targets_merge_only_on_evidence(targets, expected):
    assert sizes(targets) == sizes(targets[::-1]) == expected


def test_a_cluster_keeps_its_name_and_shard_from_an_earlier_release():
    (cluster,) = group_into_clusters(members(*A, **KUBEADM), external={"cluster": "prod"})

    (kept,) = with_stored_names([cluster], {"kube-system": frozenset()})

    assert (cluster.name, kept.name, kept.shard_key) == ("prod", "kube-system", "kube-system")


def test_a_stored_name_outlasts_new_addresses_and_a_neighbour():
    (before,) = group_into_clusters(members(*A, first=1, job="etcd"))
    after = group_into_clusters(members(*B, first=1, job="etcd") + members("a:2379", job="etcd"))

    kept = with_stored_names(after, {before.name: fingerprints(before)})

    assert {one.name: len(one.targets) for one in kept} == {"etcd": 3, "etcd/a": 1}


def test_clusters_that_share_a_job_get_advice_for_the_rules():
    def advice(**labels):
        targets = members(*A, job="etcd") + members(*B, job="etcd", **labels)
        return advice_for_rules(group_into_clusters(targets))

    assert advice(env="dev", team="db").endswith("cluster,k8s_cluster_name,namespace,job,env")
    assert "its own `cluster` label" in advice()
    assert not advice(cluster="dev")
