"""Whether `explain` names real troubles of a kubeadm cluster, and whether its commands heal them.

    python -m bench.kubeadm.repairs                  # all troubles: 50 minutes, as root
    python -m bench.kubeadm.repairs wal-damaged

Each trouble is laid, and `explain` gets what a person would have in a terminal. The commands of its
answer then run as printed, with only the placeholders filled. Afterwards three members must be
healthy, and an object from before must still exist. Exits with 1 if a cause or a repair fails.
"""

import argparse
import asyncio
import re
import signal
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from bench.kubeadm.troubles import LOG, SNAPSHOT, TROUBLES, Follow, Trouble
from etcdscope.model.incident import Step
from etcdscope.tools.explain.answers import answer_text
from etcdscope_lab.kubeadm.cluster import KubeadmCluster, kubeadm_cluster
from etcdscope_lab.kubeadm.node import BALANCER, KubeadmNode
from etcdscope_lab.programs import find
from etcdscope_lab.spec import LabError

SHOWS_S: Final = 90  # a kubelet whose API server does not answer takes a minute to start a pod
COMMAND_S: Final = 240
# Answers that claim no cause: the text shows nothing, or only that a request got no answer.
QUIET: Final = (
    *("nothing-wrong", "not-about-etcd", "no-known-trouble", "apiserver-does-not-answer"),
    *("context deadline exceeded", "etcdserver: request timed out"),
)
# The nodes have no systemd: node.sh starts a kubelet that has ended.
_SYSTEMCTL: Final = 'systemctl() { test "$*" = "restart kubelet" && pkill -x kubelet; }'
_NO_APISERVER: Final = ("error: ", "Error from server", "Unable to connect")  # by kubectl
_TOO_EARLY: Final = "Error: etcdserver: unhealthy cluster"  # a member has only just connected
_ETCDCTL: Final = (
    "crictl exec $(crictl ps -q --name '^etcd$') etcdctl --cacert /etc/kubernetes/pki/etcd/ca.crt"
    " --cert /etc/kubernetes/pki/etcd/server.crt --key /etc/kubernetes/pki/etcd/server.key"
)


async def terminal(node: KubeadmNode, command: str) -> str:
    """Return what a command prints on the node, whatever its exit code."""
    etcdutl, kubectl = find("etcdutl", "3.5").path.parent, find("kubectl").path.parent
    async with asyncio.timeout(COMMAND_S):
        return await node.shell(
            "set +e; exec 2>&1\n"
            f"export PATH={etcdutl}:{kubectl}:$PATH KUBECONFIG=/etc/kubernetes/admin.conf\n"
            "export CONTAINER_RUNTIME_ENDPOINT=unix:///run/containerd/containerd.sock\n"
            f"{_SYSTEMCTL}\n{command}\nexit 0"
        )


async def texts(cluster: KubeadmCluster, hit: KubeadmNode) -> dict[str, str]:
    """Return what a person would paste, from the node that was hit and from another one."""
    other = _beside(cluster, hit)
    everyone = _endpoints(cluster.nodes)
    apiserver = "crictl logs --tail 50 $(crictl ps -aq --name kube-apiserver | head -1)"
    commands = {
        "log": (hit, LOG),
        "log-tail": (hit, f"{LOG} 2>&1 | tail -n 30"),
        "log-of-another": (other, LOG),
        "log-of-another-tail": (other, f"{LOG} 2>&1 | tail -n 30"),
        "apiserver": (hit, apiserver),
        "kubelet": (hit, f"tail -n 100 {hit.folder}/kubelet.log"),
        "containers": (hit, "crictl ps -a"),
        "status": (other, f"{_ETCDCTL} --endpoints {everyone} endpoint status -w table"),
        "health": (other, f"{_ETCDCTL} endpoint health --cluster"),
        "own-status": (hit, f"{_ETCDCTL} endpoint status -w table"),
        "pods": (other, "kubectl --request-timeout=10s -n kube-system get pods"),
    }
    return {name: await terminal(*one) for name, one in commands.items()}


async def follow(cluster: KubeadmCluster, runbook: Sequence[Step], part: Follow, out: Path) -> None:
    """Run a part of a runbook, and append the commands and what they print to a file."""
    printed = ""
    for step in between(runbook, part.first, part.last or part.first):
        for node in (cluster.nodes[at] for at in part.on if step.run):
            values = await _values(cluster, node, step.run, printed)
            command = _filled(step.run, values)
            printed = await _persistently(node, command)
            with out.open("a") as transcript:
                transcript.write(f"{node.name}# {command}\n{printed}\n")
            if step.say.startswith("Wait until all members are healthy"):
                await node.until("curl -fsm 2 http://127.0.0.1:2381/health")


async def _persistently(node: KubeadmNode, command: str) -> str:
    """Try again, as a person would, if kubectl or etcd is not ready yet."""
    async with asyncio.timeout(COMMAND_S):
        while True:
            printed = await terminal(node, command)
            if not printed.startswith(_NO_APISERVER) and _TOO_EARLY not in printed:
                return printed
            await asyncio.sleep(5)


def between(runbook: Sequence[Step], first: str, last: str) -> Sequence[Step]:
    """Return the steps from one with these words to one with those; raise LabError without."""
    start = next((at for at, one in enumerate(runbook) if first in one.say), len(runbook))
    end = next((at for at in range(start, len(runbook)) if last in runbook[at].say), None)
    if end is None:
        raise LabError(f"the answer has no steps from {first!r} to {last!r}")
    return runbook[start : end + 1]


async def _values(
    cluster: KubeadmCluster, node: KubeadmNode, command: str, printed: str
) -> dict[str, str]:
    """Return what a person would write for the placeholders, once an API server answers."""
    healthy = _beside(cluster, node)
    if "etcdctl " in command:
        await healthy.until(f"curl -fskm 2 https://{node.network.address(BALANCER)}:6443/readyz")
    member = await cluster.member_id(node) if "MEMBER_ID" in command else ""
    listed = re.findall(r'ETCD_INITIAL_CLUSTER="(.*)"', printed)
    return {
        "NAME_1=PEER_URL_1,NAME_2=PEER_URL_2,...": ",".join(
            f"{one.name}=https://{one.address}:2380" for one in cluster.nodes
        ),
        "INITIAL_CLUSTER": "".join(listed),
        "HEALTHY_NODE": healthy.name,
        "HEALTHY_ENDPOINT": _endpoints([healthy]),
        "OTHER_ENDPOINTS": _endpoints([one for one in cluster.nodes if one is not node]),
        "ONE_ENDPOINT": _endpoints([node]),
        "ENDPOINTS": _endpoints(cluster.nodes),
        "MEMBER_ID": member,
        "NAME": node.name,
        "PEER_URL": f"https://{node.address}:2380",
        "NODE_IP": node.address,
        "NODE": node.name,
        "SNAPSHOT": SNAPSHOT,
    }


def _filled(command: str, values: Mapping[str, str]) -> str:
    names = "|".join(map(re.escape, values))
    return re.sub(rf"(?<!\w)(?:{names})(?!\w)", lambda found: values[found[0]], command)


def _beside(cluster: KubeadmCluster, node: KubeadmNode) -> KubeadmNode:
    return next(one for one in cluster.nodes if one is not node)


def _endpoints(nodes: Sequence[KubeadmNode]) -> str:
    return ",".join(f"https://{node.address}:2379" for node in nodes)


async def repair(cluster: KubeadmCluster, trouble: Trouble, out: Path) -> bool:
    """Lay a trouble, follow the answer, and print a row; return whether the cause was named.

    Raises LabError or TimeoutError if the cluster stays broken.
    """
    hit, witness = cluster.nodes[trouble.hit], f"before-{trouble.id}"
    kubectl = f"{find('kubectl').path} --kubeconfig {cluster.kubeconfig}"
    await hit.until(f"{kubectl} create configmap {witness} || {kubectl} get configmap {witness}")
    await trouble.lay(cluster)
    await asyncio.sleep(SHOWS_S)
    pasted = await texts(cluster, hit)
    for name, text in pasted.items():
        (out / f"{trouble.id}.{name}.txt").write_text(text)
    page = answer_text(pasted[trouble.text], "kubeadm")
    await hit.shell(trouble.by_hand)
    for part in trouble.follow:
        await follow(cluster, page.runbook if page else (), part, out / f"{trouble.id}.repair")
    await cluster.healthy()
    await hit.until(f"{kubectl} get configmap {witness}")
    if (await cluster.etcdctl("member", "list")).count(", started, ") != len(cluster.nodes):
        raise LabError(f"{trouble.id}: a member is missing after the repair")
    return judge(trouble, pasted, "by hand" if trouble.by_hand else "as printed")


def judge(trouble: Trouble, pasted: Mapping[str, str], repaired: str) -> bool:
    """Print a row of the table; return whether the text that shows the cause got it."""
    names = {text: page.name if (page := answer_text(pasted[text])) else "none" for text in pasted}
    right = (trouble.cause, *trouble.fair.split())
    quiet = [text for text, name in names.items() if name in QUIET]
    wrong = [f"{text}: {name}" for text, name in names.items() if name not in (*right, *QUIET)]
    cells = (
        names[trouble.text],
        len(names) - len(quiet) - len(wrong),
        len(quiet),
        ", ".join(wrong),
    )
    print(f"| {trouble.id} | {' | '.join(map(str, cells))} | {repaired} |", flush=True)
    return names[trouble.text] == trouble.cause


async def measure(troubles: Sequence[Trouble], folder: Path, out: Path) -> bool:
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    print("setting up three nodes, which takes five minutes", file=sys.stderr)
    async with kubeadm_cluster(folder) as cluster:
        print("| trouble | cause | right | quiet | wrong | repair |\n|---|---|---|---|---|---|")
        return all([await repair(cluster, trouble, out) for trouble in troubles])


def main() -> int:
    known = {trouble.id: trouble for trouble in TROUBLES}
    parser = argparse.ArgumentParser(prog="python -m bench.kubeadm.repairs", description=__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("troubles", nargs="*", help=f"of {', '.join(known)}")
    parser.add_argument("--out", type=Path, default="build/repairs", help="for the texts")
    given = parser.parse_args()
    if unknown := set(given.troubles) - set(known):
        parser.error(f"no such trouble: {', '.join(sorted(unknown))}")
    given.out.mkdir(parents=True, exist_ok=True)
    troubles = [known[name] for name in given.troubles or known]
    with tempfile.TemporaryDirectory(prefix="etcdscope-kubeadm-", dir="/dev/shm") as folder:
        try:
            return 0 if asyncio.run(measure(troubles, Path(folder), given.out)) else 1
        except (LabError, TimeoutError) as error:
            parser.exit(1, f"{str(error) or 'the cluster did not heal'}; see {given.out}\n")
        except (KeyboardInterrupt, asyncio.CancelledError):
            return 130


if __name__ == "__main__":
    sys.exit(main())
