"""Faults of the database size: a full or nearly full quota, fragmentation, growth."""

import asyncio
import os
from math import ceil
from typing import Final

from etcdscope_lab import queries
from etcdscope_lab.gateway import after, encoded, open_stream
from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.spec import MIB, LabError

FILLER: Final = b"/lab/filler/"
VALUE_BYTES: Final = MIB // 2
# etcd compares the quota with the size at its last commit; less than this is written since.
TOO_MUCH: Final = 128 * MIB
SNAPSHOT_REQUEST: Final = (
    b"POST /v3/maintenance/snapshot HTTP/1.1\r\nHost: etcd\r\n"
    b"Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{}"
)
NO_SPACE: Final = "database space exceeded"
COMMIT_S: Final = 0.3  # etcd commits its backend every 100 ms


# A slow member may activate its alarm up to a second later.
QUIET_CHECKS, CHECK_S = 3, 0.3


@fault("quota", target="", bytes=16 * MIB)
async def quota(on: Injection) -> None:
    """Fill the database until etcd activates NOSPACE; heal deletes, compacts, defragments, disarms.

    This first restarts the members with a quota of `bytes`, followers before the leader, unless the
    lab was started with a quota.
    """
    limit = await _small_quota(on)
    on.undo.push_async_callback(_reclaim, on)
    filling = _Filling(on)
    while not await filling.put():
        on.begins()  # the last accepted put: the next one activates the alarm
        if await filling.size() > limit + TOO_MUCH:
            raise LabError("quota: etcd is far above its quota without an alarm")


@fault("quota-near", target="", bytes=16 * MIB, share=0.85)
async def quota_near(on: Injection) -> None:
    """Fill the database to this share of its quota; restarts and heals like `quota`."""
    if not 0 < on.number("share") < 1:
        raise LabError("quota-near: write a share between 0 and 1")
    limit = await _small_quota(on)
    on.undo.push_async_callback(_reclaim, on)
    filling = _Filling(on)
    # The size is that of the last commit, and a fast machine writes megabytes between two commits.
    while (missing := on.number("share") * limit - await filling.size()) > 0:
        for _ in range(ceil(missing / 2 / filling.value_bytes)):
            if await filling.put():
                raise LabError("quota-near: the quota is full already; choose a smaller share")
        on.begins()
        await asyncio.sleep(COMMIT_S)


@fault("fragment", target="", bytes=32 * MIB)
async def fragment(on: Injection) -> None:
    """Write `bytes` bytes, delete and compact them: most pages are free until heal defragments."""
    on.undo.push_async_callback(_reclaim, on)
    filling = _Filling(on)
    goal = await filling.size() + on.number("bytes")
    while await filling.size() < goal:
        if await filling.put():
            raise LabError("fragment: the quota was full first; write fewer bytes")
    await _delete_and_compact(on)
    on.begins()


@fault("fill", target="", bytes_per_s=MIB // 4)
async def fill(on: Injection) -> None:
    """Write new keys at bytes_per_s until healed or until the quota is full.

    Heal deletes the keys, compacts, defragments and disarms.
    """
    if on.number("bytes_per_s") <= 0:
        raise LabError("fill: write a bytes_per_s above 0")
    on.undo.push_async_callback(_reclaim, on)
    on.background(_go_on_filling(_Filling(on, VALUE_BYTES // 8), on.number("bytes_per_s")))
    on.begins()


async def _go_on_filling(filling: "_Filling", bytes_per_s: float) -> None:
    due = asyncio.get_running_loop().time()
    while not await filling.put():
        due += filling.value_bytes / bytes_per_s
        await asyncio.sleep(max(due - asyncio.get_running_loop().time(), 0.0))


@fault("uneven", target="follower", bytes=32 * MIB)
async def uneven(on: Injection) -> None:
    """Fragment all databases, then defragment all but the target's; heal defragments it too."""
    on.undo.push_async_callback(_reclaim, on)
    filling = _Filling(on)
    goal = await filling.size() + on.number("bytes")
    while await filling.size() < goal:
        if await filling.put():
            raise LabError("uneven: the quota was full first; write fewer bytes")
    await _delete_and_compact(on)
    for member in on.others:
        if member.running:
            await queries.ask(on.lab.gateway, member, "maintenance/defragment")
    on.begins()


@fault("slow-snapshot", target="follower")
async def slow_snapshot(on: Injection) -> None:
    """Request a snapshot from the target and never read it: its read transaction stays open.

    The database must be larger than the socket buffers, about 10 MB.
    """
    for member in on.targets:
        reader, writer = await open_stream(member.gateway_url, on.lab.certificates)
        on.undo.callback(writer.close)
        writer.write(SNAPSHOT_REQUEST)
        await writer.drain()
        async with asyncio.timeout(10.0):
            if b" 200 " not in await reader.readline():
                raise LabError(f"{member.name} refuses the snapshot")
    on.begins()


class _Filling:
    """Writes large random values, one after another, to the first leader."""

    def __init__(self, on: Injection, value_bytes: int = VALUE_BYTES) -> None:
        self._lab = on.lab
        self.value_bytes = value_bytes
        self._leader: str | None = None
        self._count = 0

    async def put(self) -> bool:
        """Write one value; return True if the quota is full."""
        leader = await self._first_leader()
        key = encoded(FILLER + f"{self._count:06}".encode())
        self._count += 1
        try:
            await self._lab.call(
                "kv/put", member=leader, key=key, value=encoded(os.urandom(self.value_bytes))
            )
        except LabError as error:
            if NO_SPACE not in str(error):
                raise
            return True
        return False

    async def size(self) -> int:
        status = await self._lab.call("maintenance/status", member=await self._first_leader())
        return int(status.get("dbSize", 0))

    async def _first_leader(self) -> str:
        if self._leader is None:
            self._leader = await self._lab.leader()
        return self._leader


async def _small_quota(on: Injection) -> int:
    """Return the quota in bytes; restart the members if the lab has no quota of its own."""
    lab = on.lab
    if lab.spec.quota_bytes:
        return lab.spec.quota_bytes
    wanted = int(on.number("bytes"))
    on.undo.push_async_callback(_restart_with, on, None)
    await _restart_with(on, wanted)
    return wanted


async def _restart_with(on: Injection, quota_bytes: int | None) -> None:
    lab = on.lab
    last = await lab.leader()
    running = [member for member in lab.members if member.running]
    for member in sorted(running, key=lambda member: member.name == last):
        member.with_quota(quota_bytes)
        await lab.restart_member(member.name)


async def _delete_and_compact(on: Injection) -> None:
    lab = on.lab
    leader = await lab.leader()
    deleted = await lab.call(
        "kv/deleterange", member=leader, key=encoded(FILLER), range_end=encoded(after(FILLER))
    )
    revision = deleted["header"]["revision"]
    try:
        await lab.call("kv/compaction", member=leader, revision=revision, physical=True)
    except LabError as error:
        if "has been compacted" not in str(error):  # already compacted
            raise
    await asyncio.sleep(COMMIT_S)  # the next commits free the pages


async def _reclaim(on: Injection) -> None:
    lab = on.lab
    await _delete_and_compact(on)
    for member in lab.members:
        if member.running:
            await queries.ask(lab.gateway, member, "maintenance/defragment")
    # Each member that applied a put beyond the quota has an alarm, some a moment later.
    quiet = 0
    while quiet < QUIET_CHECKS:
        alarms = (await lab.call("maintenance/alarm", action="GET")).get("alarms", [])
        for alarm in alarms:
            await lab.call("maintenance/alarm", action="DEACTIVATE", **alarm)
        quiet = 0 if alarms else quiet + 1
        await asyncio.sleep(CHECK_S)


KINDS = (quota, quota_near, fragment, fill, uneven, slow_snapshot)
