"""Watches for the deletion of a namespace or a CRD, which takes all its objects along."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Final

from etcdscope.agent.sources.poll import Poll
from etcdscope.agent.sources.registry.changes.members import member_to_read
from etcdscope.agent.sources.registry.envelopes import ENCRYPTED_PREFIX
from etcdscope.agent.sources.registry.object_marks import marks_of
from etcdscope.agent.sources.registry.places import key_text
from etcdscope.agent.sources.registry.reader.events import watch_error
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.watch_limit import WatchLimit
from etcdscope.clients.etcd.caller import Caller
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import prefix_end
from etcdscope.clients.etcd.proto import Message
from etcdscope.clients.etcd.streams import MessageStream
from etcdscope.model.protocols import Clock, Schedule
from etcdscope.model.reading import CONNECTION_FAILURES, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import CURRENT_REVISION, DELETED_SCOPES
from etcdscope.model.source import STEADY_SCRAPE_SECONDS, SourceName
from etcdscope.model.text.printable import one_line
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.deletion import DeletedScope, DeletedScopes

_ROOTS: Final = (b"/registry/", b"/kubernetes.io/")
_NAMESPACES: Final = b"namespaces/"
_CRDS: Final = b"apiextensions.k8s.io/customresourcedefinitions/"
_DELETE: Final = 1  # mvccpb.Event.DELETE
# After a silence this long, the member has some seconds to show that it keeps up with the others.
_SILENCE_SECONDS, _PROGRESS_SECONDS = STEADY_SCRAPE_SECONDS, 5.0
_RECONNECT_SECONDS: Final = 2.0
# After a refusal, and in a cluster without Kubernetes, the pause doubles up to the last.
_FIRST_PAUSE_SECONDS, _LAST_PAUSE_SECONDS = 30.0, 900.0
# To resume a watch, a member loads all revisions since then. So many are usual between two
# progress notifications; for more, the limit of a watch decides.
_USUAL_GAP_REVISIONS: Final = 5_000
# Writes to an encrypted object that are closer together than this belong to its deletion.
_ENCRYPTED_GAP_SECONDS: Final = 60.0
_MAX_SCOPES, _MAX_NAME_CHARS = 200, 253


class ScopeDeletionSource:
    """Reports the recent deletions whenever they change.

    etcd sends a value only when a namespace or a CRD is written. A cluster without namespaces is
    not watched. ``protected``: patterns of the names of namespaces whose deletion is critical.

    Errors: never raised. A refusal becomes a failed reading when it happens for the second time.
    """

    name = SourceName.SCOPES
    # The interval is 0 because read() waits for a change.
    schedule = Schedule(interval=0.0, timeout=7200.0)

    def __init__(
        self,
        connect: Callable[[str], Caller],
        clock: Clock,
        window: Callable[[], Window],
        protected: Sequence[str],
    ) -> None:
        self._connect, self._clock, self._window = connect, clock, window
        self._protected = protected
        self._scopes: dict[bytes, DeletedScope] = {}
        self._reported = DeletedScopes()
        self._complete_until: dict[bytes, int] = {}  # the revision, by watched prefix
        self._encrypted: dict[bytes, tuple[int, float]] = {}  # first revision and last time
        self._root = b""
        self._due, self._pause, self._refusals = 0.0, _FIRST_PAUSE_SECONDS, 0

    async def read(self, endpoint: str, at: float) -> Reading:
        ends_at = at + self.schedule.timeout / 2
        while self._clock.now() < ends_at:
            await self._clock.sleep(max(self._due - self._clock.now(), 0.0))
            self._due = self._clock.now() + _RECONNECT_SECONDS
            was_failing = self._refusals > 1
            try:
                if member := member_to_read(self._window()):
                    await self._watch(member, 0.0 if was_failing else ends_at)
                    self._refusals = 0
            except TimeoutError:
                continue
            except EtcdError as error:
                if error.failure in CONNECTION_FAILURES:
                    continue
                self._back_off()
                self._refusals += 1
                if self._refusals > 1:
                    return Poll(self.name, endpoint, self._clock.now()).failed(error)
            if self._current() != self._reported or (was_failing and not self._refusals):
                break
        changed, self._reported = self._current() != self._reported, self._current()
        observations = [Observation(DELETED_SCOPES, self._reported)] if changed else []
        return Poll(self.name, endpoint, self._clock.now()).result(observations)

    def _current(self) -> DeletedScopes:
        return DeletedScopes(tuple(self._scopes.values()))

    def _back_off(self) -> None:
        self._due = self._clock.now() + self._pause
        self._pause = min(2 * self._pause, _LAST_PAUSE_SECONDS)

    async def _watch(self, member: str, ends_at: float) -> None:
        """Return when the deletions have changed, or the member has fallen behind."""
        async with self._connect(member) as caller:
            self._root = self._root or await _kubernetes_root(caller)
            if not self._root:
                self._back_off()
                return
            prefixes = (self._root + _NAMESPACES, self._root + _CRDS)
            await self._forget_long_gap(caller)
            first, second = map(self._request, prefixes)
            async with caller.stream("Watch", "Watch", create_request=first) as stream:
                stream.send(create_request=second)
                await self._receive(stream, prefixes, ends_at)

    async def _forget_long_gap(self, caller: Caller) -> None:
        known = [revision for revision in self._complete_until.values() if revision]
        gap = self._cluster_revision() - min(known) if known else 0
        if gap > _USUAL_GAP_REVISIONS:
            limit = WatchLimit(MemberReader.of(caller, self._clock))
            if await limit.allowed(gap) < gap:
                self._complete_until.clear()

    def _request(self, prefix: bytes) -> dict[str, object]:
        revision = self._complete_until.setdefault(prefix, 0)
        # Some releases report no progress for a watch that starts at a future revision.
        keys = {"key": prefix, "range_end": prefix_end(prefix)}
        return {**keys, "start_revision": revision, "prev_kv": True, "fragment": True}

    async def _receive(
        self, stream: MessageStream, prefixes: Sequence[bytes], ends_at: float
    ) -> None:
        watches: dict[int, bytes] = {}  # by id
        while response := await self._next_response(stream):
            if response.compact_revision:
                self._complete_until.clear()
                return
            if response.canceled:
                raise watch_error(response)
            revision = response.header.revision
            if response.created:
                watches[response.watch_id] = prefix = prefixes[len(watches)]
                if not 0 < self._complete_until[prefix] <= revision:  # new, or after a restore
                    self._complete_until[prefix] = revision
            elif response.events:
                self._take_events(watches[response.watch_id], response)
            else:
                self._complete_until = dict.fromkeys(prefixes, revision)
                self._pause = _FIRST_PAUSE_SECONDS
            is_whole = len(watches) == len(prefixes) and not response.fragment
            if is_whole and (self._current() != self._reported or self._clock.now() >= ends_at):
                return

    async def _next_response(self, stream: MessageStream) -> Message | None:
        """Return None if the member has fallen behind. Errors: TimeoutError if it is silent."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_SILENCE_SECONDS):
                return await anext(stream, None)
        expected = self._cluster_revision()
        stream.send(progress_request={})
        async with asyncio.timeout(_PROGRESS_SECONDS):
            response = await anext(stream, None)
        is_behind = response and not response.events and response.header.revision < expected
        return None if is_behind else response

    def _cluster_revision(self) -> int:
        window = self._window()
        return int(
            max((window.number(m.id, CURRENT_REVISION) or 0 for m in window.members), default=0)
        )

    def _take_events(self, prefix: bytes, response: Message) -> None:
        for event in response.events:
            if event.kv.mod_revision > self._complete_until[prefix]:
                self._take(event)
        if not response.fragment:
            last = response.events[-1].kv.mod_revision
            self._complete_until[prefix] = max(last, self._complete_until[prefix])

    def _take(self, event: Message) -> None:
        key, revision, now = event.kv.key, event.kv.mod_revision, self._clock.now()
        self._encrypted = {
            other: (first, at)
            for other, (first, at) in self._encrypted.items()
            if now - at <= _ENCRYPTED_GAP_SECONDS
        }
        began, _ = self._encrypted.pop(key, (revision, now))
        if event.type != _DELETE and event.kv.version == 1:
            if key in self._scopes:
                self._scopes[key] = replace(self._scopes[key], created_again=True)
        elif event.type != _DELETE and event.kv.value.startswith(ENCRYPTED_PREFIX):
            self._encrypted[key] = began, now
        elif not marks_of(event.prev_kv.value).is_terminating:
            marks = marks_of(event.kv.value)
            is_known = key in self._scopes and not self._scopes[key].created_again
            if (event.type == _DELETE or marks.is_terminating) and not is_known:
                self._record(key, began - 1, min(marks.not_before or now, now))

    def _record(self, key: bytes, revision: int, at: float) -> None:
        name = one_line(key_text(key.rpartition(b"/")[2]), _MAX_NAME_CHARS)
        is_namespace = key.startswith(self._root + _NAMESPACES)
        self._scopes.pop(key, None)
        self._scopes[key] = DeletedScope(
            name=name,
            is_namespace=is_namespace,
            revision=revision,
            at=at,
            seen_at=self._clock.now(),
            protected=is_namespace and any(fnmatchcase(name, one) for one in self._protected),
        )
        kept = [item for item in self._scopes.items() if item[1].is_reported(self._clock.now())]
        self._scopes = dict(sorted(kept, key=lambda item: item[1].protected)[-_MAX_SCOPES:])


async def _kubernetes_root(caller: Caller) -> bytes:
    """Return the prefix under which Kubernetes has its namespaces, or b"" if there is none."""
    for root in _ROOTS:
        prefix = root + _NAMESPACES
        fields = {"range_end": prefix_end(prefix), "count_only": True, "serializable": True}
        if (await caller.unary("KV", "Range", key=prefix, **fields)).count:
            return root
    return b""
