"""Values that a released chart took produce the same objects today, apart from the changes here.

tests/recorded/charts/ has the chart of each release.
"""

import json
import shutil
import tarfile

import pytest
import yaml
from tests.system.deploy.objects import (
    CHART,
    ROOT,
    chart,
    configuration,
    is_partner_service,
    only,
    pod,
    pods,
    started,
)
from tests.system.deploy.test_rendered import CONFIG_SECRET, FULL, PAGE, PLAIN, SHARDS

from etcdscope.agent.sources.kubernetes import list_clients

pytestmark = [pytest.mark.etcd, pytest.mark.slow]

RELEASED = sorted((ROOT / "tests/recorded/charts").glob("*.tgz"))
JOB = {"enabled": True, "endpoints": ["https://10.0.0.1:2379"]}
OTHER_JOB = JOB | {"clientSecret": "", "envSecret": "root", "extraArgs": ["--name=a"]}
VALUES = {
    "plain": PLAIN,
    "shards": SHARDS,
    "web-ui": PAGE,
    "jobs": FULL | {"backup": JOB | {"claim": "backups"}, "defrag": JOB},
    "other-jobs": CONFIG_SECRET
    | {"backup": OTHER_JOB | {"s3": "s3://b", "serviceAccount": "s3"}, "defrag": OTHER_JOB},
}


def add_http_port_of_talos(objects):
    metrics, talos = ({"port": port, "protocol": "TCP"} for port in (2381, 2383))
    policies = (one for one in objects if one["kind"] == "NetworkPolicy")
    for rule in (rule for policy in policies for rule in policy["spec"].get("egress", ())):
        ports = rule.get("ports", [])
        if metrics in ports and talos not in ports:
            ports.insert(ports.index(metrics) + 1, talos)


def add_access_to_culprits(objects):
    talos, kubelet = ({"port": port, "protocol": "TCP"} for port in (2383, 10250))
    for one in objects:
        if one["kind"] == "ClusterRole":
            metrics = {"apiGroups": [""], "resources": ["nodes/metrics"], "verbs": ["get"]}
            one["rules"].insert(-1, metrics)
            one["rules"][-1]["nonResourceURLs"].append(list_clients.PATH)
        if one["kind"] == "NetworkPolicy":
            for ports in (rule.get("ports", []) for rule in one["spec"].get("egress", ())):
                if talos in ports:
                    ports.insert(ports.index(talos) + 1, kubelet)


def add_leases_of_controllers(objects):
    roles = (one for one in objects if one["kind"] == "Role")
    for role in (one for one in roles if one["metadata"]["namespace"] == "kube-system"):
        if role["rules"][0]["resources"] == ["pods"] and "watch" in role["rules"][0]["verbs"]:
            role["rules"].append(
                {
                    "apiGroups": ["coordination.k8s.io"],
                    "resources": ["leases"],
                    "resourceNames": ["kube-scheduler", "kube-controller-manager"],
                    "verbs": ["list", "watch"],
                }
            )


def move_temporary_files(objects):
    spec = pod(objects)
    (container,) = spec["containers"]
    for listed in (spec["volumes"], container["volumeMounts"]):
        listed[:] = [one for one in listed if one["name"] != "tmp"]
    container["env"] = [{"name": "TMPDIR", "value": "/dev/shm"}]


def connect_the_pair(objects):
    spec, policy = pod(objects), only(objects, "NetworkPolicy")["spec"]
    spec["enableServiceLinks"] = True
    spec["containers"][0]["env"] += [
        {"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
        {"name": "ETCDSCOPE_PARTNER", "value": "http://$(POD_NAME)-partner:2390"},
    ]
    agents, ports = [{"podSelector": policy["podSelector"]}], [{"port": 2390, "protocol": "TCP"}]
    policy["ingress"].append({"from": agents, "ports": ports})
    policy["egress"].insert(-1, {"to": agents, "ports": ports})


def comparable(objects):
    """Return the configuration, all granted rules, and the other objects as a kubelet runs them.

    Which account has a rule, and which object holds a value, has changed since 0.7.0.
    """
    config = None
    for spec in pods(objects):
        (container,) = spec["containers"]
        container["args"], container["env"] = started(objects, spec)
        for volume in (one for one in spec.get("volumes", ()) if one["name"] == "config"):
            if volume.pop("configMap", None):
                config = only(objects, "ConfigMap")["data"]["etcdscope.toml"]
            elif volume["secret"]["secretName"] == "etcdscope-values":
                config = configuration(objects)
                del volume["secret"]
    spec = pod(objects)
    for listed in (spec["volumes"], spec["containers"][0]["volumeMounts"]):
        listed[:] = [one for one in listed if one["name"] != "kubelet-token"]
    del only(objects, "StatefulSet")["spec"]["template"]["metadata"]["annotations"]
    rules = {
        json.dumps([one["metadata"].get("namespace"), rule])
        for one in objects
        for rule in one.get("rules", ())
    }
    moved = ("ConfigMap", "Secret", "ServiceAccount", "Role", "RoleBinding")
    return config, rules, [one for one in objects if not one["kind"].endswith(moved)]


def remove_access_to_kubernetes(objects):
    objects[:] = [one for one in objects if "rules" not in one]
    pod(objects)["automountServiceAccountToken"] = False


@pytest.mark.parametrize("values", VALUES.values(), ids=VALUES)
@pytest.mark.parametrize("released", RELEASED, ids=lambda path: path.stem)
def test_objects_are_unchanged(released, values, tmp_path):
    today = shutil.copytree(CHART, tmp_path / "etcdscope")
    with tarfile.open(released) as archive:
        old = {
            name: archive.extractfile(f"etcdscope/{name}").read()
            for name in ("Chart.yaml", "values.yaml")
        }
    version = {key: yaml.safe_load(old["Chart.yaml"])[key] for key in ("version", "appVersion")}
    described = yaml.safe_load((CHART / "Chart.yaml").read_text()) | version
    (today / "Chart.yaml").write_text(yaml.safe_dump(described))
    expected = chart(values, source=released).objects
    predates_pairs = version["version"] in ("0.3.0", "0.4.0")
    if predates_pairs:
        add_http_port_of_talos(expected)
        move_temporary_files(expected)
        if values.get("replicas") == 2:
            connect_the_pair(expected)
    if version["version"] in ("0.3.0", "0.4.0", "0.5.0", "0.6.0"):
        add_access_to_culprits(expected)
        add_leases_of_controllers(expected)
    if "configSecret" not in values:  # all their clusters have endpoints
        remove_access_to_kubernetes(expected)
    expected = comparable(expected)

    def upgraded():
        objects = chart(values, source=today).objects
        return comparable(
            [one for one in objects if not (predates_pairs and is_partner_service(one))]
        )

    assert upgraded() == expected

    # `helm upgrade --reuse-values` also keeps the old defaults, and gets none of the new ones.
    (today / "values.yaml").write_bytes(old["values.yaml"])
    assert upgraded() == expected
