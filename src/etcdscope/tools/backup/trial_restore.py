"""Restores a snapshot into a throwaway etcd on loopback, and compares its keys with the file."""

import asyncio
import ctypes
import os
import re
import secrets
import shutil
import signal
import socket
import time
from asyncio.subprocess import DEVNULL, Process
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.clients import Clients
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.settings import Access, Security
from etcdscope.clients.etcd.snapshot import SECTOR_BYTES
from etcdscope.model.reading import Failure
from etcdscope.tools.backup.contents import SnapshotContents, fingerprint_of
from etcdscope.tools.backup.directory import require_temporary_space
from etcdscope.tools.backup.results import BackupError, RestoreResult

_START_SECONDS: Final = 900.0  # etcd indexes every revision before it serves
_PAGE_SECONDS: Final = 120.0
_PAGE_BYTES: Final = 8 * 2**20
WAL_BYTES: Final = 128 * 10**6  # etcd preallocates two segments
_PR_SET_PDEATHSIG: Final = 1


@dataclass(frozen=True, slots=True)
class RestorePrograms:
    """``restorer``: etcdutl, or the etcdctl of etcd 3.4."""

    etcd: str
    restorer: str


def find_programs() -> RestorePrograms:
    etcd, restorer = shutil.which("etcd"), shutil.which("etcdutl") or shutil.which("etcdctl")
    if not etcd or not restorer:
        raise BackupError(
            "--restore needs etcd and etcdutl on PATH, in the minor version of the cluster."
        )
    return RestorePrograms(etcd, restorer)


async def restore_and_compare(
    path: Path, expected: SnapshotContents, programs: RestorePrograms
) -> RestoreResult:
    """Errors: BackupError, OSError."""
    from etcdscope.tools.backup.throwaway_tls import create_certificate  # noqa: PLC0415 - slow to import

    size = (await asyncio.to_thread(path.stat)).st_size
    require_temporary_space(size + WAL_BYTES)
    client_url, peer_url = _free_urls()
    with TemporaryDirectory(prefix="etcdscope-restore-") as directory:
        security = create_certificate(Path(directory))
        log = Path(directory, "log")
        identity = (
            "--name=verify",
            f"--data-dir={directory}/data",
            f"--initial-cluster=verify={peer_url}",
            f"--initial-advertise-peer-urls={peer_url}",
            f"--initial-cluster-token={secrets.token_hex(8)}",
        )
        server = [programs.etcd, *identity, *_server_flags(client_url, peer_url, security, size)]
        began = time.monotonic()
        await run_restorer(programs.restorer, path, identity, log)
        async with (
            _running(server, log) as etcd,
            Clients(Access((client_url,), security)).caller(client_url, _PAGE_SECONDS) as caller,
        ):
            try:
                version = await _wait_until_ready(etcd, caller, log)
                seconds = time.monotonic() - began
                keys, fingerprint = await _read_keys(caller, expected.revision)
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


async def run_restorer(restorer: str, path: Path, flags: Sequence[str], log: Path) -> None:
    """Run `snapshot restore`, which ends with this process. Errors: BackupError."""
    # An unpacked copy has no name that another process could open.
    with path.open("rb") as snapshot:
        command = [restorer, "snapshot", "restore", "/dev/stdin", *flags]
        if os.fstat(snapshot.fileno()).st_size % SECTOR_BYTES == 0:  # it has no checksum
            command.append("--skip-hash-check")
        async with _running(command, log, snapshot.fileno()) as process:
            if (code := await process.wait()) < 0:
                raise BackupError(f"{Path(restorer).name} was killed by signal {-code}.")
            if code:
                raise BackupError(f"{Path(restorer).name} failed: {_last_error(log)}")


@asynccontextmanager
async def _running(
    command: Sequence[str], log: Path, stdin: int = DEVNULL
) -> AsyncIterator[Process]:
    # On a member's host, variables such as ETCD_WAL_DIR point to the real member's files.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}
    with log.open("wb") as output:
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=stdin,
            stdout=output,
            stderr=output,
            env=environment,
            preexec_fn=_die_with_parent(),
        )
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


def _die_with_parent() -> Callable[[], object] | None:
    prctl = getattr(ctypes.CDLL(None), "prctl", None)  # Linux only
    return partial(prctl, _PR_SET_PDEATHSIG, int(signal.SIGKILL)) if prctl else None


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
    raise BackupError(f"etcd did not start: {_last_error(log)}")


async def _read_keys(caller: Caller, revision: int) -> tuple[int, int]:
    """Return count and fingerprint at the snapshot's revision: leases expire in the meantime."""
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


def _last_error(log: Path) -> str:
    lines = log.read_text(errors="replace").splitlines() or ["no output"]
    errors = [line for line in lines if re.search(r'^Error|^panic|"(fatal|panic)"| C \| ', line)]
    return (errors or lines)[-1][:400]
