"""A temporary etcd cluster: `async with Lab.start(LabSpec(members=3)) as lab: …`."""

import asyncio
import secrets
import shutil
import tempfile
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self

from etcdscope.model.records import replace
from etcdscope_lab import auth, cleanup, programs, queries
from etcdscope_lab.children import end, finish
from etcdscope_lab.gateway import GatewayClient, hexadecimal
from etcdscope_lab.load import LoadGenerator
from etcdscope_lab.member import LabMember, MemberFlags
from etcdscope_lab.network import Network, may_make_namespaces, open_network
from etcdscope_lab.spec import SIGNING_KEY, HostUnsupported, LabError, LabSpec, LoadSpec

if TYPE_CHECKING:
    from etcdscope_lab.certificates import Authority, Certificates

# etcd refuses to change a membership until all peers have been connected for 5 s
# (HealthInterval in server/etcdserver/server.go).
HEALTHY_AFTER_S: Final = 15.0
NOT_YET: Final = ("unhealthy cluster", "in sync with leader")
READY_S: Final = 60.0


class LabCluster:
    """A running cluster with its load; its processes and files are always removed.

    Errors: every method raises LabError only.
    """

    def __init__(
        self,
        spec: LabSpec,
        lab_id: str,
        directory: Path,
        network: Network,
        record: cleanup.CleanupRecord,
    ) -> None:
        self.spec = spec
        self.lab_id = lab_id
        self.directory = directory
        self.network = network
        self.cleanup = record
        self.members: list[LabMember] = []
        self.tasks: set[asyncio.Task[None]] = set()
        self.tracers: list[asyncio.subprocess.Process] = []
        self.certificates: Certificates | None = None
        self.password = ""  # of the users in auth.py
        self.load: LoadGenerator | None = None
        self.started = datetime.now(UTC)
        self.gateway: GatewayClient
        self._authority: Authority | None = None
        self._places = 0

    # ---- start and stop

    @classmethod
    @asynccontextmanager
    async def start(cls, spec: LabSpec | None = None) -> AsyncIterator[Self]:
        """Start a cluster, yield it when every member knows a leader, and stop it afterwards."""
        await asyncio.to_thread(cleanup.reap)
        stack = AsyncExitStack()
        try:
            yield await cls._start(spec or LabSpec(), stack)
        finally:
            await finish(asyncio.create_task(stack.aclose()))

    @classmethod
    async def _start(cls, spec: LabSpec, stack: AsyncExitStack) -> Self:
        if spec.like and not may_make_namespaces():
            raise HostUnsupported(
                "--like needs network namespaces: run it as root, with the programs ip and nsenter"
            )
        program = await _etcd(spec.version)
        lab = await cls._create(spec, stack)
        for _ in range(spec.members):
            await lab._announce(program, "new")
        cluster = {member.name: member.peer_url for member in lab.members}
        for member in lab.members:
            member.flags = lab._flags("new", cluster, member.flags.certificates)
        stack.push_async_callback(lab._end)
        await asyncio.gather(*(member.start() for member in lab.members))
        await lab.ready()
        ids = await queries.ids(lab.gateway, lab.members)
        for member in lab.members:
            member.member_id = ids[member.name]
        if spec.auth:
            lab.password = await auth.enable(lab.gateway, lab.members[0])
            await lab.ready()
        if spec.load:
            await lab.start_load(spec.load)
        return lab

    @classmethod
    async def _create(cls, spec: LabSpec, stack: AsyncExitStack) -> Self:
        """Create the directory, network and certificates of a cluster."""
        lab_id = secrets.token_hex(5)
        record = cleanup.CleanupRecord(lab_id)
        stack.callback(cleanup.Janitor(record).dismiss)
        stack.push_async_callback(asyncio.to_thread, record.remove_all)
        directory = (spec.directory or Path(tempfile.gettempdir())).resolve()
        directory /= f"etcdscope-lab-{lab_id}"
        if not spec.keep:
            record.add_directory(directory)
        directory.mkdir(mode=0o700, parents=True)
        network = await open_network(spec.network, lab_id, directory, spec.distance)
        stack.push_async_callback(network.close)
        lab = cls(spec, lab_id, directory, network, record)
        if spec.auth:
            auth.write_signing_key(directory / SIGNING_KEY)
        if spec.tls or (spec.platform and spec.platform.tls):
            lab._create_certificates()
        lab.gateway = await stack.enter_async_context(GatewayClient(lab.certificates))
        return lab

    async def _end(self) -> None:
        for task in self.tasks:
            task.cancel()
        await asyncio.gather(*self.tasks, return_exceptions=True)
        if self.load:
            await self.load.stop()
        # A member does not die while strace holds one of its threads.
        await asyncio.gather(*map(end, self.tracers))
        await asyncio.gather(*(member.kill() for member in self.members))

    def _create_certificates(self) -> None:
        from etcdscope_lab.certificates import Authority  # noqa: PLC0415

        self._authority = Authority(self.directory / "certificates")
        self.certificates = self._authority.issue(
            "client", (), self._lasting, common_name=not self.spec.auth
        )

    def renew_certificate(self, name: str, lasts: timedelta | None = None) -> None:
        """Replace the member's certificate and key in their files."""
        assert self._authority
        addresses = (self.member(name).address, "127.0.0.1")
        self._authority.issue(name, addresses, lasts or self._lasting)

    @property
    def authority(self) -> "Authority":
        if self._authority is None:
            raise LabError("this lab has no certificates: start it with --tls")
        return self._authority

    @property
    def _lasting(self) -> timedelta:
        return timedelta(days=self.spec.certificate_days)

    # ---- state

    @property
    def endpoints(self) -> list[str]:
        """Client URLs of all members, without those that were only added to the member list."""
        return [member.client_url for member in self.members if member.program]

    @property
    def login(self) -> str:
        """The user with the spec's rights, as user:password; empty without authentication."""
        return f"{auth.USERS[self.spec.rights]}:{self.password}" if self.spec.auth else ""

    @property
    def version(self) -> str:
        return next(member.version for member in self.members if member.program)

    def member(self, name: str) -> LabMember:
        for member in self.members:
            if member.name == name:
                return member
        known = ", ".join(member.name for member in self.members)
        raise LabError(f"no member {name!r}; there are: {known}")

    async def ready(self) -> None:
        """Wait until every running member knows a leader and a linearizable read succeeds."""
        await queries.ready(self.gateway, self.members, READY_S)

    async def leader(self) -> str:
        """Return the name of the leader; wait until a majority of the running members agree."""
        return (await queries.leader(self.gateway, self.members)).name

    async def call(
        self,
        method: str,
        *,
        member: str | None = None,
        **fields: Any,  # noqa: ANN401
    ) -> dict[str, Any]:
        """Send a request such as `kv/put` to one member (default: the leader)."""
        asked = self.member(member) if member else await queries.leader(self.gateway, self.members)
        return await queries.ask(self.gateway, asked, method, **fields)

    # ---- members

    async def start_member(self, name: str, *, version: str | None = None) -> LabMember:
        """Start a stopped member, optionally with another version of etcd."""
        member = self.member(name)
        if version:
            member.program = await _etcd(version)
        await member.start()
        return member

    async def stop_member(self, name: str) -> None:
        """Send SIGTERM and wait for the process to exit."""
        await self.member(name).stop()

    async def restart_member(self, name: str, *, version: str | None = None) -> LabMember:
        """Stop, start and wait until the cluster is healthy, like a rolling restart or upgrade."""
        await self.stop_member(name)
        member = await self.start_member(name, version=version)
        await self.ready()
        return member

    async def add_member(
        self, *, learner: bool = False, start: bool = True, after_s: float = 0.0
    ) -> LabMember:
        """Add a member, and start it `after_s` later; without `start`, it has no host at all."""
        program = self.member(await self.leader()).program if start else None
        member = await self._announce(program, "existing")
        member.learner = learner
        try:
            added = await self._change("member/add", peerURLs=[member.peer_url], isLearner=learner)
        except BaseException:
            self.members.remove(member)
            raise
        member.member_id = hexadecimal(added["member"]["ID"])
        cluster = {one.name: one.peer_url for one in self.members}
        member.flags = self._flags("existing", cluster, member.flags.certificates)
        if start:
            await asyncio.sleep(after_s)
            await member.start()
            await self.ready()
        return member

    async def promote_member(self, name: str) -> None:
        """Make a learner a voter, once it has caught up."""
        member = self.member(name)
        await self._change("member/promote", ID=str(int(member.member_id, 16)))
        member.learner = False

    async def remove_member(self, name: str) -> None:
        """Remove a member from the cluster, kill it and delete its data."""
        member = self.member(name)
        # A member that is asked to remove itself stops before it responds.
        leader = await self.leader()
        others = (one.name for one in self.members if one.running and one is not member)
        asked = next(others, leader) if leader == name else leader
        await self._change("member/remove", member=asked, ID=str(int(member.member_id, 16)))
        await member.kill()
        await asyncio.to_thread(shutil.rmtree, member.data_dir, ignore_errors=True)
        self.members.remove(member)

    async def replace_member(self, name: str) -> LabMember:
        """Remove a member and add a new one with empty data."""
        await self.remove_member(name)
        return await self.add_member()

    async def copy_member(self, member: LabMember) -> LabMember:
        """Copy a stopped member and its data to another address; the copy is not started.

        It has the member id of the original and is not in `members`.
        """
        self._places += 1
        await self.network.attach(self._places)
        copy = replace(
            member,
            directory=member.directory / f"copy-{self._places}",
            place=self._places,
            address=self.network.address(self._places),
            inside=self.network.inside(self._places),
            process=None,
        )
        await asyncio.to_thread(shutil.copytree, member.data_dir, copy.data_dir)
        return copy

    async def _announce(self, program: programs.Program | None, state: str) -> LabMember:
        self._places += 1
        place, name = self._places, f"m{self._places}"
        address = self.network.address(place)
        if program:
            await self.network.attach(place)
        files = None
        if self._authority:
            files = self._authority.issue(name, (address, "127.0.0.1"), self._lasting)
        member = LabMember(
            name=name,
            place=place,
            address=address,
            spec=self.spec,
            directory=self.directory,
            inside=self.network.inside(place) if program else (),
            lab_id=self.lab_id,
            program=program,
            flags=self._flags(state, {}, files),
        )
        self.members.append(member)
        return member

    def _flags(
        self, state: str, cluster: dict[str, str], files: "Certificates | None"
    ) -> MemberFlags:
        return MemberFlags(cluster, state, self.lab_id, self.spec.quota_bytes, files)

    async def _change(
        self,
        method: str,
        **fields: Any,  # noqa: ANN401
    ) -> dict[str, Any]:
        deadline = asyncio.get_running_loop().time() + HEALTHY_AFTER_S
        while True:
            try:
                return await self.call(f"cluster/{method}", **fields)
            except LabError as error:
                late = asyncio.get_running_loop().time() > deadline
                if late or not any(words in str(error) for words in NOT_YET):
                    raise
            await asyncio.sleep(0.25)

    # ---- load

    async def start_load(self, spec: LoadSpec) -> LoadGenerator:
        """Start the background load, replacing the present one."""
        await self.stop_load()
        self.load = await LoadGenerator.start(
            spec,
            [member.gateway_url for member in self.members if member.program],
            self.certificates,
            lab_id=self.lab_id,
            log=self.directory / "load.log",
            inside=await self.network.clients(),
            grpc_endpoints=[member.grpc_url for member in self.members if member.program],
            token=self.gateway.token,
        )
        return self.load

    async def stop_load(self) -> None:
        if self.load:
            await self.load.stop()
        self.load = None


async def _etcd(version: str | None) -> programs.Program:
    try:
        return await asyncio.to_thread(programs.find, "etcd", version)
    except programs.ProgramMissing as error:
        raise LabError(str(error)) from error
