"""Everything that runs before the fault: etcd, its clients, the agent and the chat."""

import asyncio
import shlex
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from typing import Literal

from tests.deadline import HANG_S
from tests.system.drill import neighbours, programs
from tests.system.drill.backups import Backups
from tests.system.drill.chat import Chat
from tests.system.drill.host import Host, error
from tests.system.drill.shell import Shell
from tests.system.drill.transcript import Failed
from tests.system.drill.writer import Writer
from tests.system.tools.undelete.control_plane import control_plane
from tests.versions import SERIES

from etcdscope_lab import children
from etcdscope_lab.cluster import Lab, LabSpec
from etcdscope_lab.gateway import hexadecimal

# Each drill has a network of its own, so the agent can have its default address.
AGENT = "http://127.0.0.1:2390"
# The agent has then scraped each member twice, and knows its flags and its quota.
WARM_UP_S = 12.0
# Those of Kubespray's second etcd.
EVENTS_PORTS = {"client_port": 2383, "peer_port": 2382}


@dataclass(frozen=True, kw_only=True)
class Setup:
    """The circumstances of a drill.

    ``variables``: `check` connects by exported ETCDCTL_* variables, and not by flags.
    ``new_shell``: the commands are pasted into a new shell, which has no such variables.
    ``from_chat``: the person follows the step in the chat's message before running `check`.
    ``beside``: what the other etcd nearby serves. The "main cluster" runs on the same hosts, under
        the unit etcd. The agent and `check` get the kubeconfig of the "API server".
    ``programs``: what the steps need besides the usual ones.
    ``small_host``: m1 has a core, memory and a volume that a neighbour can use up.
    ``backups``: S3 runs, and the person has the key of the backups there.
    ``named``: the agent has a name for the cluster, from a configuration file.
    """

    etcd: str = SERIES
    tls: bool = False
    auth: bool = False
    kubernetes: Literal["", "API server", "controllers"] = ""
    beside: Literal["", "API server", "main cluster"] = ""
    shell: Literal["bash", "sh"] = "bash"
    variables: bool = False
    new_shell: bool = False
    from_chat: bool = False
    quota_bytes: int | None = None
    agent_flags: tuple[str, ...] = ()
    programs: tuple[str, ...] = ()
    small_host: bool = False
    backups: bool = False
    named: bool = False

    def __str__(self):
        cluster = {"TLS": self.tls, "authentication": self.auth, "Kubernetes": self.kubernetes}
        shell = f"{'new' if self.new_shell else 'same'} {self.shell}"
        connection = "`ETCDCTL_*`" if self.variables else "flags"
        return ", ".join((self.etcd, *filter(cluster.get, cluster))) + f"; {connection}, {shell}"


class Site:
    """``clients``: the tasks of further clients, by the name under which a step may know them."""

    def __init__(self, setup, lab, chat, stack):
        self.setup, self.lab, self.chat, self.stack = setup, lab, chat, stack
        unit = "etcd-events" if setup.beside == "main cluster" else "etcd"
        self.hosts = {member.name: Host(lab, member, {unit: member}) for member in lab.members}
        self.writer = Writer(lab)
        self.kubernetes = self.neighbour = self.backups = None
        self._agent = self._files = None
        self.clients = {}
        self._kubeconfig = None
        self._bin = lab.directory / "bin"
        self._home = lab.directory / "home"

    @classmethod
    @asynccontextmanager
    async def start(cls, setup, files):
        """``files``: the path to which the endings of the agent's log and recording are added."""
        spec = LabSpec(
            version=setup.etcd,
            network="namespaces",
            tls=setup.tls,
            auth=setup.auth,
            quota_bytes=setup.quota_bytes,
            election_ms=2_000,  # a busy machine must not depose a leader
            **(EVENTS_PORTS if setup.beside == "main cluster" else {}),
        )
        async with Lab.start(spec) as lab, Chat.open() as chat, AsyncExitStack() as stack:
            site = cls(setup, lab, chat, stack)
            site._home.mkdir()
            programs.install(setup, site._bin)
            if setup.small_host:
                await lab.fault("small-host", "m1")
            if setup.kubernetes:
                await site._start_kubernetes()
            if setup.beside:
                await site._start_neighbour()
            if setup.backups:
                starting = Backups.start(lab.directory / "s3", lab.network.observer)
                site.backups = await stack.enter_async_context(starting)
            site.background(site.writer.run())
            site._files = files
            for ending in (".agent.log", ".recording"):
                files.with_suffix(ending).unlink(missing_ok=True)
            await site._start_agent()
            yield site

    def background(self, work):
        task = asyncio.create_task(work)
        self.stack.push_async_callback(cancel, task)
        return task

    async def leader(self):
        """Unlike the lab, this gives a member on a busy machine more than a second to respond."""
        status = await self.lab.call("maintenance/status", member="m1")
        leader = hexadecimal(status["leader"])
        return next(host for host in self.hosts.values() if host.member.member_id == leader)

    async def followers(self):
        leader = await self.leader()
        return [host for host in self.hosts.values() if host is not leader]

    @property
    def connection(self):
        """Return etcdctl's flags and their values. The person types the password when asked."""
        flags = {"endpoints": ",".join(self.lab.endpoints)}
        if files := self.lab.certificates:
            flags |= {"cacert": str(files.ca), "cert": str(files.cert), "key": str(files.key)}
        return flags | ({"user": "root"} if self.setup.auth else {})

    @property
    def check_command(self):
        flags = [] if self.setup.variables else self.flags
        return shlex.join(
            ("etcdscope", "check", *flags, *["--kubernetes"] * bool(self._kubeconfig))
        )

    @property
    def flags(self):
        return [word for name, value in self.connection.items() for word in (f"--{name}", value)]

    async def open_shell(self, *, variables=False):
        """Return a shell on the agent's host."""
        exported = {}
        if variables:
            exported = {f"ETCDCTL_{name.upper()}": value for name, value in self.connection.items()}
            exported |= {"ETCDCTL_PASSWORD": self.lab.password} if self.setup.auth else {}
        return await self._shell(self._home, exported, stand_in=_no_etcd_here)

    async def log_in(self, host):
        home = self.lab.directory / f"home-{host.name}"
        home.mkdir(exist_ok=True)
        return await self._shell(home, {}, inside=host.member.inside, stand_in=host.play)

    async def _shell(self, home, variables, **how):
        variables = {"PATH": str(self._bin), **variables}
        shell = Shell.open(self.setup.shell, home=home, variables=variables, lab=self.lab, **how)
        return await self.stack.enter_async_context(shell)

    async def _start_kubernetes(self):
        plane = control_plane(
            self._kube_folder(),
            {"secrets": "aescbc"},
            storage=(self.lab, ",".join(self.lab.endpoints), self.lab.certificates),
            controllers=self.setup.kubernetes == "controllers",
        )
        self.kubernetes = await self.stack.enter_async_context(plane)
        self._use(self.kubernetes)

    async def _start_neighbour(self):
        if self.setup.beside == "API server":
            starting = neighbours.under_an_api_server(self._kube_folder())
        else:
            starting = neighbours.on_the_same_hosts(self.lab)
        self.neighbour = await self.stack.enter_async_context(starting)
        for name, member in self.neighbour.members.items():
            self.hosts[name].units["etcd"] = member
        if self.neighbour.kubernetes:
            self._use(self.neighbour.kubernetes)
        self.background(self.neighbour.run())

    def _kube_folder(self):
        folder = self._home / ".kube"
        folder.mkdir(exist_ok=True)
        return folder

    def _use(self, kubernetes):
        self._kubeconfig = kubernetes.kubeconfig
        (self._kube_folder() / "config").symlink_to(self._kubeconfig)

    async def restart_agent(self):
        """It gets the present endpoints."""
        await children.end(self._agent, grace_s=10.0)
        await self._start_agent()

    async def _start_agent(self):
        flags = [*self.flags, *self.chat.flags, *self.setup.agent_flags]
        if self.setup.auth:
            (self._home / "password").write_text(self.lab.password)
            flags += ("--password-file", str(self._home / "password"))
        if self.setup.named:
            (self._home / "etcdscope.toml").write_text("[clusters.prod]\n")
            flags += ("--config", str(self._home / "etcdscope.toml"))
        if self._kubeconfig:
            flags += ("--kubeconfig", str(self._kubeconfig))
        log, recording = map(self._files.with_suffix, (".agent.log", ".recording"))
        flags += ("--data-dir", str(self._home / "history"), "--record", str(recording))
        argv = (str(self._bin / "etcdscope"), "serve", *flags)
        agent = self._agent = await children.spawn(argv, lab_id=self.lab.lab_id, log=log)
        self.stack.push_async_callback(children.end, agent, grace_s=10.0)
        async with asyncio.timeout(HANG_S):
            while not await _listens():
                if agent.returncode is not None:
                    raise Failed(f"The agent has ended: {log.read_text()[-500:]}")
                await asyncio.sleep(0.5)
        await asyncio.sleep(WARM_UP_S)


async def cancel(task):
    """End a task, and raise its error if it has one."""
    task.cancel()
    (result,) = await asyncio.gather(task, return_exceptions=True)
    if isinstance(result, Exception):
        raise result


async def _listens():
    try:
        _, connection = await asyncio.open_connection(*AGENT.removeprefix("http://").split(":"))
    except OSError:
        return False
    connection.close()
    return True


async def _no_etcd_here(words):
    return error(f"{words[0]}: etcd does not run on this host, and the step names no other.")
