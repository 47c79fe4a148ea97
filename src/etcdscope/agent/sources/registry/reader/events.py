"""Reads the events of past revisions, with one scan of the member's history.

For a watch from an old revision, etcd loads all later revisions of all keys, applies no writes
meanwhile, sends the first 1,000, and starts over 100 ms later (syncWatchers in
mvcc/watchable_store.go). One watch therefore takes quadratic time. But a scan serves all watches
that lag, so each 1,000 revisions get a watch of their own, and all are cancelled after one scan.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager
from itertools import chain
from typing import Final, Generic, TypeVar

from etcdscope.agent.sources.registry.reader.cursor import ZERO_KEY
from etcdscope.agent.sources.registry.reader.member import COMPACTED, MemberReader
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope.clients.etcd.proto import Message
from etcdscope.clients.etcd.streams import MessageStream
from etcdscope.model.knowledge.behaviours import WATCH_BATCH_REVISIONS
from etcdscope.model.reading import Failure

BATCH_REVISIONS: Final = WATCH_BATCH_REVISIONS.constant
# A stream buffers 128 batches, and as many confirmations.
_MAX_WATCHES: Final = 100
# No watch goes further back, because the member holds all these revisions in memory.
MAX_REVISIONS: Final = _MAX_WATCHES * BATCH_REVISIONS
DELETE: Final = 1  # mvccpb.Event.DELETE
_IDLE_SECONDS: Final = 60.0
# By then a scan has begun. Cancellations wait for its lock, and so take effect as soon as it ends.
_SCAN_BEGUN_SECONDS: Final = 0.25
# After this silence, the missing batches belong to watches that came too late for the scan.
_DRAINED_SECONDS: Final = 1.0
_PROGRESS_INTERVAL_SECONDS: Final = 0.2
_NO_EVENTS: Final = {"key": ZERO_KEY, "filters": ("NOPUT", "NODELETE")}

_T = TypeVar("_T")
Progress = Callable[[int, int], None]  # done, total


def no_progress(_done: int, _total: int) -> None:
    pass


class EventScan(Generic[_T]):
    """Reads the events of all keys after one revision and up to another.

    ``convert``: reduces an event to what is kept, since batches arrive in any order.
    """

    def __init__(
        self,
        reader: MemberReader,
        after: int,
        last: int,
        convert: Callable[[Message], _T],
        progress: Progress = no_progress,
    ) -> None:
        self._cancel_after_seconds = _SCAN_BEGUN_SECONDS
        self._reader, self._convert, self._progress = reader, convert, progress
        self._total, self._done = last - after, 0
        # Both have the revision before a batch as their key. The first has its last revision.
        self._missing = _spans(after, last)
        self._batches: dict[int, list[_T]] = {}

    async def read(self) -> list[_T]:
        """Return the events, oldest first. Errors: EtcdError."""
        # etcd needs quadratic time to cut the deletion of many keys into fragments.
        fragment = False
        while self._missing:
            done = self._done
            try:
                if len(self._missing) > 1 and not fragment:
                    await self._read_together(sorted(self._missing, reverse=True)[:_MAX_WATCHES])
                if self._done == done:
                    self._cancel_after_seconds = _IDLE_SECONDS
                    after = max(self._missing)
                    events, reached = await next_batch(
                        self._reader, after, self._missing[after], self._convert, fragment=fragment
                    )
                    self._keep(after, reached, events)
            except EtcdError as error:
                if error.failure is not Failure.TOO_LARGE or fragment:
                    raise
                fragment = True
        return list(chain.from_iterable(self._batches[after] for after in sorted(self._batches)))

    async def _read_together(self, starts: Sequence[int]) -> None:
        pace, ids = self._reader.pace, range(1, len(starts) + 1)
        requests = [_request(b"", after, watch_id=n) for n, after in zip(ids, starts, strict=True)]
        sent_at = await pace.wait()
        # Opening the stream takes a round trip, during which a real watch might start a scan.
        async with _watching(self._reader, _NO_EVENTS, lagging=len(ids)) as stream:
            await _next_response(stream)
            stream.send_all({"create_request": request} for request in requests)
            confirmed = 0
            while confirmed < len(ids) and not (response := await _next_response(stream)).events:
                confirmed += response.created
            if not response.events:
                await _has_data(stream, self._cancel_after_seconds)
            _cancel_but_deliver(stream, ids)
            self._take(response, starts)
            while self._missing:
                if confirmed >= 2 * len(ids) and not await _has_data(stream, _DRAINED_SECONDS):
                    return
                response = await _next_response(stream)
                confirmed += response.created
                if response.events:
                    pace.record(sent_at, response.ByteSize())
                    self._take(response, starts)
                    sent_at = await pace.wait() if self._missing else sent_at

    def _take(self, response: Message, starts: Sequence[int]) -> None:
        events, index = response.events, response.watch_id - 1
        if events and 0 <= index < len(starts) and (after := starts[index]) in self._missing:
            wanted = _up_to(events, self._missing[after])
            self._keep(after, events[-1].kv.mod_revision, list(map(self._convert, wanted)))

    def _keep(self, after: int, reached: int, events: list[_T]) -> None:
        last = self._missing.pop(after)
        self._missing |= _spans(reached, last)
        self._batches[after] = events
        self._done += min(reached, last) - after
        self._progress(self._done, self._total)


def _cancel_but_deliver(stream: MessageStream, ids: Sequence[int]) -> None:
    """Prevent a second scan, without losing the batches of the first that are not sent yet.

    etcd holds back the batch of a cancelled watch until its id is in use again (sendLoop in
    v3rpc/watch.go). If a release dropped it instead, the batch would be requested once more.
    """
    oldest_first = [{"cancel_request": {"watch_id": watch_id}} for watch_id in reversed(ids)]
    reuses = [{"create_request": {**_NO_EVENTS, "watch_id": watch_id}} for watch_id in ids]
    stream.send_all([*oldest_first, *reuses])


async def next_batch(
    reader: MemberReader,
    after: int,
    last: int,
    convert: Callable[[Message], _T],
    *,
    prefix: bytes = b"",
    fragment: bool = False,
) -> tuple[list[_T], int]:
    """Return the events of one scan, and the revision up to which they are complete.

    ``prefix``: needs a member whose progress notifications wait for earlier events.
    """
    events, size = list[_T](), 0
    sent_at = await reader.pace.wait()
    async with _watching(reader, _request(prefix, after, fragment=fragment)) as stream:
        while True:
            # etcd ignores this request until the watch has caught up.
            while prefix and not await _has_data(stream, _PROGRESS_INTERVAL_SECONDS):
                stream.send(progress_request={})
            response = await _next_response(stream)
            events += map(convert, _up_to(response.events, last))
            size += response.ByteSize()
            if not (response.created or response.fragment):
                break
    reader.pace.record(sent_at, size)
    reached = response.events[-1].kv.mod_revision if response.events else response.header.revision
    if reached <= after:
        raise watch_error(response)
    return events, reached


def watch_error(response: Message | None) -> EtcdError:
    """Return why etcd has cancelled a watch, or ended its stream."""
    reason = response.cancel_reason if response else ""
    if "permission denied" in reason:
        return EtcdError(Failure.PERMISSION_DENIED, "the user may not watch these keys.", reason)
    if response and response.compact_revision:
        detail = "etcd has compacted these revisions meanwhile; try again."
        return EtcdError(Failure.REJECTED, detail, COMPACTED)
    return EtcdError(Failure.REJECTED, reason or "the watch ended early; try again.")


def _spans(after: int, last: int) -> dict[int, int]:
    starts = range(after, last, BATCH_REVISIONS)
    return {start: min(start + BATCH_REVISIONS, last) for start in starts}


def _request(prefix: bytes, after: int, **options: object) -> dict[str, object]:
    keys = {"key": prefix or ZERO_KEY, "range_end": prefix_end(prefix)}
    return {**keys, "start_revision": after + 1, **options}


def _up_to(events: Sequence[Message], last: int) -> Iterator[Message]:
    return (event for event in events if event.kv.mod_revision <= last)


@asynccontextmanager
async def _watching(
    reader: MemberReader, request: Mapping[str, object], lagging: int = 0
) -> AsyncIterator[MessageStream]:
    watches = reader.caller.counts.history_watches
    watches["opened"] += lagging
    try:
        async with reader.caller.stream("Watch", "Watch", create_request=request) as stream:
            stream.idle_seconds = _IDLE_SECONDS
            if reader.limits.batch_bytes and not request.get("fragment"):
                stream.max_bytes = reader.limits.batch_bytes
            yield stream
    finally:
        watches["closed"] += lagging


async def _next_response(stream: MessageStream) -> Message:
    """Raise if etcd has cancelled a watch without being asked to."""
    response = await anext(stream, None)
    if response is None or response.compact_revision or response.cancel_reason:
        raise watch_error(response)
    return response


async def _has_data(stream: MessageStream, seconds: float) -> bool:
    try:
        async with asyncio.timeout(seconds):
            await stream.readable()
    except TimeoutError:
        return False
    return True
