"""Reads the hashes that members keep from their compactions. No call makes etcd compute one."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, Protocol

from msgspec import Struct

from etcdscope.clients.etcd.answers import HashKV
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.identity import MemberIdentity
from etcdscope.clients.etcd.mvcc import RangePage
from etcdscope.core.detect.facts.stored_hashes import HashState, LastCompaction
from etcdscope.model.cluster import Hashed
from etcdscope.model.text.numbers import parse_uint

# Kubernetes' API server writes the revision of each compaction to this key, and compacts to the
# revision of that write five minutes later (storage/etcd3/compact.go).
COMPACT_REV_KEY: Final = b"compact_rev_key"
# A difference is confirmed once all members have compacted, so that a majority can decide it. A
# member that takes longer than the maximum is not waited for.
MIN_WAIT_SECONDS, MAX_WAIT_SECONDS = 1.0, 30.0
_SETTLING: Final = (HashState.COMPACTING, HashState.SEEN_ONCE)


class HashReader(Protocol):
    """The part of ``EtcdClient`` that is used here. Errors: EtcdError."""

    async def hash_kv(self, revision: int = 0, of: MemberIdentity | None = None) -> HashKV: ...

    async def page(
        self, key: bytes, range_end: bytes, *, limit: int, revision: int = 0
    ) -> RangePage: ...


class _Answer(Struct, frozen=True):
    hashed: Hashed
    at: float


class StoredHashes:
    """Asks each member once for the hash of each compaction, and once more if the hashes differ.

    A member that compacted before etcdscope started cannot be proven to have the hash of its last
    compaction. It is asked for that of the compaction before, if Kubernetes has recorded its
    revision. That is always safe: below the last compaction, etcd either has a hash or refuses.

    ``reads_keys``: whether the client can read a value at a revision, which it cannot through pods.
    """

    def __init__(self, client: Callable[[str], HashReader], *, reads_keys: bool = True) -> None:
        self._client = client
        self._reads_keys = reads_keys
        self._asked: dict[str, int] = {}  # the revision; 0 if only an earlier one was looked for
        self._answers: dict[str, _Answer] = {}
        self._to_confirm: set[str] = set()

    def is_due(self, endpoint: str, compactions: Mapping[str, LastCompaction], now: float) -> bool:
        """``compactions``: by endpoint."""
        if (last := compactions.get(endpoint)) is None:
            return False
        if self._has_new_hash(endpoint, last):
            return True
        if endpoint not in self._asked:
            return last.has_earlier_hash and last.state is not HashState.SEEN_ONCE
        if endpoint not in self._to_confirm:
            return False
        answer = self._answers[endpoint]
        is_safe = answer.hashed.revision < last.revision or last.state is HashState.STORED
        settling = (
            c.revision < last.revision or c.state in _SETTLING for c in compactions.values()
        )
        wait_seconds = MAX_WAIT_SECONDS if any(settling) else MIN_WAIT_SECONDS
        return is_safe and now - answer.at > wait_seconds

    async def read(
        self, endpoint: str, last: LastCompaction, member: MemberIdentity | None, now: float
    ) -> Hashed | None:
        """Call this when it is due. Return None if there is no hash. Errors: EtcdError."""
        if self._has_new_hash(endpoint, last):
            self._asked[endpoint] = last.revision
            return self._record(endpoint, await self._hash(endpoint, last.revision, member), now)
        if endpoint in self._to_confirm:
            self._to_confirm.remove(endpoint)
            return await self._hash(endpoint, self._answers[endpoint].hashed.revision, member)
        self._asked[endpoint] = 0
        # The user may lack the right to read the key, and the member may lack the hash.
        with suppress(EtcdError):
            if earlier := await self._compaction_before(endpoint, last.revision):
                return self._record(endpoint, await self._hash(endpoint, earlier, member), now)
        return None

    def read_at(self, endpoint: str) -> float:
        """Return when the member last returned a stored hash, or 0."""
        return self._answers[endpoint].at if endpoint in self._answers else 0.0

    def agreed_at(self, voters: int) -> float:
        """Return when that many members returned the same hash, or 0 if their last ones differ."""
        answers = sorted(self._answers.values(), key=lambda answer: -answer.at)[:voters]
        agree = len(answers) == voters and len({answer.hashed for answer in answers}) == 1
        return answers[-1].at if agree else 0.0

    def _has_new_hash(self, endpoint: str, last: LastCompaction) -> bool:
        return last.state is HashState.STORED and self._asked.get(endpoint) != last.revision

    async def _hash(self, endpoint: str, revision: int, member: MemberIdentity | None) -> Hashed:
        response = await self._client(endpoint).hash_kv(revision, member)
        return Hashed(response.hash, revision, response.compact_revision)

    async def _compaction_before(self, endpoint: str, revision: int) -> int:
        """Return the revision of Kubernetes' compaction before the one at ``revision``, or 0."""
        if not self._reads_keys:
            return 0
        page = await self._client(endpoint).page(COMPACT_REV_KEY, b"", limit=1, revision=revision)
        values = (parse_uint(key.start.decode(errors="replace")) for key in page.keys)
        earlier = next(values, None) or 0
        return earlier if earlier < revision else 0

    def _record(self, endpoint: str, hashed: Hashed, now: float) -> Hashed:
        self._answers[endpoint] = _Answer(hashed, now)
        self._to_confirm.discard(endpoint)
        comparable = {
            url: answer.hashed.hash
            for url, answer in self._answers.items()
            if (answer.hashed.revision, answer.hashed.compact_revision)
            == (hashed.revision, hashed.compact_revision)
        }
        if len(set(comparable.values())) > 1:
            self._to_confirm.update(comparable)
        return hashed
