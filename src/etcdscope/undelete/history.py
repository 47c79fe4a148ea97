"""Reads keys from a running cluster, as they are now or as they were at an earlier revision."""

from collections.abc import AsyncIterator, Iterable
from itertools import compress
from typing import Final

from etcdscope.etcd.caller import Caller
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.history import current_revision, oldest_revision, pairs_of
from etcdscope.etcd.mvcc import prefix_end
from etcdscope.etcd.proto import Message
from etcdscope.model.reading import Failure
from etcdscope.sources.registry.key_set import KeySet
from etcdscope.sources.registry.live import COMPACTED, MAX_PAGE_GROWTH_FACTOR, ScanLimits
from etcdscope.undelete.errors import UndeleteError
from etcdscope.undelete.old_keys import KeyFilter, OldKeys, Progress, add_new, contained, old_key
from etcdscope.undelete.spool import ValueSpool

_LIMITS: Final = ScanLimits()
_FIRST_KEY: Final = b"\0"
USE_SNAPSHOT: Final = (
    "Use --from-snapshot FILE with a snapshot that was saved before the compaction."
)


async def current_keys(caller: Caller, prefixes: Iterable[bytes]) -> KeySet:
    found = KeySet()
    async for page in _names(caller, prefixes, 0):
        add_new(found, [pair.key for pair in page.kvs])
    return found


async def current_versions(caller: Caller, prefixes: Iterable[bytes]) -> KeySet:
    """Return the pairs of a key and its mod_revision."""
    found = KeySet()
    async for page in _names(caller, prefixes, 0):
        add_new(found, [(pair.key, pair.mod_revision) for pair in page.kvs])
    return found


async def read_history(
    caller: Caller, revision: int, wanted: KeyFilter, spool: ValueSpool, progress: Progress
) -> OldKeys:
    """Copy the wanted keys of a revision. Errors: UndeleteError, EtcdError.

    If a compaction overtakes it, the result has the keys up to there: it may be their only copy.
    """
    now = await current_revision(caller, wanted.prefixes[0])
    if revision > now:
        raise UndeleteError(f"Revision {revision} is in the future: the cluster is at {now}.")
    old = OldKeys(revision, lambda key: spool.read(key.offset, key.length))
    done = 0
    try:
        # Names come first, so that most values that are not wanted are never transferred.
        async for page in _names(caller, wanted.prefixes, revision):
            progress(done, done + page.count)
            done += len(page.kvs)
            async for pair in pairs_of(caller, _to_read(page, wanted, old), revision):
                old.keys.append(old_key(pair, *spool.append(pair.value)))
    except EtcdError as error:
        if COMPACTED not in error.code:
            raise
        if not old.keys:
            oldest = await oldest_revision(caller, wanted.prefixes[0], now, revision)
            raise UndeleteError(
                f"Revision {revision} has been compacted; the oldest that etcd still has is"
                f" {oldest}. {USE_SNAPSHOT}"
            ) from None
        old.incomplete = (
            f"Revision {revision} was compacted while it was read, so this run has only some of"
            f" its keys, and no later run can read them from etcd. {USE_SNAPSHOT}"
        )
    return old


def _to_read(page: Message, wanted: KeyFilter, old: OldKeys) -> list[bytes]:
    keys = [key for pair in page.kvs if wanted.matches(key := pair.key)]
    needless = wanted.present(keys)
    if wanted.unchanged:
        versions = [(pair.key, pair.mod_revision) for pair in page.kvs]
        unchanged = [key for key, _ in compress(versions, contained(wanted.unchanged, versions))]
        old.unchanged += unchanged
        needless.update(unchanged)
    return [key for key in keys if key not in needless]


async def _names(
    caller: Caller, prefixes: Iterable[bytes], revision: int
) -> AsyncIterator[Message]:
    """Yield linearizable pages: a member that lags would still list deleted keys."""
    limit = _LIMITS.page_keys
    for prefix in prefixes:
        begin = prefix or _FIRST_KEY
        fields = {"range_end": prefix_end(prefix), "revision": revision, "keys_only": True}
        while True:
            try:
                page = await caller.unary("KV", "Range", key=begin, limit=limit, **fields)
            except EtcdError as error:
                if error.failure is not Failure.TOO_LARGE or limit == 1:
                    raise
                limit = max(limit // MAX_PAGE_GROWTH_FACTOR, 1)
                continue
            yield page
            if not (page.more and page.kvs):
                break
            begin = page.kvs[-1].key + b"\0"
