"""What the CronJobs inherit, and the values for the environment, the Service and the policy."""

from pathlib import Path

import kubernetes_validate
import pytest
import yaml
from tests.system.deploy.objects import Refused, chart, only, pod, rules_by_account, started
from tests.system.kubeadm.manual import blocks

from etcdscope.cli.command_tree import app

pytestmark = [pytest.mark.etcd, pytest.mark.slow]

ONE = {"config": {"clusters": {"prod": {"in-cluster": True}}}}
TWO = {
    "config": {"clusters": {"prod": {"in-cluster": True}, "test": {"endpoints": ["a:2379"]}}},
    "etcdClientSecrets": ["prod", "test"],
}


def with_jobs(values, **job):
    job["enabled"] = True
    return values | {"backup": job | {"claim": "backups"}, "defrag": job}


def job_pods(objects):
    jobs = [one for one in objects if one["kind"] == "CronJob"]
    assert len(jobs) == 2
    for job in jobs:
        kubernetes_validate.validate(job, "1.27", strict=True)
    return [job["spec"]["jobTemplate"]["spec"]["template"]["spec"] for job in jobs]


def mounted(spec):
    volumes = {volume["name"]: volume for volume in spec["volumes"]}
    mounts = spec["containers"][0]["volumeMounts"]
    return {mount["mountPath"]: volumes.get(mount["name"]) for mount in mounts}


def cluster_flags(spec):
    return app.parse_args(spec["containers"][0]["args"])[1].arguments["cluster"]


@pytest.mark.parametrize(
    ("values", "cluster", "uses_kubernetes"),
    [
        (ONE, "", True),
        (TWO, "prod", True),
        (TWO, "test", False),
        ({"configSecret": "c"}, "x", True),
    ],
)
def test_jobs_get_the_configuration_and_certificates_of_the_agent(values, cluster, uses_kubernetes):
    objects = chart(with_jobs(values, cluster=cluster)).objects

    for spec in job_pods(objects):
        flags = cluster_flags(spec)
        assert str(flags.config) == "/etc/etcdscope/etcdscope.toml"
        assert (flags.cluster or "", flags.endpoints, flags.cert) == (cluster, None, None)
        for path in ("/etc/etcdscope", "/run/etcdscope/etcd"):
            assert mounted(spec)[path] == mounted(pod(objects))[path]
        assert spec["automountServiceAccountToken"] is uses_kubernetes
        assert spec.get("serviceAccountName") == ("etcdscope-jobs" if uses_kubernetes else None)


def test_a_job_may_have_its_own_certificate_and_account():
    values = with_jobs(ONE, clientSecret="root")
    values["backup"]["serviceAccount"] = "s3"

    objects = chart(values).objects

    for spec in job_pods(objects):
        folder = cluster_flags(spec).cert.removesuffix("/tls.crt")
        assert mounted(spec)[folder]["secret"]["secretName"] == "root"
    rules = rules_by_account(objects)
    assert rules["s3"] == rules["etcdscope-jobs"] != rules["etcdscope"]


def test_without_the_charts_roles_the_jobs_share_the_account_of_the_agent():
    objects = chart(with_jobs(ONE) | {"rbac": {"create": False}}).objects

    assert {spec["serviceAccountName"] for spec in job_pods(objects)} == {"etcdscope"}
    assert rules_by_account(objects) == {}


def test_the_proxy_of_the_manual_reaches_every_pod_and_the_policy():
    extra = yaml.safe_load(blocks("Other values of the chart", "yaml")[0])

    objects = chart(with_jobs(ONE) | extra).objects

    for spec in (pod(objects), *job_pods(objects)):
        environ = started(objects, spec)[1]
        environ.pop("TMPDIR", None)
        assert environ == {one["name"]: one["value"] for one in extra["env"]}
        assert mounted(spec)["/etc/proxy"] == extra["extraVolumes"][0]
    rules = only(objects, "NetworkPolicy")["spec"]["egress"]
    assert {"ports": [{"port": 3128, "protocol": "TCP"}]} in rules


@pytest.mark.parametrize(
    ("settings", "ports"),
    [
        ({"node-exporter": {"m1": "http://a:9100#/data", "m2": "https://b"}}, {9100, 443}),
        ({"node-exporter": ["m1=http://[::1]:9101/metrics"]}, {9101}),
        ({"metrics-url": "http://{host}:2390", "http-url": ["a:1=https://b:2382"]}, {2390, 2382}),
        ({"endpoints": "a:4001,https://b:4002/,https://c,d:2379"}, {4001, 4002}),
    ],
)
def test_the_policy_opens_the_ports_that_a_cluster_names(settings, ports):
    objects = chart({"config": {"clusters": {"prod": settings}}}).objects

    opened = [one["port"] for one in only(objects, "NetworkPolicy")["spec"]["egress"][0]["ports"]]

    assert sorted(opened) == sorted({2379, 2380, 2381, 2383, 10250} | ports)


def test_a_node_port_admits_the_readers_by_their_own_address():
    exposed = {"service": {"type": "NodePort", "nodePort": 32390}}

    made = chart(ONE | exposed | {"networkPolicy": {"readerCidrs": ["10.0.8.0/24"]}})

    service = only(made.objects, "Service")["spec"]
    assert (service["ports"][0]["nodePort"], service["externalTrafficPolicy"]) == (32390, "Local")
    (rule,) = only(made.objects, "NetworkPolicy")["spec"]["ingress"]
    assert {"ipBlock": {"cidr": "10.0.8.0/24"}} in rule["from"]
    assert "readerCidrs" not in made.notes
    assert "readerCidrs" in chart(ONE | exposed).notes


@pytest.mark.parametrize(
    ("values", "why"),
    [
        (with_jobs(TWO), "cluster: name one of prod, test"),
        (with_jobs(ONE, cluster="test"), "cluster: name one of prod"),
        (with_jobs(ONE, cluster="prod", endpoints=["a:2379"]), "set either"),
        (ONE | {"service": {"nodePort": 32390}}, "service.type=NodePort"),
        (ONE | {"service": {"type": "NodePort"}, "shards": 2}, "shards"),
    ],
)
def test_ambiguous_values_are_refused(values, why):
    with pytest.raises(Refused, match=why):
        chart(values)


def test_with_tls_every_client_uses_https_and_a_name_from_the_notes():
    values = {"tls": {"secret": "serving"}, "replicas": 2, "serviceMonitor": {"enabled": True}}

    made = chart(ONE | values)

    spec = pod(made.objects)
    arguments, environ = started(made.objects, spec)
    agent = app.parse_args(arguments)[1].arguments["agent"]
    for file in (agent.listen_cert, agent.listen_key, Path(environ["SSL_CERT_FILE"])):
        assert mounted(spec)[str(file.parent)]["secret"]["secretName"] == "serving"
    probes = [one for name, one in spec["containers"][0].items() if name.endswith("Probe")]
    assert [one["httpGet"]["scheme"] for one in probes] == ["HTTPS"] * 3
    (scrape,) = only(made.objects, "ServiceMonitor")["spec"]["endpoints"]
    assert scrape["scheme"] == "https"
    assert environ["ETCDSCOPE_PARTNER"] == "https://<metadata.name>-partner:2390"
    assert environ["ETCDSCOPE_AGENT"] == "https://localhost:2390"
    names = f"localhost, {scrape['tlsConfig']['serverName']}, etcdscope-0-partner, etcdscope-1-"
    assert names in made.notes
    assert "http://" not in made.notes
