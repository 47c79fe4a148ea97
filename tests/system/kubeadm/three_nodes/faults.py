"""Situations in which the chat must get the cause once, and then its end."""

import asyncio
import re

from tests.system.kubeadm.manual import blocks
from tests.system.kubeadm.three_nodes.on_call import OnCall
from tests.system.kubeadm.three_nodes.planned_work import join

from etcdscope_lab.kubeadm.node import KubeadmNode

# The second agent would have repeated a message by then.
DUPLICATE_S = 20
OWN_MEMBER = "OUTPUT -d 127.0.0.1 -p tcp --dport 2379 -j DROP"


async def each_node_dies(person: OnCall) -> None:
    for node in person.cluster.nodes:
        await node.power_off()

        await person.expect_message(f"warning: .*{node.name} is down.*Check the power")
        await person.expect_check("member-down", says=f"{node.name} is down")
        await asyncio.sleep(DUPLICATE_S)

        await node.power_on()
        await person.until_ready()
        await person.until_agents_run()
        await person.expect_message(f"Resolved: .*{node.name} was ")


async def kubelet_stopped(person: OnCall) -> None:
    node = await person.node_without_agent()
    await person.at(node).run("systemctl stop kubelet")

    await person.expect_message(f"warning: .*{node.name} .*systemctl status kubelet")
    check = await person.expect_check("node-not-ready", says="systemctl status kubelet")
    person.expect("API server was" not in str(check), "the plugin blames the API server")

    await person.at(node).run("systemctl start kubelet")
    await person.expect_message(f"Resolved: .*{node.name} was not ready")


async def apiserver_cut_off(person: OnCall) -> None:
    node = await person.node_without_agent()
    cause = f"API server {node.name} cannot reach"
    await person.at(node).run(f"iptables -I {OWN_MEMBER}")

    # After 80 s its liveness probe ends it, and a check sees only that it does not answer.
    await node.until("! curl -fsk https://127.0.0.1:6443/readyz")
    await person.expect_check("apiserver-unready", says=f"{cause}.*--server")
    await person.expect_message(f"warning: .*{cause}")

    await person.at(node).run(f"iptables -D {OWN_MEMBER}")
    await person.expect_message(f"Resolved: .*API server {node.name}")


async def nospace(person: OnCall) -> None:
    etcdctl = " ".join(("etcdctl", *person.cluster.certificate_flags))
    await person.at().run(f"while head -c 1M /dev/zero | {etcdctl} put /fill; do :; done | uniq")

    await person.expect_message("critical: Kubernetes cannot save changes.*refuses writes")
    await person.expect_check("quota-exhausted", says="etcdscope fix")

    person.log(await person.plugin("fix --yes --allow-no-snapshot 2>&1"))
    await person.at().run("kubectl create configmap written-after-the-fix")
    await person.expect_message("Resolved: .*had reached its size limit")
    # The alarm is sent at once, which may be before the agent has found the writer.
    # Writes that have lasted for only a moment have no rate, and are told in the past tense.
    person.take_message(
        "Update, critical: .*(rewrites|rewrote) 1 key under /.*writes keys under /,"
    )


async def node_lost(person: OnCall) -> None:
    node = await person.node_without_agent()
    await node.power_off()

    await person.expect_message(f"warning: .*{node.name} is down")
    delete = rf"kubectl --kubeconfig [^\n]+ delete node {node.name}"
    check = await person.expect_check("member-down", says=delete)

    printed = await person.follow(check.steps("member-down", "Only if its machine is lost"))
    await join(person, printed, instead_of=node)
    await person.expect_message(f"(Removed|Resolved): .*{node.name} was (removed|replaced)")


async def two_nodes_lost(person: OnCall) -> None:
    """The survivor has the second agent, which must take over the chat."""
    survivor = (await person.nodes_with_agents())[-1]
    lost = [node for node in person.cluster.nodes if node is not survivor]
    await person.at().run("kubectl create configmap written-before-the-loss")
    await asyncio.gather(*(node.power_off() for node in lost))

    await person.expect_message("critical: Kubernetes cannot save changes.*Quorum lost")
    person.log(said := await person.plugin("check --verbose 2>&1"))
    person.expect(re.search(r"control.plane\s+node|Quorum lost", said), "the plugin is no help")

    check = await person.check(on=survivor)
    printed = await person.follow(check.steps("quorum-lost", "Only if a majority is lost"))
    recovered = await _servers(survivor)
    await person.at().run("kubectl get configmap written-before-the-loss")
    for node in lost:
        await join(person, printed, instead_of=node)
    await person.until_ready()
    await person.at().run(blocks("Install on kubeadm")[0], answer="y\n")  # for the lost agent
    await person.until_agents_run()

    person.expect("force-new-cluster" not in recovered, "the forced etcd ran on")
    person.expect(await _servers(survivor) == recovered, "there was a second outage")
    await person.expect_message("Resolved: ")
    # Whether these stages of the recovery last long enough for an update depends on the machine.
    person.take_message("Update, critical: .*No etcd member answers")
    person.take_message("Update, critical: .*The cluster was forced down to one member")
    person.take_message("Update, warning: .*The cluster was forced down to one member")


async def _servers(node: KubeadmNode) -> str:
    """Return the process ids and command lines of etcd and the API server."""
    return await node.shell("ps -ww -o pid,args -C etcd,kube-apiserver")
