"""The printed quorum recovery, under a real kube-apiserver that has cached the lost writes."""

import json
from contextlib import AsyncExitStack

import pytest
from tests.e2e.test_missing_evidence import api_server
from tests.runbooks.terminal import Terminal
from tests.runbooks.test_as_printed import state_of

from etcdscope.model.records import replace
from etcdscope.runbooks.recover import plan_recovery
from etcdscope.runbooks.render import render
from etcdscope_lab.children import run
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.programs import find

pytestmark = pytest.mark.etcd


async def test_after_the_quorum_recovery_kubectl_agrees_with_etcd(tmp_path, unused_tcp_port):
    async def start_api_server(folder):
        folder.mkdir()
        return await kubernetes.enter_async_context(api_server(folder, unused_tcp_port, lab))

    async def kubectl(*words, text=""):
        flags = (f"--kubeconfig={config}", f"--cache-dir={tmp_path}", "--namespace=kube-public")
        return await run((*find("kubectl", "1.36").argv, *flags, *words), text=text)

    async def create(*names):
        items = ({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": n}} for n in names)
        await kubectl("create", "--validate=false", "-f-", text="".join(map(json.dumps, items)))

    async def listed():
        return names_in(await kubectl("get", "configmaps", "-oname"))

    async def stored():
        prefix = "/registry/configmaps/kube-public/"
        return names_in(await terminal.etcdctl(f"get --keys-only --prefix {prefix}"))

    spec = LabSpec(version="3.5", network="loopback", election_ms=2_500)
    async with Lab.start(spec) as lab, AsyncExitStack() as kubernetes:
        terminal, leader = Terminal(lab, tmp_path), await lab.leader()
        survivor, *lost = sorted(lab.members, key=lambda member: member.name == leader)
        config = await start_api_server(tmp_path / "first")
        before = await state_of(lab)
        await kubectl("wait", "--for=create", "namespace/kube-public")
        await create("kept")
        # etcd saves its commit index only with a later entry, and --force-new-cluster discards
        # what follows the saved index. The second write proves that the first reached the disk.
        await terminal.etcdctl("put caught-up 1", survivor.client_url)
        await terminal.etcdctl("put caught-up 2", survivor.client_url)
        await survivor.kill()
        await create(*(f"lost-{number}" for number in range(40)))
        assert len(await listed()) == 41
        for member in lost:
            await member.kill()
        # A member that starts without a quorum serves nobody, so the plan is told who survived.
        members = tuple(replace(one, up=one.name == survivor.name) for one in before.members)
        cluster = replace(before, members=members, leader_id="")

        for step in render(plan_recovery(cluster), cluster):
            await terminal.follow([step])
            if "start etcd" in step.run:
                await lab.ready()
            if "restart every API server" in step.say:
                await kubernetes.aclose()
                config = await start_api_server(tmp_path / "second")
        await create("new")

        assert await listed() == await stored() == {"kept", "new"}


def names_in(output):
    return {line.rpartition("/")[2] for line in output.split()}
