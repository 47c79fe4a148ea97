"""Reads the earlier revisions that a member still serves."""

import asyncio
from bisect import bisect_right
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing, suppress
from typing import Final

from etcdscope.etcd.caller import Caller
from etcdscope.etcd.errors import EtcdError
from etcdscope.etcd.mvcc import prefix_end
from etcdscope.etcd.proto import Message
from etcdscope.etcd.streams import MessageStream
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.reading import Failure

# For a watch from an old revision, etcd loads all later revisions of all keys into memory.
MAX_REVISIONS: Final = 100_000
# The sizes of the first values are unknown, and each may have 1.5 MiB.
_FIRST_PAGE_KEYS: Final = 16
_PAGE_KEYS, _PAGE_BYTES, _PAGE_GROWTH_FACTOR = 2_000, 4 << 20, 8
_PROGRESS_INTERVAL_SECONDS: Final = 0.2
_IDLE_SECONDS: Final = 60.0
_COMPACTED: Final = "required revision has been compacted"
_FIRST_KEY: Final = b"\0"


async def current_revision(caller: Caller, key: bytes = _FIRST_KEY) -> int:
    """``key``: any that the user may read."""
    return int((await _count(caller, key, 0)).header.revision)


async def oldest_revision(caller: Caller, key: bytes, last: int, compacted: int = 0) -> int:
    """Return the oldest revision after ``compacted`` that can be read, by bisection."""
    readable, probe = last, compacted + 1
    while readable - compacted > 1:
        try:
            await _count(caller, key, probe)
            readable = probe
        except EtcdError as error:
            if _COMPACTED not in error.code:
                raise
            compacted = probe
        probe = (compacted + readable) // 2
    return readable


async def _count(caller: Caller, key: bytes, revision: int) -> Message:
    fields = {"revision": revision, "count_only": True, "serializable": bool(revision)}
    return await caller.unary("KV", "Range", key=key or _FIRST_KEY, **fields)


async def pairs_of(
    caller: Caller, keys: Sequence[bytes], revision: int = 0, *, keys_only: bool = False
) -> AsyncIterator[Message]:
    """Yield the KeyValue of each of the sorted keys that exists; by default, that exists now.

    Neighbours are read as one range. Pages shrink where other keys lie between them.
    """
    index, limit = 0, _FIRST_PAGE_KEYS
    while index < len(keys):
        wanted = keys[index : index + limit]
        span = {"key": wanted[0], "range_end": wanted[-1] + b"\0", "keys_only": keys_only}
        try:
            page = await caller.unary("KV", "Range", limit=limit, revision=revision, **span)
        except EtcdError as error:
            if error.failure is not Failure.TOO_LARGE or limit == 1:
                raise
            limit = max(limit // _PAGE_GROWTH_FACTOR, 1)
            continue
        pairs, names = page.kvs, set(wanted)
        for pair in pairs:
            if pair.key in names:
                yield pair
        passed = bisect_right(wanted, pairs[-1].key) if page.more else len(wanted)
        index += passed
        fitting = _PAGE_BYTES * len(pairs) // page.ByteSize() if pairs else 2 * limit
        limit = max(min(fitting, passed * _PAGE_GROWTH_FACTOR, _PAGE_KEYS), 1)


async def changes(caller: Caller, after: int, last: int) -> AsyncGenerator[Sequence[Message]]:
    """Yield the events of all keys in batches, at least up to ``last``. Errors: EtcdError."""
    # etcd needs quadratic time to cut the deletion of many keys into fragments.
    fragment = False
    while after < last:
        request = {"key": _FIRST_KEY, "range_end": _FIRST_KEY, "start_revision": after + 1}
        try:
            responses = _watch(caller, request | {"fragment": fragment}, last)
            async with aclosing(responses):
                async for response in responses:
                    yield response.events
                    after = max(after, _complete_until(response))
        except EtcdError as error:
            if error.failure is not Failure.TOO_LARGE or fragment:
                raise
            fragment = True


def next_batch(caller: Caller, after: int) -> AsyncGenerator[Sequence[Message]]:
    """Yield the events of the next revisions that etcd sends at once, up to 1,000, in parts."""
    return changes(caller, after, after + 1)


async def old_values(caller: Caller, prefix: bytes) -> AsyncIterator[bytes]:
    """Yield the values under a prefix that were replaced since the last compaction.

    The caller limits the time. Errors: EtcdError, also if the history is too long to read safely.
    """
    status = await caller.unary("Maintenance", "Status")
    last = status.header.revision
    oldest = await oldest_revision(caller, prefix, last)
    if last - oldest > MAX_REVISIONS:
        raise EtcdError(Failure.TOO_LARGE, f"it has more than {MAX_REVISIONS:,} revisions.")
    if oldest >= last:
        return
    # Without progress notifications, only the event of the last revision marks the end. It can
    # belong to any key, so all keys must be watched.
    by_progress = _reports_progress(status.version)
    watched = prefix if by_progress else b""
    keys = {"key": watched or _FIRST_KEY, "range_end": prefix_end(watched)}
    request = {**keys, "start_revision": oldest + 1, "prev_kv": True, "fragment": True}
    async for response in _watch(caller, request, last, ask_progress=by_progress):
        for event in response.events:
            if event.prev_kv.key.startswith(prefix):
                yield event.prev_kv.value


async def _watch(
    caller: Caller, request: object, last: int, *, ask_progress: bool = False
) -> AsyncGenerator[Message]:
    async with caller.stream("Watch", "Watch", create_request=request) as stream:
        stream.idle_seconds = _IDLE_SECONDS
        while True:
            response = await _next_response(stream, ask_progress=ask_progress)
            if response is None or response.canceled:
                raise watch_error(response)
            yield response
            if _complete_until(response) >= last:
                return


def watch_error(response: Message | None) -> EtcdError:
    """Return why etcd has cancelled a watch, or ended its stream."""
    reason = response.cancel_reason if response else ""
    if "permission denied" in reason:
        return EtcdError(Failure.PERMISSION_DENIED, "the user may not watch these keys.", reason)
    if response and response.compact_revision:
        detail = "etcd has compacted these revisions meanwhile; try again."
        return EtcdError(Failure.REJECTED, detail, _COMPACTED)
    return EtcdError(Failure.REJECTED, reason or "the watch ended early; try again.")


def _reports_progress(text: str) -> bool:
    """Return whether progress notifications wait for earlier events (etcd-io/etcd#15220)."""
    version = version_of(text) or (0, 0, 0)
    return version >= (3, 5, 13) or (3, 4, 31) <= version < (3, 5, 0)


async def _next_response(stream: MessageStream, *, ask_progress: bool) -> Message | None:
    while ask_progress:  # etcd ignores the request until the watch has caught up
        with suppress(TimeoutError):
            async with asyncio.timeout(_PROGRESS_INTERVAL_SECONDS):
                return await anext(stream, None)
        stream.send(progress_request={})
    return await anext(stream, None)


def _complete_until(response: Message) -> int:
    """Return the revision up to which all events have arrived, or 0 if that is unknown."""
    if response.created or response.fragment:
        return 0
    return int(response.events[-1].kv.mod_revision if response.events else response.header.revision)
