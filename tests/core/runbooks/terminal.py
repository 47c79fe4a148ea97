"""Runs printed steps in bash against a lab cluster, as an operator would."""

import asyncio
import os
import re
import shlex
import sys
from asyncio.subprocess import PIPE, STDOUT

from tests.deadline import HANG_S

from etcdscope_lab.programs import find

# The lab has no systemd. This function hands the verb to the test, and waits until it is done.
SYSTEMCTL = 'systemctl() { echo "systemctl $1"; read -r; }'
# What a sentence asks the operator to write into a member's configuration.
SETTING = re.compile(r"--initial-cluster(?:-state)?=\S+|--force-new-cluster")
OTHER_ADVICE = re.compile(r"etcdscope (?!inspect |backup |ok-to-stop )")


class Terminal:
    def __init__(self, lab, directory):
        self.lab, self.directory = lab, directory
        series = lab.spec.version
        tools = ("etcdctl",) if series == "3.4" else ("etcdctl", "etcdutl")
        functions = [f'{t}() {{ {shlex.join(find(t, series).argv)} "$@"; }}' for t in tools]
        functions.append(f'etcdscope() {{ {shlex.quote(sys.executable)} -m etcdscope "$@"; }}')
        self._profile = "\n".join((*functions, SYSTEMCTL))
        self._environment = {"PATH": os.environ["PATH"], "XDG_STATE_HOME": str(directory)}
        if files := lab.certificates:
            paths = {"CACERT": files.ca, "CERT": files.cert, "KEY": files.key}
            self._environment |= {f"ETCDCTL_{name}": str(path) for name, path in paths.items()}
        if lab.spec.auth:
            self._environment["ETCDCTL_USER"] = f"root:{lab.password}"

    async def follow(self, steps):
        """Run each command unchanged, on the hosts that its comment names."""
        for step in steps:
            if not step.run or OTHER_ADVICE.match(step.run):
                continue
            names = re.findall(r"m\d+", step.run.partition("   # on ")[2])
            for host in [self.lab.member(name) for name in names] or [None]:
                if (settings := SETTING.findall(step.say)) or "remove that flag" in step.say:
                    host.with_flags(*settings)
                await self._succeed(step, host)

    async def _succeed(self, step, host):
        """Repeat a command only if its sentence says to try again."""
        for _ in range(30 if "try again" in step.say else 1):
            code, output = await self.run(step.run.replace("stop MEMBER ", "stop m2 "), host)
            if code == 0:
                return
            await asyncio.sleep(1)
        raise AssertionError(f"{step.run}\n{output}")

    async def etcdctl(self, arguments, endpoint=None):
        endpoint = endpoint or next(one.client_url for one in self.lab.members if one.running)
        code, output = await self.run(f"etcdctl --endpoints {endpoint} {arguments}")
        assert code == 0, output
        return output

    async def run(self, command, host=None):
        # A placeholder or etcdctl's default endpoint would lead out of the lab.
        unaddressed = re.search(r"etcdctl (?!--endpoints http|snapshot restore)", command)
        assert "ETCDCTL_ENDPOINTS=http" in command or not unaddressed, command
        shell = await asyncio.create_subprocess_exec(
            *("bash", "-c", f"{self._profile}\n{command}"),
            stdin=PIPE,
            stdout=PIPE,
            stderr=STDOUT,
            cwd=self.directory,
            env=self._environment,
        )
        output = ""
        try:
            async with asyncio.timeout(HANG_S):
                async for line in shell.stdout:
                    output += line.decode()
                    if line.startswith(b"systemctl "):
                        await _systemctl(line.split()[1].decode(), host)
                        shell.stdin.write(b"\n")
                return await shell.wait(), output
        except TimeoutError:
            raise AssertionError(f"{command} hangs:\n{output}") from None
        finally:
            shell.stdin.close()
            if shell.returncode is None:
                shell.kill()
                await shell.wait()


async def _systemctl(verb, host):
    if verb in ("stop", "restart"):
        await host.stop()
    if verb in ("start", "restart"):
        await host.start()
