"""How the chart and kustomize set up a pair, what Helm says without one, and OpenShift."""

import shutil

import pytest
from tests.system.deploy.objects import (
    CHART,
    KUSTOMIZE,
    chart,
    kustomized,
    only,
    pod,
    rules_by_account,
    started,
)
from tests.system.deploy.test_chart_values import ONE, job_pods, with_jobs

from etcdscope.model.text.addresses import host_of

pytestmark = [pytest.mark.etcd, pytest.mark.slow]

ROLE = "node-role.kubernetes.io/control-plane"


def node(labels, *taints):
    spec = {"taints": [{"key": key, "effect": "NoSchedule"} for key in taints]}
    return {"metadata": {"labels": labels}, "spec": spec}


SERVER, WORKER = node({ROLE: ""}, ROLE), node({"disk": "fast"})
CORDONED = node({ROLE: ""}, ROLE, "node.kubernetes.io/unschedulable")


@pytest.mark.parametrize(
    "render",
    [
        lambda: chart(ONE | {"replicas": 2}, name="x" * 53).objects,
        lambda: kustomized(KUSTOMIZE / "overlays" / "fleet"),
    ],
    ids=["helm", "kustomize"],
)
def test_each_agent_has_the_address_of_the_other(render):
    objects = render()
    name = only(objects, "StatefulSet")["metadata"]["name"]
    services = {one["metadata"]["name"]: one["spec"] for one in objects if one["kind"] == "Service"}
    env = {one["name"]: one.get("value") for one in pod(objects)["containers"][0]["env"]}

    assert pod(objects)["enableServiceLinks"]
    assert [*env].index("POD_NAME") < [*env].index("ETCDSCOPE_PARTNER")
    for own, other in ((0, 1), (1, 0)):
        host = host_of(env["ETCDSCOPE_PARTNER"].replace("$(POD_NAME)", f"{name}-{own}"))
        assert len(host) <= 63
        assert [*services[host]["selector"].values()] == [f"{name}-{other}"]
    assert not any("emptyDir" in volume for volume in pod(objects)["volumes"])


@pytest.mark.parametrize(
    ("nodes", "values", "replicas"),
    [
        ([SERVER, WORKER], {"controlPlane": True}, 1),
        ([SERVER] * 3, {"controlPlane": True}, 2),
        ([SERVER, CORDONED], {"controlPlane": True}, 2),
        ([SERVER, WORKER], {}, 1),
        ([SERVER, WORKER], {"tolerations": [{"operator": "Exists"}]}, 2),
        ([node({}), WORKER], {"nodeSelector": {"disk": "fast"}}, 1),
        ([], {}, 2),
    ],
)
def test_auto_runs_a_pair_where_two_nodes_fit(nodes, values, replicas, tmp_path):
    source = shutil.copytree(CHART, tmp_path / "etcdscope")
    template = source / "templates/_replicas.tpl"
    template.write_text(template.read_text().replace('lookup "v1" "Node" "" ""', ".Values.global"))

    made = chart(ONE | values | {"replicas": "auto", "global": {"items": nodes}}, source=source)

    assert only(made.objects, "StatefulSet")["spec"]["replicas"] == replicas


@pytest.mark.parametrize(
    ("values", "warns"),
    [
        ({}, True),
        ({"shards": 2}, True),
        ({"extraArgs": ["--heartbeat-interval=1m"]}, True),
        ({"extraArgs": ["--heartbeat-file=/run/url"]}, False),
        ({"config": ONE["config"] | {"agent": {"heartbeat": ["https://a.example"]}}}, False),
        ({"config": ONE["config"] | {"agent": {"heartbeat": []}}}, True),
        ({"config": ONE["config"] | {"agent": {"heartbeat-file": ""}}}, True),
        ({"replicas": 2}, False),
    ],
)
def test_the_notes_warn_of_an_agent_that_can_fail_silently(values, warns):
    assert ("nobody is notified" in chart(ONE | values).notes) is warns


def test_the_users_variable_replaces_that_of_the_chart():
    env = [{"name": "TMPDIR", "value": "/var/lib/etcdscope"}]

    objects = chart(ONE | {"env": env}).objects

    assert started(objects, pod(objects))[1] == {"TMPDIR": "/var/lib/etcdscope"}


def test_openshift_chooses_the_ids_and_its_etcd_pods_are_readable():
    objects = chart(with_jobs(ONE) | {"openshift": True}).objects

    for spec in (pod(objects), *job_pods(objects)):
        assert spec["securityContext"]["runAsNonRoot"]
        assert not {"runAsUser", "runAsGroup", "fsGroup"} & spec["securityContext"].keys()
    for account in ("etcdscope", "etcdscope-jobs"):
        rules = [rule for at, rule in rules_by_account(objects)[account] if at == "openshift-etcd"]
        assert [rule["resources"] for rule in rules] == [["pods"]]
    granted = rules_by_account(objects)["etcdscope"]
    (lease,) = (rule for at, rule in granted if at == "openshift-kube-scheduler")
    assert (lease["resources"], lease["resourceNames"]) == (["leases"], ["kube-scheduler"])
