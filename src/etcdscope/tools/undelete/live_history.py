"""Searches the history of the running cluster: with watches, or in a snapshot if it is long."""

from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.sources.registry.deletion_history import (
    Deletion,
    DeletionHistory,
    DeletionSearch,
)
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.snapshot import NoSnapshotError, snapshot_of
from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.clients.etcd.proto import Message
from etcdscope.model.text.formatting import count
from etcdscope.tools.undelete.accident import Accident
from etcdscope.tools.undelete.history import USE_SNAPSHOT
from etcdscope.tools.undelete.old_keys import KeyFilter, ShowProgress
from etcdscope.tools.undelete.snapshot import last_values, read_file, require_intact
from etcdscope.tools.undelete.target import UndeleteTarget

# The start of a burst is certain only with this many revisions before it, and as many as it lasts.
_QUIET_REVISIONS: Final = 5_000


@dataclass(kw_only=True)
class LiveHistory:
    """Errors: EtcdError, UndeleteError.

    ``stack``: keeps the snapshot until the run ends.
    ``snapshot``: the one that was taken because the history is too long to watch.
    """

    reader: Callable[[], MemberReader]
    target: UndeleteTarget
    progress: ShowProgress
    stack: AsyncExitStack
    snapshot: BoltFile | None = field(default=None, init=False)
    _no_snapshot: str = field(default="", init=False)
    _whole: DeletionHistory | None = field(default=None, init=False)

    async def after(self, revision: int) -> DeletionHistory:
        async def watch() -> DeletionHistory:
            with self.progress("searching", "revisions") as progress:
                return await self._search().after(revision, progress)

        return await self._read(watch)

    async def since(self, at: float) -> DeletionHistory:
        def began_earlier(history: DeletionHistory) -> bool:
            start = history.revision_before(at) or 0
            burst = Accident.find(history, self.target.is_loss, start).chosen
            if burst is None:
                return False
            return burst.before - history.first < max(burst.last - burst.before, _QUIET_REVISIONS)

        async def watch() -> DeletionHistory:
            with self.progress("searching", "revisions") as progress:
                return await self._search().since(at, self.target.selects, began_earlier, progress)

        return await self._read(watch)

    def shortfall(self, history: DeletionHistory) -> str:
        """Return why older revisions were not searched although etcd has them, or ""."""
        if not history.too_long:
            return ""
        return (
            f"Only the last {count(history.last - history.first)} revisions were searched, since"
            f" watching more would stall the member. {self._no_snapshot}"
        )

    def how_to_reach_further(self, history: DeletionHistory) -> str:
        """Return the advice for a deletion that may be older than what was searched."""
        if not history.too_long:
            return USE_SNAPSHOT
        return f"etcd has older revisions, which only a snapshot can search. {self._no_snapshot}"

    async def add_last_writes(
        self, history: DeletionHistory, deletions: Iterable[Deletion]
    ) -> None:
        """Complete the deletions of keys that were last written before the history begins."""
        if history is not self._whole:
            await self._search().add_last_writes(history.first, deletions)

    def last_values(self, deletions: Sequence[Deletion]) -> AsyncIterator[Message]:
        """Yield the KeyValue that each deletion removed."""
        return last_values(self.snapshot, deletions) if self.snapshot else self._ranges(deletions)

    async def _ranges(self, deletions: Iterable[Deletion]) -> AsyncIterator[Message]:
        by_revision = defaultdict[int, list[bytes]](list)
        for one in deletions:
            by_revision[one.began - 1].append(one.key)
        for revision, keys in by_revision.items():
            async for pair in self.reader().pairs(sorted(keys), revision):
                yield pair

    def _search(self) -> DeletionSearch:
        return DeletionSearch(self.reader(), self.target.decrypted, partly=bool(self._no_snapshot))

    async def _read(self, watch: Callable[[], Awaitable[DeletionHistory]]) -> DeletionHistory:
        if self._whole:
            return self._whole
        history = await watch()
        if not history.too_long or self._no_snapshot:
            return history
        del history  # the next one needs its memory
        try:
            with self.progress("taking a snapshot", "bytes") as progress:
                file = await self.stack.enter_async_context(snapshot_of(self.reader(), progress))
        except NoSnapshotError as error:
            self._no_snapshot = str(error)
            return await watch()
        await require_intact(file)
        _, self._whole = await read_file(file, None, KeyFilter(()), self.target, self.progress)
        self.snapshot = file
        return self._whole
