"""Situations in which the chat must stay silent."""

import asyncio
import json

from tests.system.kubeadm.manual import blocks, replaced
from tests.system.kubeadm.three_nodes.on_call import OnCall

from etcdscope_lab.kubeadm.images import REPOSITORY
from etcdscope_lab.kubeadm.node import PAUSE, KubeadmNode

MANIFESTS = "/etc/kubernetes/manifests"
LONGER_THAN_A_WARNING_WAITS_S = 70
EXAMPLE_RECEIVER = 'webhook: ["https://alerts.example/etcd"]'


async def install(person: OnCall) -> None:
    prepare, helm, _ = blocks("Install on kubeadm")
    receivers = f'webhook: ["{person.webhook_url}"]\n    slack: ["{person.chat_url}"]'

    await person.at().run(prepare, answer="y\n")
    await person.at().run(replaced(helm, EXAMPLE_RECEIVER, receivers))

    names = {node.name for node in await person.nodes_with_agents()}
    person.expect(len(names) == 2, f"the agents run on {names}, not on two nodes")
    await person.until_agents_run()


async def idle(_: OnCall) -> None:
    await asyncio.sleep(LONGER_THAN_A_WARNING_WAITS_S)


async def application(person: OnCall) -> None:
    anywhere = json.dumps(
        {"spec": {"template": {"spec": {"tolerations": [{"operator": "Exists"}]}}}}
    )
    await person.at().run(
        "kubectl create namespace shop\n"
        f"kubectl -n shop create deployment web --image {REPOSITORY}/{PAUSE} --replicas 6\n"
        f"kubectl -n shop patch deployment web --patch '{anywhere}'\n"
        "kubectl -n shop rollout status deployment web\n"
        "kubectl delete namespace shop"
    )


async def certificates_renewed(person: OnCall) -> None:
    """Restart the pods as Kubernetes' manual says: move their manifests away and back."""
    for node in person.cluster.nodes:
        shell = person.at(node)
        await shell.run(f"kubeadm certs renew all; mv {MANIFESTS}/*.yaml /root/")
        await node.until("! pidof etcd kube-apiserver")
        await shell.run(f"mv /root/{{etcd,kube-*}}.yaml {MANIFESTS}/")
        await person.until_ready()


async def manifests_edited(person: OnCall) -> None:
    for node in person.cluster.nodes:
        before = await node.pid("etcd")
        await person.at(node).run(f"sed -i 's/--snapshot-count=1/&1/' {MANIFESTS}/etcd.yaml")
        await node.until(f"test ! -e /proc/{before}")

        check = await person.check()
        person.expect(
            not check.causes or "check again in a minute" in str(check),
            f"the plugin does not consider a restart: {check.report['summary']}",
        )
        person.expect(
            "member remove" not in check.printed_commands, "the plugin prints a replacement"
        )
        await person.until_ready()


async def drained_and_rebooted(person: OnCall) -> None:
    node = await person.node_without_agent()
    await person.at().run(f"kubectl drain {node.name} --ignore-daemonsets")

    await person.at(node).run("systemctl stop kubelet; kill $(pidof etcd kube-apiserver)")
    await node.until("! pidof etcd")
    await node.power_off()
    await node.power_on()

    await person.until_ready()
    await person.at().run(f"kubectl uncordon {node.name}")


async def agent_drained(person: OnCall) -> None:
    for node in await person.nodes_with_agents():
        await person.at().run(f"kubectl drain {node.name} --ignore-daemonsets")
        await asyncio.sleep(LONGER_THAN_A_WARNING_WAITS_S)
        await person.at().run(f"kubectl uncordon {node.name}")
        await person.until_agents_run()


async def reset_and_joined(person: OnCall) -> None:
    node = await person.node_without_agent()
    await person.at(node).run("kubeadm reset --force")
    await node.power_off()
    await person.at().until(f"kubectl delete node {node.name} --ignore-not-found")
    await person.at().run(
        f"kubectl -n kube-system wait --for=delete pod/etcd-{node.name} --timeout=5m"
    )

    check = await person.expect_check("voters-even", says="kubeadm join")

    await join(person, await person.follow(check.steps("voters-even")), instead_of=node)


async def join(person: OnCall, printed: str, instead_of: KubeadmNode) -> None:
    """Run the printed `kubeadm join` on a new machine, and check the cluster meanwhile."""
    (command,) = (line for line in printed.splitlines() if line.startswith("kubeadm join "))
    node = await person.cluster.new_machine(instead_of)
    person.log(f"{node.name} joins")
    async with asyncio.TaskGroup() as group:
        joining = group.create_task(person.at(node).run(command))
        while not (await asyncio.wait([joining], timeout=10))[0]:
            check = await person.check()
            person.expect(
                {*check.causes} <= {"voters-even"} and "learner-stuck" not in str(check),
                f"the plugin takes a join for a fault: {check.report['summary']}",
            )
