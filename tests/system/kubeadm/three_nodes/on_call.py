"""The person on call, who has shells on the nodes, reads the chat and runs `kubectl etcdscope`."""

import asyncio
import json
import re
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any, TextIO

from tests.system.kubeadm.administrator import TOKEN, Administrator
from tests.system.kubeadm.receiver import receiver
from tests.system.kubeadm.three_nodes.reports import ChatMessage, Check, Step, headline

from etcdscope_lab.children import run
from etcdscope_lab.kubeadm.cluster import KubeadmCluster
from etcdscope_lab.kubeadm.node import KubeadmNode

# Kubernetes needs 50 s to mark a node, and a warning waits another minute.
MESSAGE_DEADLINE_S = 180
# A name such as DATA_DIR, unless it is a variable of the shell.
PLACEHOLDER = r"(?<!\$\{)\b[A-Z]+_[A-Z]+\b(?!=)"
# A workstation does not see the processes of the nodes.
WORKSTATION = ("unshare", "--pid", "--kill-child", "--mount-proc")


class OnCall:
    """Wrong answers are collected in `complaints`, so that a situation runs to its end."""

    def __init__(self, cluster: KubeadmCluster, transcript: TextIO) -> None:
        self.cluster = cluster
        self.unread: list[ChatMessage] = []
        self.complaints: list[str] = []
        self.chat_url = self.webhook_url = ""
        self._transcript = transcript

    def log(self, text: str) -> None:
        print(time.strftime("%T"), text, file=self._transcript, flush=True)

    def at(self, node: KubeadmNode | None = None) -> Administrator:
        """Return a shell on that node, or on the oldest one that runs."""
        running = (one for one in self.cluster.nodes if one.is_on)
        return Administrator(node or min(running, key=lambda one: one.place), self._transcript)

    @asynccontextmanager
    async def listening(self) -> AsyncIterator[None]:
        address = self.cluster.nodes[0].network.observer
        async with (
            receiver(address, 8080, self._log_event) as self.webhook_url,
            receiver(address, 8081, self._receive_message) as self.chat_url,
        ):
            yield

    def _log_event(self, body: dict[str, Any]) -> None:
        if "cause" in (event := body["event"]):
            self.log(f"webhook: {event['event']} {headline(event)}")

    def _receive_message(self, body: dict[str, Any]) -> None:
        self.unread.append(ChatMessage.from_slack(body))
        self.log(f"chat: {self.unread[-1]}")
        self.expect(not self.unread[-1].matches(PLACEHOLDER), "the chat got a placeholder")

    def expect(self, holds: object, complaint: str) -> None:
        if not holds:
            self.complaints.append(complaint)
            self.log(f"wrong: {complaint}")

    def take_message(self, pattern: str) -> bool:
        """Mark one message that matches as read, and return whether there was one."""
        if found := next((one for one in self.unread if one.matches(pattern)), None):
            self.unread.remove(found)
        return found is not None

    async def expect_message(self, pattern: str) -> None:
        """Wait for one message that matches, and mark it as read."""
        for _ in range(MESSAGE_DEADLINE_S):
            if found := self.take_message(pattern):
                return
            await asyncio.sleep(1)
        self.expect(found, f"the chat got no message that matches {pattern!r}")

    def expect_no_other_message(self) -> None:
        self.complaints += (f"needless message: {one.title}" for one in self.unread)
        self.unread.clear()

    async def plugin(self, arguments: str) -> str:
        """Run `kubectl etcdscope` with nothing but a kubeconfig, whatever its exit code."""
        command = f"KUBECONFIG={self.cluster.kubeconfig} kubectl etcdscope {arguments} || true"
        return await run((*WORKSTATION, "sh", "-c", command))

    async def check(self, on: KubeadmNode | None = None, flags: str = "") -> Check:
        """Run the plugin's check, or `sudo etcdscope check` on a node."""
        words = f"check --json {flags}"
        output = on.shell(f"etcdscope {words} || true") if on else self.plugin(words)
        check = Check(json.loads(await output))
        self.log(f"check: {check}")
        return check

    async def expect_check(self, *causes: str, says: str) -> Check:
        """Expect the plugin to report these causes and no others, in a text that matches."""
        check = await self.check()
        self.expect(
            sorted(check.causes) == sorted(causes),
            f"the plugin reports {check.causes} instead of {list(causes)}",
        )
        self.expect(
            re.search(says, str(check), re.DOTALL),
            f"the plugin does not say {says!r}: {check.report['summary']}",
        )
        return check

    async def follow(self, steps: Sequence[Step]) -> str:
        """Run each command once, unedited, where it says. Return the output of the last one."""
        output = ""
        for step in steps:
            self.log(f"step: {step.say}")
            named = [node for node in self.cluster.nodes if node.name in step.hosts]
            shells = [self.at(node) for node in named if node.is_on] if named else [self.at()]
            for shell in shells if step.run else ():
                output = await shell.run(f"set +e +o pipefail\n{step.run}")
        return output

    async def nodes_with_agents(self) -> list[KubeadmNode]:
        pods = "kubectl -n etcdscope get pods -o jsonpath='{.items[*].spec.nodeName}'"
        by_name = {node.name: node for node in self.cluster.nodes}
        return [by_name[name] for name in (await self.at().run(pods)).split()]

    async def node_without_agent(self) -> KubeadmNode:
        taken = await self.nodes_with_agents()
        return next(node for node in self.cluster.nodes if node not in taken)

    async def until_ready(self) -> None:
        """Wait until all nodes and their control plane pods are ready."""
        await self.cluster.healthy()
        ready = "kubectl wait --for=condition=Ready --timeout=20s --request-timeout=30s"
        names = [node.name for node in self.cluster.nodes]
        pods = [f"{pod}-{name}" for name in names for pod in ("etcd", "kube-apiserver")]
        await self.at().until(
            f"{ready} nodes {' '.join(names)}\n{ready} -n kube-system pods {' '.join(pods)}"
        )
        for node in self.cluster.nodes:
            # The conditions may date from before a reboot.
            await self.at().until(
                f"kubectl -n kube-system exec etcd-{node.name} -- etcdctl version"
            )

    async def until_agents_run(self) -> None:
        """Wait until both agents reach each other."""
        shell = self.at()
        for pod in ("etcdscope-0", "etcdscope-1"):
            await shell.until(
                f"kubectl -n etcdscope wait pod/{pod} --for=condition=Ready --timeout=20s\n"
                f"address=$(kubectl -n etcdscope get pod {pod} -o jsonpath={{.status.podIP}})\n"
                f'curl -fsSm 5 --oauth2-bearer "$(cat {TOKEN})" $address:2390/api/v1/pair'
                """ | grep '"partner_responds":true'"""
            )
