"""Reads keys from a running cluster, as they are now or as they were at an earlier revision."""

from collections.abc import AsyncIterator, Iterable, Sequence
from itertools import compress
from typing import Final

from etcdscope.agent.sources.registry.key_set import KeySet
from etcdscope.agent.sources.registry.reader.member import COMPACTED, MemberReader
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import KeyMetadata, RangePage, prefix_end
from etcdscope.tools.undelete.errors import UndeleteError
from etcdscope.tools.undelete.old_keys import (
    KeyFilter,
    OldKeys,
    Progress,
    add_new,
    contained,
    old_key,
)
from etcdscope.tools.undelete.spool import ValueSpool

USE_SNAPSHOT: Final = (
    "Use --from-snapshot FILE with a snapshot that was saved before the compaction."
)


async def current_keys(reader: MemberReader, prefixes: Iterable[bytes]) -> KeySet:
    found = KeySet()
    async for page in _names(reader, prefixes, 0):
        add_new(found, [pair.key for pair in page.keys])
    return found


async def current_versions(reader: MemberReader, prefixes: Iterable[bytes]) -> KeySet:
    """Return the pairs of a key and its mod_revision."""
    found = KeySet()
    async for page in _names(reader, prefixes, 0):
        add_new(found, [(pair.key, pair.mod_revision) for pair in page.keys])
    return found


async def read_history(
    reader: MemberReader, revision: int, wanted: KeyFilter, spool: ValueSpool, progress: Progress
) -> OldKeys:
    """Copy the wanted keys of a revision. Errors: UndeleteError, EtcdError.

    If a compaction overtakes it, the result has the keys up to there: it may be their only copy.
    """
    now = await reader.current_revision(wanted.prefixes[0])
    if revision > now:
        raise UndeleteError(f"Revision {revision} is in the future: the cluster is at {now}.")
    old = OldKeys(revision, lambda key: spool.read(key.offset, key.length))
    done = 0
    try:
        # Names come first, so that most values that are not wanted are never transferred.
        async for page in _names(reader, wanted.prefixes, revision):
            progress(done, done + page.total)
            done += page.size
            async for pair in reader.pairs(_to_read(list(page.keys), wanted, old), revision):
                old.keys.append(old_key(pair, *spool.append(pair.value)))
    except EtcdError as error:
        if COMPACTED not in error.code:
            raise
        if not old.keys:
            oldest = await reader.oldest_revision(now, revision, wanted.prefixes[0])
            raise UndeleteError(
                f"Revision {revision} has been compacted; the oldest that etcd still has is"
                f" {oldest}. {USE_SNAPSHOT}"
            ) from None
        old.incomplete = (
            f"Revision {revision} was compacted while it was read, so this run has only some of"
            f" its keys, and no later run can read them from etcd. {USE_SNAPSHOT}"
        )
    return old


def _to_read(page: Sequence[KeyMetadata], wanted: KeyFilter, old: OldKeys) -> list[bytes]:
    keys = [key for pair in page if wanted.matches(key := pair.key)]
    needless = wanted.present(keys)
    if wanted.unchanged:
        versions = [(pair.key, pair.mod_revision) for pair in page]
        unchanged = [key for key, _ in compress(versions, contained(wanted.unchanged, versions))]
        old.unchanged += unchanged
        needless.update(unchanged)
    return [key for key in keys if key not in needless]


async def _names(
    reader: MemberReader, prefixes: Iterable[bytes], revision: int
) -> AsyncIterator[RangePage]:
    for prefix in prefixes:
        await reader.current_revision(prefix)  # a member that lags would still list deleted keys
        async for page in reader.pages(prefix, prefix_end(prefix), revision, keys_only=True):
            yield page
