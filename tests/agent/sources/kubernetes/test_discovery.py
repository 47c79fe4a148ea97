"""Where etcd is, by static pods of several kinds of clusters."""

from datetime import timedelta
from pathlib import Path

import msgspec
import pytest
from tests.clients.kubernetes import recorded
from tests.clients.kubernetes.server import TOKEN, FakeKubernetes, serving
from tests.clients.kubernetes.stacked import kubeconfig, server_context

from etcdscope.agent.sources.kubernetes.discovery import (
    KINE_NOTICE,
    MANAGED_NOTICE,
    discover_etcd,
    discover_in_namespace,
)
from etcdscope.agent.sources.kubernetes.opened import Kubernetes
from etcdscope.agent.sources.kubernetes.source import KubernetesSource
from etcdscope.clients.kubernetes import objects
from etcdscope.clients.kubernetes.client import KubernetesClient
from etcdscope.clients.kubernetes.errors import KubernetesError
from etcdscope.clients.kubernetes.kubeconfig import Credentials, KubernetesSettings
from etcdscope.model.records import replace
from etcdscope.model.signal_kubernetes import APISERVER_PREFIX, KUBERNETES
from etcdscope.model.text.formatting import host
from etcdscope.model.values.kubernetes import APISERVER, ETCD, Node, StaticPod
from etcdscope_lab.certificates import Authority


def etcd(node: str, **flags: str) -> StaticPod:
    arguments = tuple((name.replace("_", "-"), value) for name, value in flags.items())
    return StaticPod(ETCD, f"etcd-{node}", node, f"10.0.0.{node[-1]}", flags=arguments)


def apiserver(node: str, servers: str, **flags: str) -> StaticPod:
    arguments = tuple((name.replace("_", "-"), value) for name, value in flags.items())
    return StaticPod(
        APISERVER,
        f"kube-apiserver-{node}",
        node,
        f"10.0.0.{node[-1]}",
        flags=(("etcd-servers", servers), *arguments),
    )


def pki(folder: Path, *names: str) -> dict[str, str]:
    for name in names:
        (folder / f"{name}.crt").write_text("x")
        (folder / f"{name}.key").write_text("x")
    (folder / "ca.crt").write_text("x")
    return {
        "trusted_ca_file": f"{folder}/ca.crt",
        "cert_file": f"{folder}/server.crt",
        "key_file": f"{folder}/server.key",
    }


def test_etcd_is_where_its_pods_advertise_it() -> None:
    found = discover_etcd(
        [etcd(f"n{i}", advertise_client_urls=f"http://10.0.0.{i}:2379") for i in (1, 2)], ()
    )

    assert found.endpoints == ("http://10.0.0.1:2379", "http://10.0.0.2:2379")
    assert found.security is None


@pytest.mark.parametrize(
    ("present", "expected"),
    [
        pytest.param(("server", "healthcheck-client"), "healthcheck-client", id="that of probes"),
        pytest.param(("server",), "server", id="a member's own where there is no other"),
        pytest.param((), "", id="none that may be read"),
    ],
)
def test_the_least_privileged_certificate_is_used(
    tmp_path: Path, present: tuple[str, ...], expected: str
) -> None:
    pod = etcd("n1", advertise_client_urls="https://10.0.0.1:2379", **pki(tmp_path, *present))

    found = discover_etcd([pod], ())

    assert (found.security is None) == (not expected)
    if found.security and found.security.cert:
        assert found.security.cert.stem == expected
    assert any(expected in n for n in found.notices)
    assert bool(found.locked) == (not expected)
    assert list(found.pods) == ["https://10.0.0.1:2379"]


def test_k3s_without_the_role_etcd_has_none() -> None:
    assert (
        discover_etcd((), [Node("n1", ("10.0.0.1",), ("control-plane",), place="k3s")]).missing
        == KINE_NOTICE
    )


async def test_openshift_has_its_etcd_in_a_namespace_of_its_own(tmp_path: Path) -> None:
    api = FakeKubernetes()
    for node in api.lists[recorded.NODES]:
        node["status"]["nodeInfo"]["osImage"] = "Red Hat Enterprise Linux CoreOS 9.6"
    pods = api.lists[recorded.PODS]
    etcd_pods = [p for p in pods if p["metadata"]["name"].startswith("etcd-")]
    for pod in etcd_pods:
        pods.remove(pod)
        pod["metadata"]["namespace"] = "openshift-etcd"
    api.lists["/api/v1/namespaces/openshift-etcd/pods"] = etcd_pods
    async with serving(api):
        config = kubeconfig(tmp_path / "config", api.url, Path(__file__))
        async with Kubernetes(KubernetesSettings(kubeconfig=config), lambda: 0.0) as kubernetes:
            found = await kubernetes.find(5.0)

    assert {pod.namespace for pod in found.pods.values()} == {"openshift-etcd"}


def test_a_metrics_listener_on_loopback_is_not_used() -> None:
    url = "https://10.0.0.1:2379"
    on_loopback = etcd("n1", advertise_client_urls=url, listen_metrics_urls="http://127.0.0.1:2381")
    on_node_address = etcd(
        "n1", advertise_client_urls=url, listen_metrics_urls="http://10.0.0.1:2381"
    )

    assert discover_etcd([on_loopback], ()).metrics == {}
    assert discover_etcd([on_node_address], ()).metrics == {url: "http://10.0.0.1:2381"}


@pytest.mark.parametrize(("host", "everywhere"), [("10.0.0.1", "0.0.0.0"), ("[fd00::1]", "[::]")])
def test_a_listener_on_all_addresses_is_used_if_the_client_port_has_no_http(host, everywhere):
    url = f"https://{host}:2379"
    flags = {"advertise_client_urls": url, "listen_metrics_urls": f"https://{everywhere}:9978"}
    split = etcd("n1", listen_client_http_urls=f"https://{everywhere}:2381", **flags)

    assert discover_etcd([split], ()).pages == {url: f"https://{host}:2381"}
    assert discover_etcd([split], ()).metrics == {url: f"https://{host}:2381"}
    assert discover_etcd([etcd("n1", **flags)], ()).metrics == {}


def test_without_pods_of_etcd_it_is_what_the_api_servers_dial() -> None:
    """A loopback of theirs is their node, as seen from here."""
    found = discover_etcd(
        [apiserver("n1", "https://127.0.0.1:2379"), apiserver("n2", "https://e:2379")], ()
    )

    assert found.endpoints == ("https://10.0.0.1:2379", "https://e:2379")


def test_with_a_config_file_the_nodes_with_the_etcd_role_are_used() -> None:
    nodes = [Node("n1", ("10.0.0.1",), ("etcd",)), Node("n2", ("fd00::2",), ("control-plane",))]

    assert discover_etcd([etcd("n1", config_file="/x")], nodes).endpoints == (
        "https://10.0.0.1:2379",
    )


def test_a_cluster_without_a_visible_control_plane_is_reported_as_managed() -> None:
    found = discover_etcd((), (Node("w1", ("10.0.0.9",), ()),))

    assert (found.endpoints, found.missing) == ((), MANAGED_NOTICE)


async def test_the_api_servers_of_the_recorded_cluster_are_discovered() -> None:
    api = FakeKubernetes(lists=recorded.healthy(recorded.RECORDED_AT))
    async with serving(api), KubernetesClient(Credentials(server=api.url, token=TOKEN)) as client:
        source = KubernetesSource(client, lambda: recorded.RECORDED_AT)
        await source.pods()
        servers = source.apiservers()
        await source.aclose()

    assert servers == {f"cp-{i}": f"https://127.0.1.1{i}:6443" for i in (1, 2, 3)}


async def test_without_tls_only_the_server_of_the_kubeconfig_is_asked(tmp_path: Path) -> None:
    """Any pod can call itself an API server, and would get the credentials."""
    api = FakeKubernetes(lists=recorded.healthy(recorded.RECORDED_AT))
    async with serving(api):
        (ca := tmp_path / "ca.crt").write_text("none")
        settings = KubernetesSettings(kubeconfig=kubeconfig(tmp_path / "config", api.url, ca))
        async with Kubernetes(settings, lambda: recorded.RECORDED_AT) as kubernetes:
            await kubernetes.find(5.0)
            sources = [*kubernetes.sources()]

    assert sources == [KUBERNETES, f"{APISERVER_PREFIX}{host(api.url)}"]


async def test_a_node_that_calls_itself_an_api_server_gets_no_token(tmp_path: Path) -> None:
    """With serverTLSBootstrap, a node has a certificate of the cluster's CA for its address."""
    cluster, address, day = Authority(tmp_path / "pki"), ["127.0.0.1"], timedelta(days=1)
    node = server_context(cluster.issue("worker-1", address, day))
    real = server_context(cluster.issue("kubernetes.default.svc", address, day))
    login = Credentials(server="https://127.0.0.1:1", ca_file=cluster.ca, token=TOKEN)
    async with (
        serving(FakeKubernetes(), context=node) as impostor,
        serving(FakeKubernetes(), context=real) as apiserver,
        KubernetesClient(login) as client,
    ):
        status, _ = await client.get("/readyz", server=apiserver.url)
        with pytest.raises(KubernetesError, match="not trusted"):
            await client.get("/readyz", server=impostor.url)

    assert (status, impostor.asked) == (200, [])


@pytest.mark.parametrize(
    "url", ["unix://x", "http://x:" + "9" * 5000, "http://[fe80::1%$(id)]:2379"], ids=len
)
def test_a_pod_that_advertises_nonsense_hides_no_other(url: str) -> None:
    good = "http://10.0.0.2:2379"

    found = discover_etcd(
        [etcd("n1", advertise_client_urls=url), etcd("n2", advertise_client_urls=good)], ()
    )

    assert found.endpoints == (good,)


def test_the_etcd_for_events_is_a_cluster_of_its_own() -> None:
    overrides = "/events#http://127.0.0.1:2383,events.k8s.io/events#http://127.0.0.1:2383"
    overrides += ",coordination.k8s.io/leases#http://127.0.0.1:2383,/pods#http://127.0.0.1:2379"
    pods = []
    for node in ("n1", "n2"):
        main, events = (
            etcd(node, advertise_client_urls=f"http://10.0.0.{node[-1]}:{port}")
            for port in (2379, 2383)
        )
        pods += [main, replace(events, name=f"etcd-events-{node}", manifest="etcd-events")]
        pods.append(apiserver(node, "http://127.0.0.1:2379", etcd_servers_overrides=overrides))

    found = discover_etcd(pods, ())

    assert found.endpoints == ("http://10.0.0.1:2379", "http://10.0.0.2:2379")
    assert [*found.overrides] == ["events"]
    assert {url: pod.name for url, pod in found.overrides["events"].pods.items()} == {
        "http://10.0.0.1:2383": "etcd-events-n1",
        "http://10.0.0.2:2383": "etcd-events-n2",
    }


def bitnami(release: str) -> StaticPod:
    """Return a pod as Bitnami's chart writes it."""
    own = f"$(MY_POD_NAME).{release}-headless.shop.svc.cluster.local"
    variables = {
        "ETCD_NAME": "$(MY_POD_NAME)",
        "ETCD_DATA_DIR": "/bitnami/etcd/data",
        "ETCD_ADVERTISE_CLIENT_URLS": f"http://{own}:2379,http://{release}.shop.svc:2379",
        "ETCD_ROOT_PASSWORD": "hunter2",
        "ETCD_INITIAL_CLUSTER_TOKEN": "hunter2",
        "LICENSE": "hunter2",
    }
    env = [{"name": "MY_POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}]
    container = {
        "name": "etcd",
        "env": [*env, *({"name": name, "value": value} for name, value in variables.items())],
        "volumeMounts": [{"name": "data", "mountPath": "/bitnami/etcd"}],
    }
    owners = [{"kind": "StatefulSet", "name": release}]
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": f"data-{release}-0"}}
    item = {
        "metadata": {"name": f"{release}-0", "namespace": "shop", "ownerReferences": owners},
        "spec": {"containers": [container], "volumes": [volume]},
    }
    return objects.static_pod(msgspec.convert(item, objects.PodObject))


def test_a_namespace_gives_one_etcd_that_is_configured_by_variables() -> None:
    pods = [etcd("n1", advertise_client_urls="http://10.0.0.1:2379"), bitnami("b"), bitnami("a")]

    found = discover_in_namespace(pods, "shop")

    (pod,) = found.pods.values()
    assert found.endpoints == ("http://a-0.a-headless.shop.svc.cluster.local:2379",)
    assert (pod.platform, pod.statefulset, pod.claim) == ("bitnami", "a", "data-a-0")
    assert "hunter2" not in repr(pod)
    assert "--endpoints http://b-0.b-headless" in found.left_out[0]
    assert discover_etcd(pods, ()).endpoints == ("http://10.0.0.1:2379",)
