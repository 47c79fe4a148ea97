"""Creates keys in etcd, in transactions that apply only while all their keys are absent."""

from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import quote

from etcdscope.clients.etcd.admin import PROPOSAL_SECONDS
from etcdscope.clients.etcd.caller import OutcomeUnknownError
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.identity import MemberIdentity
from etcdscope.model.plan import CreateMissing
from etcdscope.model.reading import CONNECTION_FAILURES, Failure
from etcdscope.model.text.formatting import count, size
from etcdscope.tools.operations.executor import POLL_SECONDS
from etcdscope.tools.undelete.guard import ClusterGuard, stored_bytes
from etcdscope.tools.undelete.history import current_versions
from etcdscope.tools.undelete.old_keys import KeyFilter, OldKey, OldKeys, Progress, outermost
from etcdscope.tools.undelete.results import KeyState, UndeleteRequest
from etcdscope.tools.undelete.target import (
    DELETED_AGAIN,
    HAD_LEASE,
    WRITTEN_MEANWHILE,
    ExportedFile,
    KeyGroup,
    Ledger,
)

# The default of --max-txn-ops, and two thirds of the default of --max-request-bytes. If a cluster
# has lower limits, transactions shrink until it accepts them.
TRANSACTION_KEYS: Final = 128
TRANSACTION_BYTES: Final = 1 << 20
_TOO_MANY: Final = "too many operations"
_TOO_LARGE: Final = ("request is too large", "larger than max")
_BUSY: Final = ("too many requests", "no leader")
_IS_OBJECT: Final = (
    "It is a Kubernetes object, which must go through the API server. Add --kubernetes or"
    " --kubeconfig."
)
_CHANGED_SINCE: Final = "It was created, and then another client changed it."


@dataclass
class PlainTarget:
    """``from_history``: the old keys are this cluster's, so equal revisions mean equal values."""

    request: UndeleteRequest
    guard: ClusterGuard
    ledger: Ledger
    waiting: Callable[[str], None]
    from_history: bool
    _max_keys: int = field(default=TRANSACTION_KEYS, init=False)
    _max_bytes: int = field(default=TRANSACTION_BYTES, init=False)
    _has_met_keys: bool = field(default=False, init=False)

    async def key_filter(self) -> KeyFilter:
        prefixes = outermost(self.request.selection.prefixes)
        if not self.from_history:
            return KeyFilter(prefixes)
        return KeyFilter(prefixes, unchanged=await current_versions(self.guard.reader(), prefixes))

    def selects(self, key: bytes, /) -> bool:
        return key.startswith(self.request.selection.prefixes)

    def is_loss(self, key: bytes, /) -> bool:
        return key.startswith(self.request.selection.prefixes)

    def decrypted(self, _key: bytes, value: bytes, /) -> bytes:
        return value

    def is_same(self, _key: bytes, value: bytes, other: bytes, /) -> bool:
        return value == other

    async def recognizes(self, _old: OldKeys, /) -> None:
        return None

    async def plan(self, old: OldKeys) -> list[KeyGroup]:
        self.ledger.identical += old.unchanged
        keys = []
        async for one, is_equal in self._compared(old.keys):
            if is_equal:
                self.ledger.set(one.key, KeyState.IDENTICAL)
            elif one.has_lease:
                self.ledger.set(one.key, KeyState.SKIPPED, HAD_LEASE)
            elif is_equal is not None:
                self.ledger.set(one.key, KeyState.EXISTS)
            elif one.is_object:
                self.ledger.set(one.key, KeyState.REJECTED, _IS_OBJECT)
            else:
                self.ledger.set(one.key, KeyState.MISSING)
                keys.append(one)
        total = size(sum(one.value_bytes for one in keys))
        what = f"{count(len(keys))} {'key' if len(keys) == 1 else 'keys'} ({total})"
        return [KeyGroup(CreateMissing(what), keys)] if keys else []

    async def read_back(self, groups: Sequence[KeyGroup], _old: OldKeys, /) -> None:
        for group in groups:
            async for one, is_equal in self._compared(group.keys):
                state = self.ledger.outcomes[one.key].state
                if is_equal:
                    if state is not KeyState.CREATED:
                        self.ledger.set(one.key, KeyState.IDENTICAL)
                elif is_equal is None and state is not KeyState.REJECTED:
                    self.ledger.set(one.key, KeyState.REJECTED, DELETED_AGAIN)
                elif state is KeyState.CREATED:
                    self.ledger.set(one.key, KeyState.EXISTS, _CHANGED_SINCE)

    async def exported(self, key: OldKey, old: OldKeys, /) -> ExportedFile:
        return ExportedFile(quote(key.key, safe=""), old.value_of(key))

    async def _compared(self, keys: Sequence[OldKey]) -> AsyncIterator[tuple[OldKey, bool | None]]:
        """Yield each of the sorted keys with whether it has its old value; None if it is absent."""
        pending = iter(keys)
        async for pair in self.guard.reader().pairs([one.key for one in keys]):
            key = pair.key
            while (one := next(pending)).key != key:
                yield one, None
            yield one, hash(pair.value) == one.digest
        for one in pending:
            yield one, None

    async def create(self, group: KeyGroup, old: OldKeys, progress: Progress) -> None:
        pending = deque(group.keys)
        while pending:
            batch = self._next_batch(pending)
            batch_bytes = sum(map(stored_bytes, batch))
            await self.guard.before_write(batch_bytes, self.request.timeout_seconds)
            try:
                await self._commit({one.key: old.value_of(one) for one in batch})
            except EtcdError as error:
                self._adapt_to(error, batch)
            outcomes = self.ledger.outcomes
            pending.extendleft(k for k in batch[::-1] if outcomes[k.key].state is KeyState.MISSING)
            progress(len(group.keys) - len(pending), len(group.keys))

    def _next_batch(self, pending: deque[OldKey]) -> list[OldKey]:
        batch = [pending.popleft()]
        room = self._max_bytes - stored_bytes(batch[0])
        while pending and len(batch) < self._max_keys:
            if (room := room - stored_bytes(pending[0])) < 0:
                break
            batch.append(pending.popleft())
        return batch

    def _adapt_to(self, error: EtcdError, batch: Sequence[OldKey]) -> None:
        """Lower the limit that the batch exceeded; raise any other error."""
        if _TOO_MANY in error.code and len(batch) > 1:
            self._max_keys = len(batch) // 2
        elif not _is_too_large(error):
            raise error
        elif len(batch) > 1:
            self._max_bytes = sum(map(stored_bytes, batch)) // 2
        else:
            reason = "It is larger than etcd's --max-request-bytes."
            self.ledger.set(batch[0].key, KeyState.REJECTED, reason)

    async def _commit(self, values: dict[bytes, bytes]) -> None:
        """Send a transaction until etcd answers. Its conditions make a repetition harmless."""
        clock, unconfirmed = self.guard.clock, False
        deadline = clock.now() + self.request.timeout_seconds
        while True:
            try:
                return await self._transaction(values, unconfirmed=unconfirmed)
            except EtcdError as error:
                if not _is_transient(error) or clock.now() > deadline:
                    raise
                unconfirmed = unconfirmed or isinstance(error, OutcomeUnknownError)
                self.waiting(f"Trying again: {error.detail}")
            await clock.sleep(POLL_SECONDS)
            await self.guard.require_room(0, deadline - clock.now())

    async def _transaction(self, values: dict[bytes, bytes], *, unconfirmed: bool) -> None:
        """Create all keys, or find those that exist. ``unconfirmed``: those may be our own.

        Asking which keys exist is costly and seldom needed, so it begins after a first conflict.
        The keys of that transaction stay missing, and are sent again.
        """
        looked_up = values if unconfirmed or self._has_met_keys else {}
        answer = await self.guard.caller().once(
            "KV",
            "Txn",
            to=MemberIdentity(self.guard.cluster.id),
            deadline_seconds=PROPOSAL_SECONDS,
            compare=[{"key": key, "target": "CREATE", "create_revision": 0} for key in values],
            success=[{"request_put": {"key": key, "value": values[key]}} for key in values],
            failure=[
                {"request_range": {"key": k, "keys_only": not unconfirmed}} for k in looked_up
            ],
        )
        if answer.succeeded:
            for key in values:
                self.ledger.set(key, KeyState.CREATED)
            return
        self._has_met_keys = True
        for pair in (pair for one in answer.responses for pair in one.response_range.kvs):
            if unconfirmed and pair.value == values[pair.key]:
                self.ledger.set(pair.key, KeyState.CREATED)
            else:
                self.ledger.set(pair.key, KeyState.EXISTS, WRITTEN_MEANWHILE)


def _is_too_large(error: EtcdError) -> bool:
    return error.failure is Failure.TOO_LARGE or any(text in error.code for text in _TOO_LARGE)


def _is_transient(error: EtcdError) -> bool:
    if _is_too_large(error):
        return False
    lost = isinstance(error, OutcomeUnknownError) or error.failure in CONNECTION_FAILURES
    return lost or any(text in error.code for text in _BUSY)
