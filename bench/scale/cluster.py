"""A running cluster of one size, and the reads whose cost is measured on it."""

import asyncio
import json
import math
import os
import time
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.monitors import ETCDSCOPE
from bench.scale.database import DELETED_KEYS, DELETED_PREFIX, Database, install
from etcdscope.agent.sources.registry.deleted_keys import KeyComparison
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope.runtime.clock import SystemClock
from etcdscope_lab import queries
from etcdscope_lab.access import caller_of
from etcdscope_lab.cluster import Lab, LabSpec, LoadSpec
from etcdscope_lab.process_usage import cpu_seconds

CORES = sorted(os.sched_getaffinity(0))
ETCD_CORES, OWN_CORES = CORES[:-1] or CORES, CORES[-1:]
LOAD = LoadSpec(rate=100, watches=0, leases=0, workers=32)
START_SECONDS, IDLE_SECONDS = 600.0, 3.0
# A command is stopped after this time if only the clients' latency is measured.
PHASE_SECONDS = 15.0

Work = Callable[[], Awaitable[object]]


@dataclass
class Cluster:
    """``idle_cpu``: the CPU seconds that the members use in a second without requests."""

    lab: Lab
    database: Database
    follower: str
    idle_cpu: float = 0.0

    @property
    def commands(self) -> dict[str, Work]:
        return {
            "undelete --since 2m": lambda: self._undelete(120),
            "undelete, the whole history": lambda: self._undelete(3600),
            "registry changes --since 1m": lambda: self._changes(60),
            "registry changes, the whole history": lambda: self._changes(3600),
            "audit": self._audit,
            "registry": self._registry,
        }

    async def etcd_cpu(self, work: Work) -> float:
        """Return the CPU seconds of all members for some work, without what they use when idle."""
        pids = [member.pid or 0 for member in self.lab.members]
        began, before = time.monotonic(), sum(map(cpu_seconds, pids))
        await work()
        return sum(map(cpu_seconds, pids)) - before - self.idle_cpu * (time.monotonic() - began)

    async def p99(self, work: Work) -> float:
        """Return the p99 of clients' writes to all members during some work, in seconds."""
        if self.lab.load is None:
            _separate_cores(self.lab)
            await self.lab.start_load(LOAD)
            await asyncio.sleep(IDLE_SECONDS)
        began = time.time()
        with suppress(TimeoutError):
            async with asyncio.timeout(PHASE_SECONDS):
                await work()
        ended = time.time()
        await asyncio.sleep(1.5)  # the load reports once a second
        assert self.lab.load
        took = sorted(took for sent, took in self.lab.load.requests() if began <= sent < ended)
        return took[len(took) * 99 // 100] if took else math.inf

    async def hash_follower(self) -> None:
        async with caller_of(self.lab, self.follower) as caller:
            await caller.unary("Maintenance", "HashKV")

    async def delete_workloads(self) -> Work:
        """Delete all Pods and ReplicaSets, and return the comparison that names them."""
        async with caller_of(self.lab) as caller:
            before = await MemberReader.of(caller, SystemClock()).current_revision()
            for digit in range(10):
                for resource in (b"pods", b"replicasets"):
                    prefix = b"/registry/%s/team-%d" % (resource, digit)
                    await caller.once("KV", "DeleteRange", key=prefix, range_end=prefix_end(prefix))
        await asyncio.sleep(IDLE_SECONDS)

        async def compare() -> None:
            async with caller_of(self.lab, self.follower) as caller:
                reader = MemberReader.of(caller, SystemClock())
                found = await KeyComparison(reader, SystemClock()).since(before)
            assert [group.name for group in found.groups] == ["pods", "replicasets"], found

        return compare

    async def _undelete(self, seconds: int) -> None:
        flags = f"--prefix={DELETED_PREFIX}", f"--since={self.database.ended_at - seconds}"
        printed = await self._run("undelete", "--dry-run", *flags)
        assert [one["keys"] for one in printed["deletions"]] == [DELETED_KEYS], printed

    async def _changes(self, seconds: int) -> None:
        since = self.database.ended_at - seconds
        printed = await self._run("registry", "changes", f"--since={since}")
        assert (printed["complete"], printed["deletions"]) == (True, DELETED_KEYS), printed["notes"]

    async def _audit(self) -> None:
        secrets = (await self._run("audit"))["secrets"]
        assert secrets["unencrypted_revisions"], secrets

    async def _registry(self) -> None:
        printed = await self._run("registry")
        assert (printed["complete"], printed["resource"][0]["resource"]) == (True, "pods")

    async def _run(self, *words: str) -> dict[str, Any]:
        flags = "--json", f"--endpoints={self.lab.endpoints[0]}", "--command-timeout=30s"
        process = await asyncio.create_subprocess_exec(
            ETCDSCOPE, *words, *flags, stdout=PIPE, stderr=PIPE
        )
        try:
            output, errors = await process.communicate()
            assert output, errors.decode()
            return dict(json.loads(output))
        finally:
            if process.returncode is None:
                process.kill()
                await process.communicate()


@asynccontextmanager
async def running(database: Database, members: int) -> AsyncIterator[Cluster]:
    spec = LabSpec(members, "3.5", "loopback", directory=Path("/dev/shm"), quota_bytes=8 << 30)
    async with Lab.start(spec) as lab:
        await install(database, lab)
        await queries.ready(lab.gateway, lab.members, START_SECONDS)
        leader = await lab.leader()
        follower = min(lab.members, key=lambda member: member.name == leader)
        cluster = Cluster(lab, database, follower.client_url)
        await asyncio.sleep(1.0)
        idle = [await cluster.etcd_cpu(lambda: asyncio.sleep(1.0)) for _ in range(3)]
        cluster.idle_cpu = min(idle)
        try:
            yield cluster
        finally:
            os.sched_setaffinity(0, CORES)


def _separate_cores(lab: Lab) -> None:
    """Give this process and its later children another core than the members."""
    os.sched_setaffinity(0, OWN_CORES)
    for member in lab.members:
        for thread in Path(f"/proc/{member.pid}/task").iterdir():
            os.sched_setaffinity(int(thread.name), ETCD_CORES)
