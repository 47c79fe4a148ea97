"""An administrator with a shell on the node, and a workstation that receives notifications."""

import asyncio
import json
import shlex
from asyncio.subprocess import PIPE, STDOUT
from contextlib import asynccontextmanager, suppress

from tests.system.deploy.objects import ROOT
from tests.system.kubeadm.receiver import receiver

from etcdscope_lab.children import end, run

# Only a hang takes longer. After a crash, the kubelet may wait five minutes to restart a container.
HANG_S = 600
TOKEN = "/etc/kubernetes/etcdscope-token"
# The shell is root's already. Each command starts in the checkout.
PRELUDE = f'sudo() {{ "$@"; }}\ncd {shlex.quote(str(ROOT))}\n'


class Failed(Exception):
    """A command failed; the message has the command and its output."""


class Administrator:
    def __init__(self, node, transcript):
        self.node = node
        self.notifications = []
        self.webhook = ""
        self.notes = ""
        self.incident = ""
        self._transcript = transcript

    def log(self, text):
        print(text, file=self._transcript, flush=True)

    async def run(self, script, answer=""):
        """Run commands on the node, and return their output."""
        shell = (*self.node.enter, "bash", "-eo", "pipefail", "-c", PRELUDE + script)
        process = await asyncio.create_subprocess_exec(
            *shell, stdin=PIPE, stdout=PIPE, stderr=STDOUT
        )
        try:
            async with asyncio.timeout(HANG_S):
                output = (await process.communicate(answer.encode()))[0].decode()
        finally:
            await end(process)
        self.log(f"$ {script.strip()}\n{output}")
        if process.returncode:
            raise Failed(f"exit code {process.returncode} from\n{script.strip()}\n{output}")
        return output

    async def until(self, script):
        """Repeat commands until they succeed, and return their output."""
        async with asyncio.timeout(HANG_S):
            while True:
                with suppress(Failed):
                    return await self.run(script)
                await asyncio.sleep(1)

    @staticmethod
    def curl(url):
        return f'curl -fsS -H "Authorization: Bearer $(cat {TOKEN})" {shlex.quote(url)}'

    async def get(self, url):
        return json.loads(await self.run(self.curl(url)))

    async def get_from_workstation(self, url):
        header = f"Authorization: Bearer {await self.node.shell(f'cat {TOKEN}')}"
        return json.loads(await run(("curl", "-fsS", "-m", str(HANG_S), "-H", header, url)))

    async def notified(self, matches):
        """Wait for an event that matches, and return it."""
        async with asyncio.timeout(HANG_S):
            while not (found := next(filter(matches, self.notifications), None)):  # noqa: ASYNC110
                await asyncio.sleep(0.2)
        return found

    @asynccontextmanager
    async def receiving(self):
        async with receiver(self.node.network.observer, 8080, self._receive) as self.webhook:
            yield

    def _receive(self, body):
        self.notifications.append(body["event"])
        self.log(f"notification: {json.dumps(body['event'])}")
