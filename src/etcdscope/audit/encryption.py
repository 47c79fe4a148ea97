"""Counts Kubernetes Secrets by how they are stored. It keeps no value and reports no name."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final

from etcdscope.audit.report import AuditCheck, SecretCount, check_of, passes_if, unknown
from etcdscope.etcd import mvcc
from etcdscope.etcd.bolt.file import BoltFile
from etcdscope.etcd.client import EtcdClient
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.reading import Failure
from etcdscope.sources.registry.offline import stored_key

# The API server's --etcd-prefix: of Kubernetes, of OpenShift.
PREFIXES: Final = ("/registry", "/kubernetes.io")
APPROVED: Final = frozenset({"aescbc", "kms", "secretbox"})
# A Secret has up to 1 MiB, and etcd builds the whole answer in memory.
PAGE_KEYS: Final = 64
_PROGRESS_EVERY: Final = 10_000
_ENCRYPTED: Final = b"k8s:enc:"
_PLAIN: Final = "identity"

Progress = Callable[[int, int], None]  # done, total


async def count_live(
    client: EtcdClient, prefixes: Sequence[str], progress: Progress
) -> SecretCount | None:
    """Count on one member; None if it stores nothing under the prefixes. Errors: EtcdError."""
    providers, used = Counter[str](), False
    for prefix in prefixes:
        root = _under(prefix)
        if (await client.page(root, mvcc.prefix_end(root), limit=1, count_only=True)).total:
            used = True
            providers += await _count_range(client, _under(prefix, "secrets/"), progress)
    return _count(providers) if used else None


async def _count_range(client: EtcdClient, start: bytes, progress: Progress) -> Counter[str]:
    providers, end, limit = Counter[str](), mvcc.prefix_end(start), PAGE_KEYS
    while True:
        try:
            page = await client.page(start, end, limit=limit)
        except EtcdError as error:
            if error.failure is not Failure.TOO_LARGE or limit == 1:
                raise
            limit //= 2
            continue
        progress(providers.total() + page.size, providers.total() + page.total)
        providers.update(_provider(key.start) for key in page.keys)
        if not page.more:
            return providers
        if page.last < start:
            raise EtcdError(Failure.NOT_ETCD, "the member returned keys out of order.")
        start = page.last + b"\0"


def count_file(path: Path, prefixes: Sequence[str], progress: Progress) -> SecretCount:
    """Count in a snapshot or database, with old revisions. Errors: FileError, OSError."""
    wanted = tuple(_under(prefix, "secrets/") for prefix in prefixes)
    providers, seen, old, done = Counter[str](), set[bytes](), 0, 0
    with BoltFile(path) as file:
        for number, entry in enumerate(file.bucket(b"key")):  # the newest revision comes first
            done += entry.end - entry.begin
            if number % _PROGRESS_EVERY == 0:
                progress(done, file.bytes)
            try:
                key, (_, deleted) = stored_key(file, entry), mvcc.revision(entry.key)
            except mvcc.GarbledError:
                file.note("an entry is damaged")
                continue
            if not key.key.startswith(wanted):
                continue
            if not deleted and key.key in seen:
                old += _provider(key.start) == _PLAIN
            elif not deleted:
                providers[_provider(key.start)] += 1
            seen.add(key.key)
        complete = not file.lost and file.intact() is not False and not file.moved()
    return _count(providers, old, complete=complete)


def secret_checks(count: SecretCount) -> Iterator[AuditCheck]:
    evidence = f"{count.unencrypted:,} of {count.total:,} Secrets are stored unencrypted"
    if count.unencrypted_revisions:
        evidence += f"; unencrypted old revisions: {count.unencrypted_revisions:,}"
    doubts = []
    if not count.complete:
        doubts.append(unknown("the file is damaged or in use, so some Secrets may be missing"))
    elif not count.total:
        doubts.append(unknown("no Secret was found; check --etcd-prefix"))
    exposed = count.unencrypted + count.unencrypted_revisions
    yield check_of("secrets-encrypted", "", passes_if(not exposed, evidence), *doubts)
    providers = [
        passes_if(name in APPROVED, f"{number:,} encrypted with {name}")
        for name, number in count.providers.items()
    ]
    if providers:
        yield check_of("encryption-provider", "", *providers, *doubts)


def _under(prefix: str, resource: str = "") -> bytes:
    return (f"/{prefix.strip('/')}".rstrip("/") + f"/{resource}").encode()


def _provider(start: bytes) -> str:
    """Return only known names, so that no part of a value reaches the report."""
    if not start.startswith(_ENCRYPTED):
        return _PLAIN
    name = start.removeprefix(_ENCRYPTED).partition(b":")[0].decode(errors="replace")
    return name if name in APPROVED or name == "aesgcm" else "other"


def _count(providers: Counter[str], old: int = 0, *, complete: bool = True) -> SecretCount:
    return SecretCount(
        total=providers.total(),
        unencrypted=providers[_PLAIN],
        providers={name: n for name, n in sorted(providers.items()) if name != _PLAIN},
        unencrypted_revisions=old,
        complete=complete,
    )
