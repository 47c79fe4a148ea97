"""The pods can be scheduled, resolve names and reach their receivers on common distributions."""

import pytest
from tests.system.deploy.objects import KUSTOMIZE, chart, kustomized, only, pod

pytestmark = pytest.mark.etcd
ENDPOINTS = {"endpoints": ["https://10.0.0.1:2379"]}
CONFIG = {"clusters": {"prod": ENDPOINTS}}
RESTRICTED = {"etcdCidrs": ["10.0.0.0/24"], "apiServerCidrs": ["10.0.1.0/24"]}
ALWAYS_OPEN = {53, 5353, 9093}


def open_ports(objects, protocol="TCP"):
    """Return the ports that the agent may reach at any address."""
    rules = [rule for rule in only(objects, "NetworkPolicy")["spec"]["egress"] if "to" not in rule]
    return {one["port"] for rule in rules for one in rule["ports"] if one["protocol"] == protocol}


def test_control_plane_nodes_are_selected_whatever_the_value_of_their_label():
    job = {"enabled": True, **ENDPOINTS}
    values = {"controlPlane": True, "replicas": 2, "defrag": job, "backup": job | {"claim": "b"}}
    objects = chart({"config": CONFIG, **values}).objects
    jobs = [one["spec"]["jobTemplate"] for one in objects if one["kind"] == "CronJob"]
    pods = [pod(objects), pod(kustomized(KUSTOMIZE / "overlays" / "kubeadm"))]
    pods += [one["spec"]["template"]["spec"] for one in jobs]
    exists = {"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}

    assert len(pods) == 4
    assert "podAntiAffinity" in pods[0]["affinity"]
    for spec in pods:
        nodes = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        assert nodes == {"nodeSelectorTerms": [{"matchExpressions": [exists]}]}
        assert not spec.get("nodeSelector")


@pytest.mark.parametrize(
    ("config", "arguments", "ports"),
    [
        ({"agent": {"external-url": "https://page.example", "workers": 2}}, [], set()),
        ({"agent": {"smtp": "smtp://mail"}}, [], {587}),
        ({"agent": {"smtp": "mail:25", "heartbeat": ["https://ping/a"]}}, [], {25, 443}),
        ({"agent": {"webhook": ["http://[fd00::1]", "http://b:8080/c"]}}, [], {80, 8080}),
        ({"receivers": {"pager": {"pagerduty-key-file": "/key"}}}, [], {443}),
        ({"receivers": {"a": {"teams-file": "/a"}, "b": {"smtp": "smtps://b"}}}, [], {443, 465}),
        ({}, ["--smtp", "mail", "--remote-write=http://prometheus:9090/write"], {587, 9090}),
    ],
)
def test_the_policy_opens_the_ports_of_the_receivers_and_no_others(config, arguments, ports):
    values = {"config": CONFIG | config, "extraArgs": arguments, "networkPolicy": RESTRICTED}

    assert open_ports(chart(values).objects) == ALWAYS_OPEN | ports


def test_a_configuration_in_a_secret_gets_the_usual_ports_and_a_note():
    rendered = chart({"configSecret": "config", "networkPolicy": RESTRICTED})

    assert open_ports(rendered.objects) == ALWAYS_OPEN | {443, 465, 587}
    assert open_ports(rendered.objects, "UDP") == {53, 5353}
    assert "networkPolicy.extraEgress" in rendered.notes


def test_receivers_can_be_restricted_to_addresses():
    policy = RESTRICTED | {"receiverCidrs": ["10.0.2.0/24"]}
    rendered = chart({"configSecret": "config", "networkPolicy": policy})

    assert open_ports(rendered.objects) == ALWAYS_OPEN
