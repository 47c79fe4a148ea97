"""Restores a snapshot into a throwaway etcd on loopback, and compares its keys with the file."""

import asyncio
import re
import secrets
import socket
import time
from asyncio.subprocess import Process
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from msgspec import Struct

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.core.runbooks.restore_versions import etcd_objection, usual_bump
from etcdscope.model.reading import Failure
from etcdscope.tools.backup.contents import SnapshotContents, fingerprint_of
from etcdscope.tools.backup.directory import require_temporary_space
from etcdscope.tools.backup.new_data import WAL_BYTES, NewMember, make_data_directory
from etcdscope.tools.backup.programs import (
    InstalledProgram,
    find_etcd,
    find_restorer,
    last_error,
    running,
)
from etcdscope.tools.backup.results import BackupError, RestoreResult, no_progress

_START_SECONDS: Final = 900.0  # etcd indexes every revision before it serves
_PAGE_SECONDS: Final = 120.0
_PAGE_BYTES: Final = 8 * 2**20


class TrialRestore(Struct, frozen=True):
    """How to test a restore. ``bump``: None for as much as `backup restore` plans."""

    etcd: InstalledProgram
    bump: int | None = None


def trial_restore(bump: int | None = None) -> TrialRestore:
    """Fail before a snapshot is fetched, if a program is missing. Errors: BackupError."""
    if not (etcd := find_etcd()) or not find_restorer():
        raise BackupError(
            "--restore needs etcd and etcdutl on PATH, of the snapshot's minor version or a later"
            f" one. It has not found {'etcdutl' if etcd else 'etcd'}."
        )
    return TrialRestore(etcd, bump)


async def restore_and_compare(
    path: Path, expected: SnapshotContents, trial: TrialRestore
) -> RestoreResult:
    """Errors: BackupError, OSError."""
    from etcdscope.tools.backup.throwaway_tls import create_certificate  # noqa: PLC0415 - slow to import

    if objection := etcd_objection(trial.etcd.version, expected.series):
        raise trial.etcd.refused(objection)
    size = (await asyncio.to_thread(path.stat)).st_size
    require_temporary_space(size + WAL_BYTES)
    client_url, peer_url = _free_urls()
    member = NewMember(
        name="verify",
        peer_urls=peer_url,
        initial_cluster=f"verify={peer_url}",
        token=secrets.token_hex(8),
        bump=usual_bump(expected.revision) if trial.bump is None else trial.bump,
    )
    with TemporaryDirectory(prefix="etcdscope-restore-") as directory:
        security = create_certificate(Path(directory))
        data, log = Path(directory, "data"), Path(directory, "log")
        server = [trial.etcd.path, f"--data-dir={data}", *member.identity]
        server += _server_flags(client_url, peer_url, security, size)
        began = time.monotonic()
        written = await make_data_directory(path, expected, data, member, no_progress)
        async with (
            running(server, log) as etcd,
            Clients(Access((client_url,), security)).caller(client_url, _PAGE_SECONDS) as caller,
        ):
            try:
                version = await _wait_until_ready(etcd, caller, log)
                seconds = time.monotonic() - began
                keys, fingerprint = await _read_keys(caller, written.revision)
            except EtcdError as error:
                raise BackupError(error.detail) from error
    matches = (keys, fingerprint) == (expected.keys, expected.fingerprint)
    return RestoreResult(etcd_version=version, seconds=seconds, keys=keys, matches=matches)


def _free_urls() -> list[str]:
    with socket.create_server(("127.0.0.1", 0)) as a, socket.create_server(("127.0.0.1", 0)) as b:
        return [f"https://127.0.0.1:{one.getsockname()[1]}" for one in (a, b)]


def _server_flags(client_url: str, peer_url: str, security: Security, size: int) -> Iterator[str]:
    yield f"--listen-client-urls={client_url}"
    yield f"--advertise-client-urls={client_url}"
    yield f"--listen-peer-urls={peer_url}"
    yield f"--quota-backend-bytes={size + 2**30}"
    for prefix in ("--", "--peer-"):
        yield f"{prefix}client-cert-auth"
        yield f"{prefix}trusted-ca-file={security.cacert}"
        yield f"{prefix}cert-file={security.cert}"
        yield f"{prefix}key-file={security.key}"


async def _wait_until_ready(etcd: Process, caller: Caller, log: Path) -> str:
    """Return etcd's version once it serves a linearizable read."""
    deadline = time.monotonic() + _START_SECONDS
    starting = (Failure.REFUSED, Failure.TIMEOUT, Failure.CLOSED)
    while etcd.returncode is None:
        try:
            await caller.unary("KV", "Range", key=b"health")
            return str((await caller.unary("Maintenance", "Status")).version)
        except EtcdError as error:
            temporary = error.failure in starting or re.search("leader|timed out", error.code)
            if not temporary or time.monotonic() > deadline:
                raise
        await asyncio.sleep(0.1)
    raise BackupError(f"etcd did not start: {last_error(log)}")


async def _read_keys(caller: Caller, revision: int) -> tuple[int, int]:
    """Return count and fingerprint at the restored revision: leases expire in the meantime."""
    start, limit, keys, fingerprint = b"\0", 16, 0, 0
    while True:
        try:
            page = await caller.unary(
                "KV", "Range", key=start, range_end=b"\0", limit=limit, revision=revision
            )
        except EtcdError as error:
            if error.failure is not Failure.TOO_LARGE or limit == 1:
                raise
            limit = max(limit // 8, 1)
            continue
        keys += len(page.kvs)
        fingerprint += sum(map(fingerprint_of, page.kvs))
        if not page.more:
            return keys, fingerprint
        start = page.kvs[-1].key + b"\0"
        limit = max(min(4 * limit, limit * _PAGE_BYTES // page.ByteSize()), 1)
