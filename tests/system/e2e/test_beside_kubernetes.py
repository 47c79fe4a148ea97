"""An application's etcd, or that for Events, is not taken for the main one of a real API server."""

from base64 import b64encode

import pytest
import yaml
from tests.system.e2e.agents import configured
from tests.system.e2e.commands import run
from tests.system.tools.undelete.control_plane import control_plane

from etcdscope.model.records import replace
from etcdscope.model.text.addresses import split_url
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [pytest.mark.system, pytest.mark.etcd]

SPEC = LabSpec(members=3, version="3.5", network="loopback")
OF_THE_CONTROL_PLANE = ("/etc/kubernetes", "delete node", "kubeadm", "In Kubernetes")


@pytest.fixture
async def plane(tmp_path):
    """A control plane with the node and the pod that kubeadm would give its etcd."""
    async with control_plane(tmp_path, controllers=False) as started:
        member = started.lab.member("m1")
        role = {"node-role.kubernetes.io/control-plane": ""}
        status = {"addresses": [{"type": "InternalIP", "address": member.address}]}
        node = {"metadata": {"name": "m1", "labels": role}, "status": status}
        await started.send("POST", "/api/v1/nodes", node)
        command = ["etcd", "--name=m1", f"--advertise-client-urls={member.client_url}"]
        labels = {"component": "etcd", "tier": "control-plane"}
        await add_pod(
            started, "kube-system", {"name": "etcd-m1", "labels": labels}, command=command
        )
        await started.send("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        yield started


async def add_pod(plane, namespace, metadata, **container):
    path = f"/api/v1/namespaces/{namespace}"
    if not await plane.get(f"{path}/serviceaccounts/default"):
        await plane.send("POST", f"{path}/serviceaccounts", {"metadata": {"name": "default"}})
    spec = {"nodeName": "m1", "containers": [{"name": "etcd", "image": "etcd", **container}]}
    await plane.send("POST", f"{path}/pods", {"metadata": metadata, "spec": spec})


async def add_chart(plane, lab):
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "shop-etcd", "uid": "1"}
    for index, member in enumerate(lab.members):
        variables = {
            "ETCD_ADVERTISE_CLIENT_URLS": member.client_url,
            "ETCD_DATA_DIR": "/bitnami/etcd/data",
            "ETCD_ROOT_PASSWORD": "not-to-be-shown",
        }
        env = [{"name": name, "value": value} for name, value in variables.items()]
        metadata = {"name": f"shop-etcd-{index}", "ownerReferences": [owner]}
        await add_pod(plane, "shop", metadata, env=env)


async def causes(plane, *flags):
    ran = await run("check", "--json", "--for", "1s", "--kubeconfig", plane.kubeconfig, *flags)
    assert not [text for text in (*OF_THE_CONTROL_PLANE, "not-to-be-shown") if text in ran.told]
    assert "Kubernetes" not in ran.json["summary"]
    assert "apiservers" not in {sign["name"] for sign in ran.json["vital_signs"]}
    return {one["cause"] for one in ran.json["incidents"] if one["severity"] != "info"}


async def test_its_lost_quorum_says_nothing_about_kubernetes(plane):
    async with Lab.start(SPEC) as lab:
        await lab.member("m2").kill()
        await lab.member("m3").kill()

        assert await causes(plane, "--endpoints", ",".join(lab.endpoints)) == {"quorum-lost"}


@pytest.mark.live
async def test_it_is_judged_alone_in_every_state_by_its_endpoints_and_by_its_namespace(plane):
    empty = await run("check", "--kubeconfig", plane.kubeconfig, "-n", "shop")
    assert empty.code == 3
    assert "The namespace shop has no pod with a container named etcd" in empty.told
    async with Lab.start(SPEC) as lab:
        await add_chart(plane, lab)
        for killed, expected in (("", set()), ("m2", {"member-down"}), ("m3", {"quorum-lost"})):
            if killed:
                await lab.member(killed).kill()
            for flags in (("--endpoints", ",".join(lab.endpoints)), ("-n", "shop")):
                assert await causes(plane, *flags) == expected, flags


@pytest.mark.live
async def test_an_etcd_with_older_keys_of_kubernetes_is_still_compared(plane):
    async with Lab.start(replace(SPEC, members=1)) as lab:
        await lab.call("kv/put", key=b64encode(b"/registry/namespaces/default").decode())
        flags = ("--kubeconfig", plane.kubeconfig, "--endpoints", lab.endpoints[0])

        ran = await run("check", "--json", *flags)

    assert "apiserver-view-differs" in {incident["cause"] for incident in ran.json["incidents"]}


@pytest.fixture
async def with_events(tmp_path):
    """A control plane, and the etcd in its --etcd-servers-overrides."""
    async with Lab.start(SPEC) as events, Lab.start(replace(SPEC, members=1)) as main:
        overrides = f"--etcd-servers-overrides=/events#{';'.join(events.endpoints)}"
        storage = main, main.endpoints[0], None
        async with control_plane(
            tmp_path, storage=storage, controllers=False, flags=[overrides]
        ) as started:
            address = split_url(
                yaml.safe_load(started.kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
            )
            command = ["kube-apiserver", f"--etcd-servers={main.endpoints[0]}", overrides]
            command += [f"--advertise-address={address.hostname}", f"--secure-port={address.port}"]
            metadata = {"name": "kube-apiserver-m1", "labels": {"tier": "control-plane"}}
            await add_pod(started, "kube-system", metadata, name="kube-apiserver", command=command)
            yield started, events


@pytest.mark.live
async def test_the_etcd_for_events_is_monitored_under_its_own_name(with_events, tmp_path):
    plane, events = with_events
    flags = ("--kubeconfig", plane.kubeconfig, "--data-dir", tmp_path / "data")
    checked = await run("check", "--for", "0", "--kubeconfig", plane.kubeconfig)
    assert f"etcdscope check --endpoints {','.join(events.endpoints)}" in checked.out

    async with configured(*flags) as agent:

        def of_events(*kinds, cause=""):
            lines = agent.run.events(*kinds, cause=cause)
            return [line for line in lines if line.get("cluster_name") == "events"]

        await agent.run.until(
            lambda: [one for one in of_events("verdict") if one["verdict"] == "ok"]
        )
        assert len((await agent.check())["members"]) == 1
        await events.member("m2").kill()
        await events.member("m3").kill()
        await agent.run.until(lambda: of_events("opened", "changed", cause="quorum-lost"))
        checked = await run("check", "--kubeconfig", plane.kubeconfig)
        assert "Kubernetes cannot save changes" not in f"{agent.run}{checked.told}"
        lost = of_events("opened", "changed", cause="quorum-lost")[-1]
        await agent.run.end()
    assert await causes(plane, "--endpoints", ",".join(events.endpoints)) == {"quorum-lost"}

    async with configured(*flags) as agent:
        await agent.run.until(lambda: of_events("verdict"))
        incidents = (await agent.ask("/clusters/events/check"))["incidents"]
        assert lost["incident"] in {incident["incident"] for incident in incidents}
