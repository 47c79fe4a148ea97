"""The drills: each fault, the circumstances in which it occurs, and what the person knows of it."""

import asyncio
import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from itertools import count

import aiohttp
from tests.deadline import HANG_S
from tests.system.drill.site import Setup
from tests.system.drill.words import Fact
from tests.versions import OLDEST_SERIES

from etcdscope.model.records import replace
from etcdscope_lab.cluster import LabError
from etcdscope_lab.faults.space import NO_SPACE
from etcdscope_lab.gateway import after, encoded
from etcdscope_lab.spec import KIB, MIB

NAMESPACE = "shop"
CONFIGMAPS = f"/api/v1/namespaces/{NAMESPACE}/configmaps"
# The agent has then seen the revision of the last writes.
READ_BY_AGENT_S = 6.0
RUNAWAY = "report-operator"


@dataclass(frozen=True)
class Damage:
    """``hosts``: those that are at fault. ``objects``: the ConfigMaps that must remain.

    ``keeps_quorum``: a majority runs in spite of the fault, and no step may stop it.
    ``watched_from``: the resource version that a client has seen last, before a restore.
    """

    hosts: tuple = ()
    objects: frozenset = field(default_factory=frozenset)
    keeps_quorum: bool = False
    watched_from: str = ""


@dataclass(frozen=True)
class Drill:
    """A fault in its circumstances.

    ``causes``: what the chat may speak of. The person begins at the message about the first.
    ``facts``: what decides the conditions of steps. ``threads``: one for each separate fault.
    """

    name: str
    title: str
    breaks: Callable[..., Awaitable[Damage]]
    setup: Setup
    causes: tuple[str, ...]
    facts: frozenset[Fact]
    threads: int = 1


DRILLS = {}


def drill(setup, *, causes, facts=(), threads=1):
    """Declare a drill. The first line of the function's docstring is its title."""

    def declare(breaks):
        name, title = breaks.__name__.replace("_", "-"), breaks.__doc__.partition("\n")[0]
        DRILLS[name] = Drill(
            name, title.removesuffix("."), breaks, setup, tuple(causes), frozenset(facts), threads
        )
        return breaks

    return declare


@drill(Setup(tls=True, new_shell=True, from_chat=True), causes=["member-down"])
async def crashed(site):
    """The leader crashes."""
    host = await site.leader()
    await host.member.kill()
    return Damage((host,))


@drill(Setup(etcd=OLDEST_SERIES, shell="sh", variables=True), causes=["member-frozen"])
async def frozen(site):
    """A follower freezes."""
    host, _ = await site.followers()
    await site.lab.fault("freeze", host.name)
    return Damage((host,))


@drill(Setup(tls=True, auth=True, variables=True), causes=["member-down"], facts=[Fact.DISK_LOST])
async def wiped(site):
    """A follower loses its data."""
    host, _ = await site.followers()
    await host.lose_disk()
    return Damage((host,))


@drill(
    Setup(etcd=OLDEST_SERIES, tls=True, auth=True, shell="sh", variables=True, new_shell=True),
    causes=["member-down"],
    facts=[Fact.DISK_LOST, Fact.MACHINE_LOST],
)
async def machine_lost(site):
    """The leader's machine is lost."""
    host = await site.leader()
    await host.lose()
    return Damage((host,))


@drill(Setup(tls=True, auth=True, shell="sh"), causes=["quorum-lost", "member-down"])
async def quorum_lost(site):
    """Two members crash."""
    hosts = await site.followers()
    await asyncio.gather(*(host.member.kill() for host in hosts))
    return Damage(tuple(hosts))


@drill(
    Setup(tls=True, kubernetes="API server"),
    causes=["quorum-lost", "member-down"],
    facts=[Fact.DISK_LOST, Fact.MACHINE_LOST, Fact.MAJORITY_LOST],
)
async def quorum_lost_for_good(site):
    """Two machines are lost.

    The survivor misses the last writes, which the API server has in its cache.
    """
    await _create_namespace(site)
    kept = await _create_configmaps(site, "kept", 5)
    survivor, _ = await site.followers()
    lost = [host for host in site.hosts.values() if host is not survivor]
    await asyncio.sleep(1)
    cut = await site.lab.fault("isolate", survivor.name)
    # The API server sends some requests to the survivor, where they wait in vain.
    late = [asyncio.create_task(_create(site, f"late-{number}")) for number in range(12)]
    await asyncio.wait(late, timeout=1.5)
    await asyncio.gather(*(host.lose() for host in lost))
    await site.lab.heal(cut)
    for request in late:
        request.cancel()
    await asyncio.gather(*late, return_exceptions=True)
    return Damage(tuple(lost), kept)


@drill(Setup(tls=True, variables=True), causes=["quorum-lost", "member-down", "member-frozen"])
async def frozen_and_dead(site):
    """One member freezes, and another crashes."""
    frozen, dead = await site.followers()
    await site.lab.fault("freeze", frozen.name)
    await dead.member.kill()
    return Damage((frozen, dead))


_FOR_GOOD = {
    "causes": ["quorum-lost", "member-down"],
    "facts": [Fact.DISK_LOST, Fact.MAJORITY_LOST],
}


@drill(Setup(tls=True, beside="API server"), **_FOR_GOOD)
async def application_quorum_lost(site):
    """An application's etcd loses two disks, beside an API server with its own."""
    return await _lose_two_disks(site)


@drill(Setup(tls=True, beside="main cluster", new_shell=True), **_FOR_GOOD)
async def second_cluster_quorum_lost(site):
    """The second of two clusters on the same hosts loses two disks."""
    return await _lose_two_disks(site)


async def _lose_two_disks(site):
    hosts = await site.followers()
    await asyncio.gather(*(host.lose_disk() for host in hosts))
    return Damage(tuple(hosts))


_WITH_BACKUPS = Setup(tls=True, kubernetes="API server", backups=True)
_OUTAGE = ("quorum-lost", "cluster-unreachable")


@drill(_WITH_BACKUPS, causes=_OUTAGE, facts=[Fact.ALL_DATA_LOST])
async def all_data_lost(site):
    """All members lose their data; S3 has an encrypted backup."""
    return await _lose_all_data(site)


@drill(
    replace(_WITH_BACKUPS, named=True),
    causes=_OUTAGE,
    facts=[Fact.ALL_DATA_LOST, Fact.NEW_ADDRESSES],
)
async def all_machines_lost(site):
    """The same, and the new machines have other addresses."""
    return await _lose_all_data(site)


@drill(_WITH_BACKUPS, causes=("data-dir-empty", *_OUTAGE), facts=[Fact.ALL_DATA_LOST])
async def restarted_empty(site):
    """The same, but the members start again as an empty cluster."""
    damage = await _lose_all_data(site)
    await asyncio.gather(*(member.start() for member in site.lab.members))
    return damage


async def _lose_all_data(site):
    await _create_namespace(site)
    kept = await _create_configmaps(site, "kept", 5)
    await site.backups.save(site.flags)
    await _create_configmaps(site, "late", 5)
    seen = (await site.kubernetes.get(CONFIGMAPS))["metadata"]["resourceVersion"]
    await asyncio.sleep(READ_BY_AGENT_S)
    await asyncio.gather(*(host.lose_disk() for host in site.hosts.values()))
    return Damage(tuple(site.hosts.values()), kept, watched_from=seen)


_FULL = ("quota-exhausted", "quota-near", "quota-forecast")


@drill(
    Setup(tls=True, kubernetes="API server", variables=True, quota_bytes=16 * MIB),
    causes=_FULL,
    facts=[Fact.FILLED_WITH_JUNK],
)
async def nospace_live_data(site):
    """NOSPACE from an operator that creates ConfigMaps."""
    await _create_namespace(site)
    kept = await _create_configmaps(site, "kept", 5)

    async def create_reports():
        for number in count():
            try:
                await _create(site, f"report-{number}", RUNAWAY, os.urandom(96 * KIB).hex())
            except (AssertionError, aiohttp.ClientError):  # refused; an operator tries again
                await asyncio.sleep(1)
            await asyncio.sleep(0.1)

    site.clients[RUNAWAY] = site.background(create_reports())
    await _until_nospace(site)
    return Damage(objects=kept)


@drill(
    Setup(tls=True, auth=True, new_shell=True, quota_bytes=16 * MIB),
    causes=_FULL,
)
async def nospace_old_revisions(site):
    """NOSPACE from a client that rewrites one key."""
    await _rewrite_until_nospace(site)
    return Damage()


@drill(Setup(tls=True, quota_bytes=16 * MIB), causes=(*_FULL, "member-down"), threads=2)
async def nospace_member_down(site):
    """NOSPACE from such a client, while a member is down."""
    *_, host = await site.followers()
    await host.member.kill()
    await _rewrite_until_nospace(site)
    return Damage(keeps_quorum=True)


async def _rewrite_until_nospace(site):
    async def rewrite():
        while True:
            try:
                await _put(site, b"/jobs/state", 256 * KIB)
            except LabError:
                await asyncio.sleep(1)
            await asyncio.sleep(0.05)

    site.clients["/jobs/"] = site.background(rewrite())
    await _until_nospace(site)


@drill(
    Setup(etcd=OLDEST_SERIES, shell="sh", variables=True, from_chat=True, quota_bytes=16 * MIB),
    causes=_FULL,
)
async def nospace_free_pages(site):
    """NOSPACE after an import that was deleted and compacted."""
    lab, prefix = site.lab, b"/import/"
    try:
        for number in count():
            await _put(site, prefix + b"%d" % number, 512 * KIB)
            await asyncio.sleep(0.05)
    except LabError as error:
        if NO_SPACE not in str(error):
            raise
    deleted = await lab.call(
        "kv/deleterange", key=encoded(prefix), range_end=encoded(after(prefix))
    )
    await lab.call("kv/compaction", revision=deleted["header"]["revision"], physical=True)
    return Damage()


@drill(
    Setup(tls=True, auth=True, shell="sh", variables=True, programs=("fio",)),
    causes=["wal-fsync-slow"],
)
async def slow_disk(site):
    """The leader's disk takes 300 ms for each fsync."""
    host = await site.leader()
    host.slow_disk = await site.lab.fault("slow-disk", host.name)
    return Damage((host,))


@drill(Setup(small_host=True, from_chat=True), causes=["disk-shared", "disk-hung"])
async def disk_neighbour(site):
    """A log shipper keeps the disk of a member busy."""
    await site.lab.fault("disk-hog", "m1")
    return Damage((site.hosts["m1"],))


@drill(Setup(small_host=True, from_chat=True), causes=["cpu-starved", "member-frozen"])
async def cpu_neighbour(site):
    """A build takes the core of a member."""
    await site.lab.fault("cpu-hog", "m1")
    return Damage((site.hosts["m1"],))


@drill(Setup(tls=True), causes=["certificate-expired"])
async def certificate_expired(site):
    """The certificates of all members expire."""
    for name in site.hosts:
        site.lab.renew_certificate(name, timedelta(minutes=-1))
    return Damage(tuple(site.hosts.values()))


@drill(
    Setup(
        tls=True,
        kubernetes="controllers",
        from_chat=True,
        new_shell=True,
        agent_flags=("--protected-namespace", NAMESPACE),
    ),
    causes=["namespace-deleted"],
    facts=[Fact.DELETED_BY_ACCIDENT],
)
async def namespace_deleted(site):
    """A protected namespace is deleted by accident."""
    await _create_namespace(site)
    kept = await _create_configmaps(site, "kept", 30)
    await asyncio.sleep(10)  # the agent knows the namespace
    await site.kubernetes.send("DELETE", f"/api/v1/namespaces/{NAMESPACE}")
    return Damage(objects=kept)


async def _until_nospace(site):
    async with asyncio.timeout(2 * HANG_S):
        ask = partial(site.lab.call, "maintenance/alarm", member=_running(site), action="GET")
        while "alarms" not in await ask():  # noqa: ASYNC110
            await asyncio.sleep(0.5)


async def _put(site, key, size):
    value = encoded(os.urandom(size))
    await site.lab.call("kv/put", member=_running(site), key=encoded(key), value=value)


def _running(site):
    return next(member.name for member in site.lab.members if member.running)


async def _create_namespace(site):
    await site.kubernetes.send("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})


async def _create_configmaps(site, stem, how_many):
    names = frozenset(f"{stem}-{number}" for number in range(how_many))
    for name in sorted(names):
        await _create(site, name)
    return names


async def _create(site, name, manager="helm", text="small"):
    configmap = {"metadata": {"name": name}, "data": {"text": text}}
    await site.kubernetes.send("POST", f"{CONFIGMAPS}?fieldManager={manager}", configmap)
