"""The situation in which only a backup is left."""

import asyncio

from tests.system.drill.backups import Backups
from tests.system.drill.reading import restore_steps
from tests.system.kubeadm.three_nodes.on_call import OnCall
from tests.system.kubeadm.three_nodes.reports import Step

CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
# On an empty directory the first member would start again, and its kubelet would end the agent.
DESTROY = (
    "pid=$(pidof etcd); kill -STOP $pid\n"
    "find /var/lib/etcd -type f -exec shred --iterations 1 --size 64K {} +\n"
    "kill -KILL $pid"
)


async def all_data_lost(person: OnCall) -> None:
    cluster, shell = person.cluster, person.at()
    async with Backups.start(cluster.folder / "s3", cluster.nodes[0].network.observer) as backups:
        await shell.run("kubectl create configmap before-the-backup")
        await shell.run(f"{backups.export}; {backups.save_command}")
        seen = await shell.run(
            "kubectl create configmap after-the-backup -o jsonpath={.metadata.resourceVersion}"
        )
        await asyncio.gather(*(person.at(node).run(DESTROY) for node in cluster.nodes))

        await person.expect_message("critical: Kubernetes cannot save changes.*Quorum lost")
        check = await person.check(on=shell.node, flags="--for 8s")
        _, offer = check.steps("cluster-unreachable", "Only if no member has usable data")[:2]
        plan = await shell.run(backups.filled_in(offer.run))
        steps = [Step(one.say, f"{backups.export}; {one.run}") for one in restore_steps(plan)]
        confirmed = await person.follow(steps)

    person.expect(confirmed.count("has been restarted, and is ready") == 3, confirmed)
    for node in cluster.nodes:
        kubectl = f"kubectl --server https://{node.address}:6443 get --raw"
        # With this parameter, the list comes from the API server's cache.
        listed = await shell.run(f"{kubectl} '{CONFIGMAPS}?resourceVersion=0'")
        person.expect("before-the-backup" in listed, f"{node.name} lacks an object of the backup")
        person.expect("after-the-backup" not in listed, f"{node.name} serves a lost object")
        watch = f"{CONFIGMAPS}?watch=1&timeoutSeconds=5&resourceVersion={seen}"
        events = await shell.run(f"{kubectl} '{watch}'")
        person.expect('"code":410' in events, f"{node.name} continues a watch from before")
    await person.expect_message("Resolved: .*restored from a backup. All writes .* are lost")
