"""One member of a lab: its addresses, files and etcd process."""

import asyncio
import os
import signal
from asyncio.subprocess import Process
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from etcdscope.model.records import replace
from etcdscope_lab.certificates import Certificates
from etcdscope_lab.children import end, spawn
from etcdscope_lab.network import METRICS_PORT
from etcdscope_lab.node import GRPC_TUNNEL_PORT, HTTP_TUNNEL_PORT, LabNode
from etcdscope_lab.platforms import Platform
from etcdscope_lab.programs import Program
from etcdscope_lab.spec import SIGNING_KEY, LabError, LabSpec

# On SIGTERM, etcd waits up to 7 s for open streams, transfers leadership and takes another second.
GRACE_S: Final = 20.0
# Marks the log line that says why etcd exited, most reliable first: levels of zap and capnslog, a
# wrong flag.
EXIT_REASONS: Final = (
    '"level":"fatal"',
    '"level":"panic"',
    " C | ",
    "panic:",
    "flag provided",
    "error",
)


@dataclass(frozen=True, slots=True)
class MemberFlags:
    """Flags of one member, apart from those of the LabSpec."""

    cluster: Mapping[str, str]  # name → peer URL
    state: str  # new | existing
    token: str
    quota_bytes: int | None
    certificates: Certificates | None
    advertised: str = ""  # advertised client URL, if not the one that it listens on
    extra: tuple[str, ...] = ()  # come last: etcd takes the last value of a flag


@dataclass(slots=True)
class LabMember:
    """A member, running or not.

    `member_id` is in hex, "" until it is known. `program` is None for a member that was added to
    the member list but never started.
    """

    name: str
    place: int
    address: str
    spec: LabSpec
    directory: Path
    inside: tuple[str, ...]
    lab_id: str
    program: Program | None
    flags: MemberFlags
    learner: bool = False
    member_id: str = ""
    process: Process | None = field(default=None, repr=False)
    relaying: asyncio.Task[None] | None = field(default=None, repr=False)

    @property
    def client_url(self) -> str:
        return f"{self._scheme}://{self.address}:{self.spec.client_port}"

    @property
    def grpc_url(self) -> str:
        """Where the lab's own clients send gRPC."""
        port = GRPC_TUNNEL_PORT if self.spec.like else self.spec.client_port
        return f"{self._scheme}://{self.address}:{port}"

    @property
    def gateway_url(self) -> str:
        """Where the lab's own clients send HTTP."""
        port = HTTP_TUNNEL_PORT if self.spec.like else self.spec.client_port
        return f"{self._scheme}://{self.address}:{port}"

    @property
    def peer_url(self) -> str:
        return f"{self._scheme}://{self.address}:{self.spec.peer_port}"

    @property
    def metrics_url(self) -> str:
        if self.spec.metrics_listener:
            return f"http://{self.address}:{METRICS_PORT}/metrics"
        return f"{self.gateway_url}/metrics"

    @property
    def data_dir(self) -> Path:
        return self.directory / self.name

    @property
    def root(self) -> Path:
        """The files of its node, in an imitation."""
        return self.directory / f"{self.name}-node"

    @property
    def log_path(self) -> Path:
        return self.directory / f"{self.name}.log"

    @property
    def version(self) -> str:
        return self.program.version if self.program else ""

    @property
    def pid(self) -> int | None:
        return self.process.pid if self.process and self.running else None

    @property
    def running(self) -> bool:
        """True for a frozen process too."""
        return self.process is not None and self.process.returncode is None

    async def start(self) -> None:
        """Start etcd with its present data; do nothing if it is running."""
        if self.running:
            return
        if self.program is None:
            raise LabError(
                f"{self.name} was added to the member list only: it has no etcd to start"
            )
        if self.spec.platform:
            await self._start_on(self.node(self.spec.platform), self.program)
            return
        argv = (*self.inside, *self._environment(), *self.program.argv, *self.arguments())
        self.process = await spawn(argv, lab_id=self.lab_id, log=self.log_path)

    def node(self, platform: Platform) -> LabNode:
        return LabNode(
            platform,
            self.name,
            self.address,
            self.root,
            self.version,
            self.spec.status_as,
            self.flags.certificates,
        )

    async def _start_on(self, node: LabNode, program: Program) -> None:
        await self._relay_ended()
        flags = self._flags() | node.flags
        if self.flags.advertised:
            flags["advertise-client-urls"] = self.flags.advertised
        for flag in (*self.spec.extra_flags, *self.flags.extra):
            name, equals, value = flag.lstrip("-").partition("=")
            flags[name] = value if equals else "true"
        argv = (*self.inside, *node.install(program.argv, flags))
        self.process = await spawn(argv, lab_id=self.lab_id, log=self.log_path)
        self.relaying = asyncio.create_task(self._relay(node, self.process))

    async def _relay(self, node: LabNode, etcd: Process) -> None:
        """Run the relays as long as etcd, so that the ports of a dead member refuse connections."""
        argv = (*self.inside, *node.relay_command())
        relay = await spawn(argv, lab_id=self.lab_id, log=self.directory / "relay.log")
        try:
            await etcd.wait()
        finally:
            await end(relay)

    async def _relay_ended(self) -> None:
        if self.relaying:
            await asyncio.shield(self.relaying)

    async def stop(self) -> None:
        """Send SIGTERM and wait for the process to exit; a leader transfers leadership first."""
        self.signal(signal.SIGCONT)
        await end(self.process, grace_s=GRACE_S)
        await self._relay_ended()

    async def kill(self) -> None:
        """Send SIGKILL and wait for the process to exit."""
        await end(self.process)
        await self._relay_ended()

    def signal(self, what: signal.Signals) -> None:
        if self.pid:
            with suppress(ProcessLookupError):  # it has just exited
                os.kill(self.pid, what)

    def with_quota(self, quota_bytes: int | None) -> None:
        """Takes effect at the next start."""
        self.flags = replace(self.flags, quota_bytes=quota_bytes)

    def with_advertised(self, url: str) -> None:
        """Takes effect at the next start; "" restores the default."""
        self.flags = replace(self.flags, advertised=url)

    def with_flags(self, *flags: str) -> None:
        """Takes effect at the next start; replaces earlier extra flags."""
        self.flags = replace(self.flags, extra=flags)

    def exit_reason(self) -> str:
        """Return the line of the log that says why etcd exited."""
        try:
            lines = self.log_path.read_text(errors="replace").strip().splitlines()
        except FileNotFoundError:
            return "no log"
        for mark in EXIT_REASONS:
            for line in reversed(lines):
                if mark in line:
                    return line[:300]
        return lines[-1][:300] if lines else "an empty log"

    @property
    def _scheme(self) -> str:
        return "https" if self.flags.certificates else "http"

    def _environment(self) -> Sequence[str]:
        spec = self.spec
        if not spec.timeouts_in_environment:
            return ()
        heartbeat = f"ETCD_HEARTBEAT_INTERVAL={spec.heartbeat_ms}"
        return ("env", heartbeat, f"ETCD_ELECTION_TIMEOUT={spec.election_ms}")

    def arguments(self) -> Sequence[str]:
        usual = (f"--{name}={value}" for name, value in self._flags().items())
        return (*usual, *self.spec.extra_flags, *self.flags.extra)

    def _flags(self) -> dict[str, str]:
        spec, own = self.spec, self.flags
        flags = {
            "name": self.name,
            "data-dir": str(self.data_dir),
            "listen-client-urls": self.client_url,
            "advertise-client-urls": own.advertised or self.client_url,
            "listen-peer-urls": self.peer_url,
            "initial-advertise-peer-urls": self.peer_url,
            "initial-cluster": ",".join(f"{name}={url}" for name, url in own.cluster.items()),
            "initial-cluster-state": own.state,
            "initial-cluster-token": own.token,
        }
        if not spec.timeouts_in_environment and not spec.like:
            flags["heartbeat-interval"] = str(spec.heartbeat_ms)
            flags["election-timeout"] = str(spec.election_ms)
        if own.quota_bytes:
            flags["quota-backend-bytes"] = str(own.quota_bytes)
        if spec.auth:  # unlike a simple token, a JWT stays valid when members restart
            key = self.directory / SIGNING_KEY
            flags["auth-token"] = f"jwt,priv-key={key},sign-method=HS256,ttl=720h"
            flags["bcrypt-cost"] = "4"  # the least: on a busy machine, logins would time out
        if spec.metrics_listener:
            flags["listen-metrics-urls"] = f"http://{self.address}:{METRICS_PORT}"
        if files := own.certificates:
            for side in ("", "peer-"):
                flags |= {
                    f"{side}trusted-ca-file": str(files.ca),
                    f"{side}cert-file": str(files.cert),
                    f"{side}key-file": str(files.key),
                    f"{side}client-cert-auth": "true",
                }
        return flags
