"""Decides how much of its history a member may be asked to send through a watch.

For a watch from an old revision, the member loads all later revisions at once, and applies no
writes meanwhile. A longer history must be read from a snapshot, or stay unread.
"""

from typing import Final, NamedTuple

from etcdscope.agent.sources.registry.reader.events import BATCH_REVISIONS, MAX_REVISIONS
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.resources import count_keys
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.reading import Failure

MAX_WATCHED_BYTES: Final = 64 << 20
# What the member allocates for an event beside its key and value.
EVENT_BYTES: Final = 250
# So many revisions are within the limit even if each has the largest value that etcd accepts.
_FEW_REVISIONS: Final = 32
_SAMPLED_REVISIONS, _SAMPLE_GROWTH_FACTOR = 2 * BATCH_REVISIONS, 8
_REFUSALS: Final = (Failure.PERMISSION_DENIED, Failure.REJECTED)


class Watched(NamedTuple):
    """The newest revisions, which were read already and which a longer watch loads again.

    ``revision_bytes``: what one of them has written on average.
    """

    revisions: int = 0
    bytes: int = 0
    revision_bytes: float = 0.0


_NOTHING: Final = Watched()


class WatchLimit:
    """etcd does not tell the size of a revision, so it is estimated. Errors: EtcdError.

    The estimate is the higher of two means: of the revisions that were read, and of all entries in
    the database.
    """

    def __init__(self, reader: MemberReader, key: bytes = b"") -> None:
        """``key``: any that the user may read."""
        self._reader, self._key = reader, key
        self._is_small = False
        self._oldest = 0
        self._older_keys: int | None = None

    async def allowed(self, wanted: int, read: Watched = _NOTHING) -> int:
        """Return how many of the ``wanted`` newest revisions one watch may span."""
        if wanted <= _FEW_REVISIONS:
            return wanted

        def fitting(stored_mean: float) -> int:
            each = max(stored_mean, read.revision_bytes) + EVENT_BYTES
            further = int(max(MAX_WATCHED_BYTES - read.bytes, 0) / each)
            return min(max(read.revisions + further, _FEW_REVISIONS), wanted, MAX_REVISIONS)

        stored, last = await self._database()
        self._is_small = 0 < stored <= MAX_WATCHED_BYTES
        if self._is_small:
            return min(wanted, MAX_REVISIONS)
        if not stored:
            return fitting(0.0)
        self._oldest = self._oldest or await self._reader.oldest_revision(last, key=self._key)
        revisions = max(last - self._oldest, 1)
        # Counting the keys takes time, and is needless if the limit holds without them.
        if fitting(stored / revisions) == fitting(0.0):
            return fitting(0.0)
        if self._older_keys is None:
            self._older_keys = await self._count_older_keys()
        return fitting(stored / (revisions + self._older_keys))

    def step(self, allowed: int, read: Watched) -> int:
        """Return how many of the allowed revisions the next watch should span.

        The newest values can be far larger than the mean, so a few of them are measured first.
        """
        if self._is_small or read.revisions >= _SAMPLED_REVISIONS:
            return allowed
        return min(allowed, max(read.revisions * _SAMPLE_GROWTH_FACTOR, _FEW_REVISIONS))

    async def _database(self) -> tuple[int, int]:
        """Return the bytes in use and the revision, or zeros if the user may not see them."""
        try:
            status = await self._reader.caller.unary("Maintenance", "Status")
        except EtcdError as error:
            if error.failure not in _REFUSALS:
                raise
            return 0, 0
        return status.dbSizeInUse or status.dbSize, status.header.revision

    async def _count_older_keys(self) -> int:
        """Return the number of keys from before the history, or 0, which raises the estimate."""
        try:
            return await count_keys(self._reader, self._oldest)
        except EtcdError as error:
            if error.failure not in _REFUSALS:
                raise
            return 0
