"""Fills and fragments a lab's database, and checks that acknowledged writes are kept."""

import asyncio
import os
import sys
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from itertools import count, pairwise

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope_lab.access import caller_of
from etcdscope_lab.cluster import Lab

MB = 1_000_000
VALUE_BYTES = 32_000
WRITTEN = b"/written/"
WRITE_EVERY_SECONDS = 0.05


async def fill(lab: Lab, prefix: bytes, *, keys: int, writes: int = sys.maxsize) -> None:
    """Write so many keys round and round, until ``writes`` are done or the quota is full."""
    numbers = iter(range(writes))

    async def write(caller: Caller) -> None:
        for number in numbers:
            key = prefix + b"%07d" % (number % keys)
            try:
                await caller.unary("KV", "Put", key=key, value=os.urandom(VALUE_BYTES))
            except EtcdError as error:
                if "database space exceeded" not in error.code:
                    raise
                return
            await asyncio.sleep(0.005)  # etcd checks the quota against the size of 100 ms ago

    async with caller_of(lab) as caller:
        await asyncio.gather(*(write(caller) for _ in range(4)))


async def fragment(lab: Lab, octets: int) -> None:
    """Leave about so many bytes of free pages on every member."""
    await fill(lab, b"/churn/", keys=1, writes=octets // VALUE_BYTES)
    async with caller_of(lab) as caller:
        deleted = await caller.unary("KV", "DeleteRange", key=b"/churn/", range_end=b"/churn0")
        await caller.once("KV", "Compact", revision=deleted.header.revision, physical=True)
        for member in lab.members:
            while True:  # pages count as free after further commits
                await caller.unary("KV", "Put", key=b"/tick")
                status = await lab.call("maintenance/status", member=member.name)
                if int(status["dbSize"]) - int(status["dbSizeInUse"]) > 0.8 * octets:
                    break
                await asyncio.sleep(0.1)


async def contents(lab: Lab, prefix: bytes = b"/", endpoint: str = "") -> dict[bytes, int]:
    """Return a hash of each key's value and revision."""
    found: dict[bytes, int] = {}
    key = prefix
    async with caller_of(lab, endpoint) as caller:
        while True:
            page = await caller.unary(
                "KV", "Range", key=key, range_end=prefix_end(prefix), limit=99
            )
            found |= {one.key: hash((one.value, one.mod_revision)) for one in page.kvs}
            if not page.more:
                return found
            key = page.kvs[-1].key + b"\0"


@dataclass
class SteadyWrites:
    """Acknowledged writes: when each was sent and when it was answered."""

    acknowledged: dict[bytes, tuple[float, float]] = field(default_factory=dict)
    failed: int = 0

    @property
    def slowest(self) -> float:
        return max(end - start for start, end in self.acknowledged.values())

    @property
    def longest_stall(self) -> float:
        """Return the longest time in which no member acknowledged a write."""
        ends = sorted(end for _, end in self.acknowledged.values())
        return max(later - earlier for earlier, later in pairwise(ends))


@asynccontextmanager
async def steady_writes(lab: Lab) -> AsyncIterator[SteadyWrites]:
    """Write new keys through the members in turn, without waiting for earlier answers."""
    writes = SteadyWrites()

    async def put(caller: Caller) -> None:
        key, start = WRITTEN + os.urandom(8).hex().encode(), time.monotonic()
        try:
            await caller.unary("KV", "Put", key=key, value=key)
            writes.acknowledged[key] = (start, time.monotonic())
        except EtcdError:
            writes.failed += 1

    async def keep_writing() -> None:
        for number in count():
            group.create_task(put(callers[number % len(callers)]))
            await asyncio.sleep(WRITE_EVERY_SECONDS / len(callers))

    async with AsyncExitStack() as stack, asyncio.TaskGroup() as group:
        callers = [await stack.enter_async_context(caller_of(lab, url)) for url in lab.endpoints]
        writing = group.create_task(keep_writing())
        try:
            yield writes
        finally:
            writing.cancel()


async def term_of(lab: Lab) -> int:
    return int((await lab.call("maintenance/status"))["raftTerm"])
