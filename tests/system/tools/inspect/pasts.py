"""Gives a real cluster a past, and records every write that it acknowledged."""

import asyncio
import json
import shutil
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.core.runbooks.terminal import Terminal
from tests.deadline import HANG_S

from etcdscope.model.records import replace
from etcdscope_lab.cluster import Lab, LabError, LabSpec
from etcdscope_lab.gateway import encoded
from etcdscope_lab.programs import find

MEMORY = Path("/dev/shm")


@dataclass
class Write:
    key: str
    value: bytes
    revision: int
    index: int  # of the log; not lower than that of its entry
    only_on: str = ""  # the path of a member that took it apart from its cluster
    in_backup: bool = False


class Host:
    """A member with the configuration that an operator edits."""

    def __init__(self, member, wal_dir, flags):
        self.member, self.name, self.wal_dir = member, member.name, wal_dir
        self.settings = flags | ({"--wal-dir": wal_dir} if wal_dir else {})
        self.first_settings = None

    @property
    def wal(self):
        return self.wal_dir or self.member.data_dir / "member/wal"

    @property
    def database(self):
        return self.member.data_dir / "member/snap/db"

    def configure(self, *flags):
        for flag in flags:
            name, _, value = flag.partition("=")
            self.settings[name] = value or "true"

    async def start(self):
        self.first_settings = self.first_settings or dict(self.settings)
        self.member.with_flags(*(f"{name}={value}" for name, value in self.settings.items()))
        await self.member.start()

    async def stop(self):
        await self.member.stop()

    def wipe(self):
        shutil.rmtree(self.wal, ignore_errors=True)
        shutil.rmtree(self.member.data_dir, ignore_errors=True)
        self.member.data_dir.mkdir(mode=0o700)


def start_lab():
    """Return a lab whose addresses and clean-up several clusters use, one after the other."""
    directory = MEMORY if MEMORY.is_dir() and shutil.disk_usage(MEMORY).free > 2**32 else None
    spec = LabSpec(1, "3.5", "loopback", directory=directory, heartbeat_ms=50, election_ms=500)
    return Lab.start(spec)


class Cluster:
    def __init__(self, lab, directory, *, separate_wal, snapshot_count):
        self.lab, self.directory, self.terminal = lab, directory, Terminal(lab, directory)
        self.writes, self.learner = [], None
        self.notes = []  # shown if a test fails
        # The check makes every addition wait five seconds. A recovery may turn it on again.
        flags = {"--snapshot-count": snapshot_count, "--strict-reconfig-check": "false"}
        self.hosts = [
            Host(one, directory / f"log of {one.name}" if separate_wal else None, flags)
            for one in lab.members
        ]

    @classmethod
    @asynccontextmanager
    async def empty(cls, lab, version, size, **options):
        """Yield hosts on which no etcd runs yet."""
        await lab.members[0].kill()
        lab.spec = replace(lab.spec, version=version[:3])  # selects etcdctl and etcdutl
        with TemporaryDirectory(dir=lab.directory) as name:
            model = replace(lab.members[0], directory=Path(name), program=find("etcd", version))
            lab.members[:] = (
                replace(model, name=f"m{n}", place=n, address=lab.network.address(n), process=None)
                for n in range(1, size + 1)
            )
            cluster = cls(lab, Path(name), **options)
            try:
                yield cluster
            except BaseException as error:
                for host in cluster.hosts:
                    state = "runs" if host.member.running else "has stopped"
                    error.add_note(f"{host.name} {state}: {host.member.exit_reason()}")
                error.add_note("\n".join(cluster.notes))
                raise
            finally:
                await cluster.kill()

    @property
    def running(self):
        return [one for one in self.hosts if one.member.running]

    @property
    def voters(self):
        return [one for one in self.running if one is not self.learner]

    async def call(self, host, method, *, done="", **fields):
        """Repeat a request until it succeeds, or its error shows that an earlier one has."""
        async with asyncio.timeout(HANG_S):
            while True:
                assert host.member.running, f"{host.name}: {host.member.exit_reason()}"
                try:
                    return await self.lab.gateway.call(host.member.client_url, method, **fields)
                except LabError as error:
                    if done and done in str(error):
                        return None
                await asyncio.sleep(0.1)

    async def serves(self, host):
        await self.call(host, "kv/range", key=encoded(b"any"), serializable=host is self.learner)

    async def settle(self):
        """Wait until all running members serve, and have applied the same log."""
        index = int((await self.call(await self.leader(), "maintenance/status"))["raftIndex"])
        async with asyncio.timeout(HANG_S):
            for host in self.running:
                while await self._applied(host) < index:  # noqa: ASYNC110
                    await asyncio.sleep(0.1)

    async def _applied(self, host):
        return int((await self.call(host, "maintenance/status"))["raftAppliedIndex"])

    async def peers_list(self, count):
        """A new member exits if a peer gives it an older member list, or no cluster version yet."""
        async with asyncio.timeout(HANG_S):
            for host in self.running:
                while not await self._expects(host, count):  # noqa: ASYNC110
                    await asyncio.sleep(0.1)

    async def _expects(self, host, count):
        get, url = self.lab.gateway.get, host.member.peer_url
        try:
            decided = "not_decided" not in await get(f"{url}/version")
            return decided and len(json.loads(await get(f"{url}/members"))) == count
        except LabError:  # it does not listen yet
            assert host.member.running
            return False

    async def leader(self):
        """Ask all at once: a member that has just joined can take seconds to answer."""
        asking = [asyncio.create_task(self._once_it_leads(one)) for one in self.voters]
        try:
            async with asyncio.timeout(HANG_S):
                done, _ = await asyncio.wait(asking, return_when=asyncio.FIRST_COMPLETED)
            return done.pop().result()
        finally:
            for task in asking:
                task.cancel()
            await asyncio.gather(*asking, return_exceptions=True)

    async def _once_it_leads(self, host):
        while True:
            status = await self.call(host, "maintenance/status")
            if status.get("leader") == status["header"]["member_id"]:
                return host
            await asyncio.sleep(0.1)

    async def write(self, count, asked, *, apart=False):
        for _ in range(count):
            key = f"/key/{len(self.writes):04}"
            value = f"value of {key};".encode() * 8
            put = await self.call(asked, "kv/put", key=encoded(key.encode()), value=encoded(value))
            index = int((await self.call(asked, "maintenance/status"))["raftIndex"])
            only_on = str(asked.member.data_dir) if apart else ""
            self.writes.append(Write(key, value, int(put["header"]["revision"]), index, only_on))

    async def listed(self, asked):
        members = (await self.call(asked, "cluster/member/list"))["members"]
        return {one["peerURLs"][0]: one for one in members}

    async def found(self, hosts):
        for host in hosts:
            host.configure(f"--initial-cluster={_list(hosts)}")
            await host.start()
        await asyncio.gather(*map(self.serves, hosts))

    async def join(self, host, asked, *, promote=True):
        """Do not wait until it serves, which can take seconds."""
        url = host.member.peer_url
        await self.call(asked, "cluster/member/add", done="exist", peerURLs=[url], isLearner=True)
        await self.peers_list(len(self.running) + 1)
        host.wipe()
        members = _list([*self.running, host])
        host.configure("--initial-cluster-state=existing", f"--initial-cluster={members}")
        await host.start()
        self.learner = host
        if promote:
            added = (await self.listed(asked))[url]["ID"]
            await self.call(asked, "cluster/member/promote", done="is not a learner", ID=added)
            self.learner = None
        await self.write(2, asked)

    async def replace_member(self, host):
        await host.member.kill()
        asked = await self.leader()
        gone = (await self.listed(asked))[host.member.peer_url]["ID"]
        await self.call(asked, "cluster/member/remove", done="not found", ID=gone)
        await self.join(host, asked)

    async def save(self, name):
        source = await self.leader()
        await self.call(source, "maintenance/hash")
        await self.terminal.etcdctl(f"snapshot save {name}", source.member.client_url)
        return self.directory / name

    async def restore(self, token, *, bump):
        hosts, file = self.running, await self.save(f"snapshot-{len(self.writes)}.db")
        await self.kill()
        old = self.lab.spec.version == "3.4"
        for host in hosts:
            host.wipe()
            member = host.member
            member.data_dir.rmdir()
            code, output = await self.terminal.run(
                f"{'etcdctl' if old else 'etcdutl'} snapshot restore {file} --name {host.name}"
                f" --data-dir {member.data_dir} --wal-dir '{host.wal_dir or ''}'"
                f" --initial-advertise-peer-urls {member.peer_url} --initial-cluster {_list(hosts)}"
                f" --initial-cluster-token {token}"
                + " --bump-revision 5000 --mark-compacted"
                * (bump and not old)
            )
            assert code == 0, output
        for host in hosts:
            await host.start()
        await asyncio.gather(*map(self.serves, hosts))
        for write in self.writes:
            write.index = 0

    async def force(self, host):
        """Start a stopped member as a cluster of one, and take the flag out again."""
        host.configure("--force-new-cluster")
        await host.start()
        await self.serves(host)
        del host.settings["--force-new-cluster"]

    async def force_and_regrow(self, survivor):
        others = [one for one in self.running if one is not survivor]
        await self.serves(survivor)
        await survivor.stop()
        await self.kill()
        await self.force(survivor)
        for host in others:
            await self.join(host, survivor)

    async def compact(self):
        asked, key = await self.leader(), encoded(b"/deleted")
        await self.call(asked, "kv/put", key=key, value=key)
        revision = (await self.call(asked, "kv/deleterange", key=key))["header"]["revision"]
        await self.call(asked, "kv/compaction", done="compacted", revision=revision, physical=True)

    async def flush(self):
        """Make every voter write its database, which it otherwise does ten times a second."""
        await self.settle()
        for host in self.voters:
            await self.call(host, "maintenance/hash")

    async def kill(self):
        await asyncio.gather(*(one.member.kill() for one in self.hosts))

    async def stop(self):
        """The leader comes last: it would wait for a successor."""
        await self.settle()
        leader = await self.leader()
        await asyncio.gather(*(one.stop() for one in self.hosts if one is not leader))
        await leader.stop()


def _list(hosts):
    return ",".join(f"{one.name}={one.member.peer_url}" for one in hosts)
