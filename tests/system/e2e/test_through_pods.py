"""A kubeconfig and no certificate: etcd is asked through its own pods."""

import asyncio
import json
import os
import signal
import socket
from collections.abc import AsyncIterator
from pathlib import Path
from shutil import which
from typing import Any
from urllib.parse import urlsplit

import pytest
import pytest_asyncio
from tests.clients.kubernetes.kubelet import UNAUTHORIZED
from tests.clients.kubernetes.recorded import PODS
from tests.clients.kubernetes.server import FakeKubernetes
from tests.clients.kubernetes.stacked import (
    flags,
    kubelets,
    kubernetes,
    only_in_pods,
    outside_of_pods,
)
from tests.deadline import until
from tests.system.e2e.commands import ENVIRONMENT, PROGRAM, assert_pages, run, running

from etcdscope.clients.etcd.http import HttpClient
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.programs import find

pytestmark = [pytest.mark.live, pytest.mark.etcd, pytest.mark.asyncio(loop_scope="module")]
Stacked = tuple[FakeKubernetes, Path, Lab]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def stacked(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Stacked]:
    spec = LabSpec(
        members=3,
        version="3.5",
        network="loopback",
        tls=True,
        metrics_listener=True,
        load=LoadSpec(rate=20),
        quota_bytes=16 << 20,
    )
    folder = tmp_path_factory.mktemp("kubernetes")
    async with Lab.start(spec) as lab, kubernetes(folder, lab) as (api, config):
        only_in_pods(api, lab)
        renewing = asyncio.create_task(kubelets(api))
        yield api, config, lab
        renewing.cancel()
        await asyncio.gather(renewing, return_exceptions=True)


def causes(checked: dict[str, Any]) -> dict[str, str]:
    """Return the member of each incident that is no note, by cause."""
    serious = (i for i in checked["incidents"] if i["severity"] != "info")
    return {i["cause"]: i["subject"].get("member", "") for i in serious}


async def checked(config: Path, *flags: str) -> dict[str, Any]:
    return (await run("check", "--json", "--kubeconfig", config, *flags)).json


def all_reachable(found: dict[str, Any]) -> bool:
    return [m["reachable"] for m in found["members"]] == [True] * 3


async def test_a_healthy_cluster_is_healthy(stacked: Stacked) -> None:
    found = await checked(stacked[1])

    assert "3 of 3 API servers ready" in found["summary"]
    assert all_reachable(found)
    assert causes(found) == {}


async def test_a_member_is_asked_from_another_pod_if_its_loopback_is_blocked(
    stacked: Stacked,
) -> None:
    api, config, _ = stacked
    (pod,) = (one for one in api.lists[PODS] if one["metadata"]["name"] == pod_of("m3"))
    container, flag = pod["spec"]["containers"][0], "--listen-client-urls="
    command = container["command"]
    with socket.create_server(("127.0.0.1", 0)) as silent:
        blocked = f"{flag}https://127.0.0.1:{silent.getsockname()[1]},"
        container["command"] = [word.replace(flag, blocked) for word in command]
        try:
            found = await checked(config)
        finally:
            container["command"] = command

    assert sorted(m["role"] for m in found["members"]) == ["follower", "follower", "leader"]
    assert not {"status", "members"} & {spot["source"] for spot in found["blind_spots"]}
    assert (found["verdict"], causes(found)) == ("ok", {})


async def test_kubernetes_before_1_30_speaks_the_older_protocol(
    stacked: Stacked, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.clients.kubernetes.kubelet.EXEC", ("v4.channel.k8s.io",))

    assert any(m["db_bytes"] for m in (await checked(stacked[1]))["members"])


async def test_a_balancer_may_lead_to_an_api_server_without_etcd(stacked: Stacked) -> None:
    api, config, _ = stacked
    api.balanced = True
    try:
        assert all_reachable(await checked(config))
    finally:
        api.balanced = False


@pytest.mark.parametrize(
    ("right", "command"),
    [
        ("pods", "check"),
        ("pods/exec", "check"),
        ("pods/portforward", "check"),
        ("pods/log", "logs"),
    ],
)
async def test_a_right_that_is_missing_is_named(stacked: Stacked, right: str, command: str) -> None:
    api, config, _ = stacked
    api.denied = {right}
    try:
        ran = await run(command, "-n", "kube-system", "--kubeconfig", config)
    finally:
        api.denied = set()

    said = " ".join(ran.told.split())
    assert f'a Role in kube-system: {{apiGroups: [""], resources: [{right}]' in said


async def test_a_pod_of_our_own_asks_an_etcd_that_runs_in_none(stacked: Stacked) -> None:
    api, config, _ = stacked
    api.created.clear()
    with outside_of_pods(api):
        assert all_reachable(await checked(config, "--debug-pod"))
        left = [p for p in api.lists[PODS] if p in api.created]

    assert [pod["spec"]["nodeName"] for pod in api.created[:3]] == ["cp-1", "cp-2", "cp-3"]
    assert not left


@pytest.mark.parametrize("signum", [signal.SIGINT, signal.SIGHUP])
async def test_the_pod_is_deleted_whatever_ends_us(
    stacked: Stacked, signum: signal.Signals
) -> None:
    api, config, _ = stacked
    api.created.clear()
    with outside_of_pods(api):
        async with running("watch", "--debug-pod", "--kubeconfig", config) as watch:
            await until(lambda: len(api.created) == 3)
            await watch.end(signum)
        left = [p for p in api.lists[PODS] if p in api.created]

    assert not left


async def test_objects_are_counted_by_the_api_server(stacked: Stacked) -> None:
    ran = await run("registry", "--json", "--kubeconfig", stacked[1])

    assert ran.code == 0, ran.told
    assert ran.json["resource"][0]["resource"] == "pods"
    assert "Counted by the API server" in ran.json["notes"][0]


async def test_logs_of_the_pods_are_summarized(stacked: Stacked) -> None:
    ran = await run("logs", "-n", "kube-system", "--json", "--kubeconfig", stacked[1])

    assert ran.code == 0, ran.told
    assert [log["name"] for log in ran.json["logs"]] == ["etcd-cp-1", "etcd-cp-2", "etcd-cp-3"]


async def test_a_lost_quorum_is_named_where_check_begins_after_it(stacked: Stacked) -> None:
    """No pod can be reached then: an API server asks etcd where its node is."""
    api, config, _ = stacked
    api.quorum = False
    try:
        found = await checked(config)
    finally:
        api.quorum = True

    assert causes(found) == {"apiserver-unready": ""}
    assert "None of 3 API servers can use etcd" in found["summary"]


# Another /etc for one command only: $0 is an empty folder, $1 the manifest.
ON_A_NODE = """
mount -t tmpfs none "$0" && mkdir "$0/up" "$0/work"
mount -t overlay none -o "lowerdir=/etc,upperdir=$0/up,workdir=$0/work" /etc
mkdir -p /etc/kubernetes/manifests && cp "$1" /etc/kubernetes/manifests/etcd.yaml
shift && exec "$@"
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")
async def test_a_control_plane_node_needs_no_flags(stacked: Stacked, tmp_path: Path) -> None:
    lab = stacked[2]
    container = {"name": "etcd", "command": ["etcd", *flags(lab, "m1")]}
    pod = {"metadata": {"name": "etcd"}, "spec": {"containers": [container]}}
    (tmp_path / "etcd.yaml").write_text(json.dumps(pod))
    (tmp_path / "layers").mkdir()
    words = ("sh", "-c", ON_A_NODE, tmp_path / "layers", tmp_path / "etcd.yaml", PROGRAM, "check")
    checked = await asyncio.create_subprocess_exec(
        "unshare", "--mount", *map(str, words), stdout=asyncio.subprocess.PIPE, env=ENVIRONMENT
    )
    said, _ = await checked.communicate()

    assert said.decode().startswith("✓ Healthy: 3 of 3 members up")


async def test_an_upgrade_is_judged_by_the_flags_of_the_pods(stacked: Stacked) -> None:
    ran = await run("upgrade", "--to", "3.6", "--json", "--kubeconfig", stacked[1])

    assert ran.code in {0, 1}, ran.told


async def test_kubectl_speaks_the_same_protocol(stacked: Stacked) -> None:
    _, config, lab = stacked
    asks = ("etcdctl", f"--endpoints={lab.endpoints[0]}", "version")
    kubectl = await asyncio.create_subprocess_exec(
        find("kubectl").path,
        *("--kubeconfig", config, "-n", "kube-system", "exec", "etcd-cp-1", "--", *asks),
        stdout=asyncio.subprocess.PIPE,
    )
    said, _ = await kubectl.communicate()

    assert said.startswith(b"etcdctl version: 3.5")


async def test_kubectl_forwards_ports_by_the_same_protocol(stacked: Stacked) -> None:
    _, config, lab = stacked
    port = urlsplit(lab.member("m1").metrics_url).port
    kubectl = await asyncio.create_subprocess_exec(
        find("kubectl").path,
        *("--kubeconfig", config, "-n", "kube-system", "port-forward", "etcd-cp-1", f":{port}"),
        stdout=asyncio.subprocess.PIPE,
    )
    assert kubectl.stdout
    try:
        said = (await kubectl.stdout.readline()).decode()  # Forwarding from 127.0.0.1:PORT -> …
        url = f"http://{said.split()[2]}/metrics"
        async with HttpClient() as http:
            pages = [await http.get(url, max_bytes=2 << 20) for _ in range(2)]
    finally:
        kubectl.terminate()
        await kubectl.wait()

    assert all(b"etcd_server_has_leader 1" in page.body for page in pages)


async def test_a_member_that_is_down_is_named(stacked: Stacked) -> None:
    """Its API server fails with it, and without that one its kubelet permits nothing."""
    api, config, lab = stacked
    await lab.ready()
    fault = await lab.fault("kill", "leader")
    api.kubelet.refusing = {pod_of(fault.members[0]): UNAUTHORIZED}
    try:
        await lab.leader()
        found = await checked(config)
    finally:
        api.kubelet.refusing = {}
        await lab.heal(fault)

    assert causes(found) == {"member-down": fault.members[0]}
    runs = [s.get("run", "") for i in found["incidents"] for s in i["runbook"]]
    assert any("/etc/kubernetes/manifests/etcd.yaml" in run for run in runs)
    assert not any("systemctl start etcd" in run for run in runs)


async def test_a_member_that_is_shut_down_is_a_note(stacked: Stacked) -> None:
    """Its pod came after the agent's start, as that of a node that joins."""
    api, config, lab = stacked
    await lab.ready()
    (pod,) = (one for one in api.lists[PODS] if one["metadata"]["name"] == pod_of("m3"))
    await api.delete(PODS, pod_of("m3"))
    async with running("watch", "--kubeconfig", config) as watch:
        await watch.until(lambda: any(map(all_reachable, watch.events("verdict"))))
        await watch.until(lambda: watch.events("opened", cause="etcd-pod-missing"))
        api.asked.clear()
        await api.put(PODS, pod)
        used = {f"{PODS}/{pod_of('m3')}/{what}" for what in ("log", "portforward")}
        await until(lambda: used <= set(api.asked))
        await watch.until(lambda: watch.events("closed", cause="etcd-pod-missing"))
        fault = await lab.fault("terminate", "m3")
        try:
            await watch.until(lambda: watch.events("opened", "changed", cause="member-stopped"))
        finally:
            await lab.heal(fault)

    assert_pages([watch], ["etcd-pod-missing"], exact=True)
    assert not watch.events("opened", "changed", cause="member-down")
    assert not watch.events("opened", cause="auth-off"), "the pod has a certificate"


@pytest.mark.skipif(which("strace") is None, reason="strace slows the disk")
async def test_a_slow_disk_is_named(stacked: Stacked) -> None:
    """Two pages of metrics show it, and `check` waits for the second."""
    _, config, lab = stacked
    await lab.ready()
    fault = await lab.fault("slow-disk", "leader")
    try:
        found = await checked(config)
    finally:
        await lab.heal(fault)

    assert causes(found) == {"wal-fsync-slow": fault.members[0]}


async def test_a_full_quota_is_named(stacked: Stacked) -> None:
    _, config, lab = stacked
    await lab.ready()
    fault = await lab.fault("quota")
    try:
        assert list(causes(await checked(config))) == ["quota-exhausted"]
    finally:
        await lab.heal(fault)


async def test_a_member_that_does_not_start_is_explained_by_its_log(stacked: Stacked) -> None:
    api, config, lab = stacked
    logs = api.kubelet.logs
    await lab.ready()
    fault = await lab.fault("kill", "follower")
    api.kubelet.stopped = {pod_of(fault.members[0])}
    api.kubelet.logs = lambda _: b"flag provided but not defined: -snapshot-cuont\nUsage:\n"
    try:
        found = await checked(config)
    finally:
        api.kubelet.stopped, api.kubelet.logs = set(), logs
        await lab.heal(fault)

    assert causes(found) == {"start-failed": fault.members[0]}


async def test_a_quorum_that_is_lost_meanwhile_is_named_with_its_members(stacked: Stacked) -> None:
    _, config, lab = stacked
    await lab.ready()
    async with running("watch", "--kubeconfig", config) as watch:
        await watch.until(lambda: any(map(all_reachable, watch.events("verdict"))))
        fault = await lab.fault("kill", "majority")
        try:
            await watch.until(lambda: watch.events("opened", "changed", cause="quorum-lost"))
            await watch.end()  # its many etcdctl processes would starve those of `check`
            afterwards = await checked(config)
        finally:
            await lab.heal(fault)

    assert_pages([watch], ["quorum-lost"], exact=True)
    lost = watch.events("opened", "changed", cause="quorum-lost")[0]
    assert all(member in lost["summary"] for member in fault.members)
    assert list(causes(afterwards)) == ["quorum-lost"]
    assert all(member in afterwards["summary"] for member in fault.members)
    assert not any("found by" in line for line in watch.complaints), "that is no warning"


def pod_of(member: str) -> str:
    return f"etcd-cp-{member.removeprefix('m')}"
