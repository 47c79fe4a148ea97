"""Faults of clients: requests that are too large, too many or wrong, and watches never read.

All clients are one process, which sends at most a few hundred requests per second. Heal stops it,
deletes its keys and revokes its leases.
"""

import asyncio
import contextlib
import json
import sys
from asyncio.subprocess import Process
from dataclasses import asdict
from typing import Any, Final

from etcdscope_lab import client_process
from etcdscope_lab.children import end, spawn
from etcdscope_lab.gateway import after, encoded
from etcdscope_lab.injection import Injection, fault
from etcdscope_lab.spec import KIB, LabError

PREFIX: Final = "/lab/clients/"
START_S: Final = 60.0
LEASE_S: Final = 86_400
REWATCH_S: Final = 1.0
# More do not fit into a request of 1.5 MiB.
MOST_OPERATIONS: Final = 5_000


@fault("requests-too-large", target="all", bytes=1_600 * KIB, rate=5.0)
async def requests_too_large(on: Injection) -> None:
    """Repeatedly put a value over etcd's limit of 1.5 MiB; etcd refuses it."""
    await _clients(on, "put_large")


@fault("requests-wrong", target="all", rate=60.0)
async def requests_wrong(on: Injection) -> None:
    """Repeatedly put without a key; etcd refuses it."""
    await _clients(on, "put_wrong")


@fault("transactions-huge", target="all", operations=128, bytes=64, rate=10.0)
async def transactions_huge(on: Injection) -> None:
    """Write many keys in each transaction; more than 128 need a larger --max-txn-ops."""
    if on.number("operations") > MOST_OPERATIONS:
        raise LabError(f"transactions-huge: at most {MOST_OPERATIONS} operations")
    await _clients(on, "write_huge", await _lease(on))


@fault("hot-key", target="all", bytes=256, rate=200.0)
async def hot_key(on: Injection) -> None:
    """Write one key all the time."""
    await _clients(on, "write_hot")


@fault("txn-conflicts", target="all", rate=150.0)
async def txn_conflicts(on: Injection) -> None:
    """Many clients try to create a key that exists: every compare fails."""
    await _clients(on, "conflict")


@fault("list-storm", target="all", keys=250, bytes=8 * KIB, rate=20.0)
async def list_storm(on: Injection) -> None:
    """Repeatedly list all keys without a limit."""
    await _clients(on, "list_all", await _lease(on))


@fault("leases-pile", target="all", rate=250.0, ttl_s=3_600)
async def leases_pile(on: Injection) -> None:
    """Grant leases that no client uses or revokes; heal revokes all leases of the lab."""
    on.undo.push_async_callback(_revoke_all, on)
    await _clients(on, "grant")


@fault("leases-expire", target="all", count=1_200, rate=300.0, pause_s=10.0)
async def leases_expire(on: Injection) -> None:
    """Repeatedly grant leases with one key each that all expire in the same second."""
    on.undo.push_async_callback(_revoke_all, on)
    await _clients(on, "expire")


@fault("watchers-slow", target="follower", watches=8, bytes=32 * KIB, rate=50.0)
async def watchers_slow(on: Injection) -> None:
    """Open watches and never read them, while other clients write the watched key."""
    await _clients(on, "watch_slowly")


@fault("reads-compacted", target="follower", rate=5.0)
async def reads_compacted(on: Injection) -> None:
    """Repeatedly read a compacted revision."""
    await _clients(on, "read_compacted")


@fault("connection-churn", target="follower", rate=200.0)
async def connection_churn(on: Injection) -> None:
    """Repeatedly connect, send one request and disconnect."""
    await _clients(on, "connect")


async def _lease(on: Injection) -> str:
    """Grant a lease for many keys. Without one, their deletion would look like lost data."""
    lease = str((await on.lab.call("lease/grant", TTL=LEASE_S))["ID"])
    on.undo.push_async_callback(_revoke, on, lease)
    return lease


async def _revoke(on: Injection, lease: str) -> None:
    try:
        await on.lab.call("lease/revoke", ID=lease)
    except LabError as error:
        if "lease not found" not in str(error):  # healing another fault has revoked it
            raise


async def _clients(on: Injection, do: str, lease: str = "0") -> None:
    on.undo.push_async_callback(_delete_keys, on)
    process = await _start(on, do, lease)
    on.undo.push_async_callback(end, process)
    on.begins()


async def _start(on: Injection, do: str, lease: str = "0") -> Process:
    """Start the clients, and wait until the fault takes effect."""
    lab = on.lab
    spec: dict[str, Any] = {**on.options, "do": do, "prefix": PREFIX, "lease": lease}
    spec["endpoints"] = [member.gateway_url for member in on.targets]
    if lab.certificates:
        spec |= {name: str(path) for name, path in asdict(lab.certificates).items()}
    program = (*await lab.network.clients(), sys.executable, "-I", "-S", client_process.__file__)
    log = lab.directory / "clients.log"
    process = await spawn(program, lab_id=lab.lab_id, log=log, talk=True)
    assert process.stdin
    assert process.stdout
    process.stdin.write(json.dumps(spec).encode() + b"\n")
    try:
        async with asyncio.timeout(START_S):
            said = await process.stdout.readline()
    except BaseException:
        await end(process)
        raise
    if not said:
        await end(process)
        raise LabError(f"{do}: the clients did not start; see {log}")
    return process


async def _delete_keys(on: Injection) -> None:
    prefix = PREFIX.encode()
    await on.lab.call("kv/deleterange", key=encoded(prefix), range_end=encoded(after(prefix)))


async def _revoke_all(on: Injection) -> None:
    """Revoke all leases; in a lab, only these clients have any."""
    await end(await _start(on, "revoke"))


@fault("gateway-watches", target="all")
async def gateway_watches(on: Injection) -> None:
    """Hold a watch on each target through the JSON gateway; it delays a graceful shutdown."""
    for member in on.targets:
        on.background(_hold_watch(on, member.gateway_url))
    await asyncio.sleep(REWATCH_S)


async def _hold_watch(on: Injection, url: str) -> None:
    while True:
        with contextlib.suppress(LabError):
            await on.lab.gateway.call(url, "watch", create_request={"key": encoded(b"/lab/quiet")})
        await asyncio.sleep(REWATCH_S)


KINDS = (
    gateway_watches,
    requests_too_large,
    requests_wrong,
    transactions_huge,
    hot_key,
    txn_conflicts,
    list_storm,
    leases_pile,
    leases_expire,
    watchers_slow,
    reads_compacted,
    connection_churn,
)
