"""Counts Kubernetes Secrets by how they are stored. It keeps no value and reports no name."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from etcdscope.agent.sources.registry.offline import stored_key
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.old_values import OldValues
from etcdscope.clients.etcd import mvcc
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import KeyMetadata
from etcdscope.inputs.age import Identities
from etcdscope.model.records import replace
from etcdscope.model.values.kubernetes import StaticPod
from etcdscope.tools.audit.remnants import raw_entries
from etcdscope.tools.audit.report import (
    Assessment,
    AuditCheck,
    SecretCount,
    check_of,
    passes_if,
    unknown,
)

# The API server's --etcd-prefix: of Kubernetes, of OpenShift.
PREFIXES: Final = ("/registry", "/kubernetes.io")
APPROVED: Final = frozenset({"aescbc", "kms", "secretbox"})
HISTORY_SECONDS: Final = 120.0
_PROGRESS_EVERY: Final = 10_000
_ENCRYPTED: Final = b"k8s:enc:"
_PLAIN: Final = "identity"
_FLAG: Final = "encryption-provider-config"

Progress = Callable[[int, int], None]  # done, total


async def count_live(
    reader: MemberReader, prefixes: Sequence[str], progress: Progress
) -> SecretCount | None:
    """Count on one member; None if it stores nothing under the prefixes. Errors: EtcdError."""
    providers, used = Counter[str](), dict[bytes, list[KeyMetadata]]()
    for prefix in prefixes:
        root, secrets = _under(prefix), _under(prefix, "secrets/")
        await reader.current_revision(secrets)  # a follower that lags would miss the latest ones
        found, keys = await _count_range(reader, secrets, progress)
        if found or await reader.count(root, mvcc.prefix_end(root)):
            used[secrets] = keys
            providers += found
    if not used:
        return None
    history = OldValues(reader)
    old, error = await _count_history(history, used)
    return replace(_count(providers, old), history_error=error, history_partial=history.partial)


async def _count_history(
    history: OldValues, keys_by_prefix: Mapping[bytes, Sequence[KeyMetadata]]
) -> tuple[int, str]:
    """Return the number of unencrypted old revisions, and why there may be more."""
    old = 0
    try:
        async with asyncio.timeout(HISTORY_SECONDS):
            for prefix, keys in keys_by_prefix.items():
                async for start in history.under(prefix, keys):
                    old += _provider(start) == _PLAIN
    except EtcdError as error:
        return old, str(error).rstrip(".")
    except TimeoutError:
        return old, f"it took more than {HISTORY_SECONDS:.0f} s"
    return old, ""


async def _count_range(
    reader: MemberReader, start: bytes, progress: Progress
) -> tuple[Counter[str], list[KeyMetadata]]:
    providers, keys = Counter[str](), list[KeyMetadata]()
    async for page in reader.pages(start, mvcc.prefix_end(start)):
        progress(providers.total() + page.size, providers.total() + page.total)
        for key in page.keys:
            providers[_provider(key.start)] += 1
            keys.append(key._replace(start=b""))
    return providers, keys


def count_file(
    path: Path, prefixes: Sequence[str], progress: Progress, identities: Identities = ()
) -> SecretCount:
    """Count in a database file, with old revisions and free pages. Errors: FileError, OSError."""
    wanted = tuple(_under(prefix, "secrets/") for prefix in prefixes)
    providers, seen, old, done = Counter[str](), set[bytes](), 0, 0
    with BoltFile(path, identities) as file:
        unreferenced = {
            (name, revision)
            for name, revision, start in raw_entries(file, wanted)
            if _provider(start) == _PLAIN
        }
        for number, entry in enumerate(file.bucket(b"key")):  # the newest revision comes first
            done += entry.end - entry.begin
            if number % _PROGRESS_EVERY == 0:
                progress(done, file.bytes)
            try:
                key, (_, deleted) = stored_key(file, entry), mvcc.revision(entry.key)
            except mvcc.MalformedMessageError:
                file.note("an entry is damaged")
                continue
            if not key.key.startswith(wanted):
                continue
            if not deleted and key.key in seen:
                old += _provider(key.start) == _PLAIN
            elif not deleted:
                providers[_provider(key.start)] += 1
            seen.add(key.key)
            unreferenced.discard((key.key, key.mod_revision))
        complete = (
            not file.damage_count
            and file.intact() is not False
            and not file.transactions_since_open()
        )
    count = _count(providers, old, complete=complete)
    return replace(count, unencrypted_in_free_pages=len(unreferenced), free_pages_searched=True)


def secret_checks(count: SecretCount) -> Iterator[AuditCheck]:
    evidence = f"{count.unencrypted:,} of {count.total:,} Secrets are stored unencrypted"
    if count.unencrypted_revisions:
        evidence += f"; unencrypted old revisions: {count.unencrypted_revisions:,}"
    if in_free_pages := count.unencrypted_in_free_pages:
        evidence += f"; unencrypted revisions in free pages: {in_free_pages:,}"
    doubts = []
    if not count.complete:
        doubts.append(unknown("the file is damaged or in use, so some Secrets may be missing"))
    elif not count.total:
        doubts.append(unknown("no Secret was found; check --etcd-prefix"))
    exposed = count.unencrypted + count.unencrypted_revisions + in_free_pages
    parts = [passes_if(not exposed, evidence), *doubts]
    if count.history_error:
        parts.append(unknown(f"the history was not read: {count.history_error}; use --snapshot"))
    yield check_of("secrets-encrypted", "", *parts)
    providers = [
        passes_if(name in APPROVED, f"{number:,} encrypted with {name}")
        for name, number in count.providers.items()
    ]
    if providers:
        yield check_of("encryption-provider", "", *providers, *doubts)


def assess_flags(apiservers: Sequence[StaticPod], unread: str) -> Assessment:
    """Judge by the API servers' flags, if the Secrets were not counted for the reason ``unread``.

    The flag cannot prove encryption: its file may omit Secrets, and old ones stay as they are.
    """
    # A pod without --etcd-servers gets its flags from a script or a file.
    visible = [pod for pod in apiservers if pod.flag("etcd-servers")]
    if plain := sorted(pod.node or pod.name for pod in visible if not pod.flag(_FLAG)):
        return Assessment(
            "fail", f"no --{_FLAG} on the API server of {', '.join(plain)}, so it stores plaintext"
        )
    if visible:
        return unknown(f"--{_FLAG} is set, but the stored values were not checked: {unread}")
    return unknown(unread)


def not_searched(count: SecretCount) -> str:
    """Return where plaintext may remain although the check passes."""
    if count.history_partial:
        return (
            "Free pages may still hold old Secrets, and the history is too long to search for those"
            " that were both written and deleted in it; only --snapshot finds them."
        )
    if not count.free_pages_searched:
        return "Free pages may still hold old Secrets; only --snapshot searches them."
    return "In free pages, the rest of a Secret whose key was overwritten cannot be recognized."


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
