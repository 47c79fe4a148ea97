"""The values that keys got after the chosen revision, and had when they were last deleted."""

from collections.abc import AsyncIterator, Collection
from typing import Final

from etcdscope.agent.sources.registry.deletion_history import (
    Deletion,
    DeletionHistory,
    is_being_deleted,
)
from etcdscope.clients.etcd.proto import Message
from etcdscope.model.text.formatting import count
from etcdscope.tools.undelete.old_keys import OldKey, OldKeys, old_key
from etcdscope.tools.undelete.results import KeyState
from etcdscope.tools.undelete.spool import ValueSpool
from etcdscope.tools.undelete.target import Ledger, UndeleteTarget

_CREATED_LATER: Final = "It was created after that revision."
_HAD_LATER_VALUE: Final = "It had a later value when it was deleted."
_IS_LATER_VALUE: Final = "This is the value that it had when it was deleted, after that revision."


class LaterValues:
    """Collects them from one history after the other, the oldest first."""

    def __init__(self, old: OldKeys, target: UndeleteTarget, spool: ValueSpool) -> None:
        self._old, self._target, self._spool = old, target, spool
        self._earlier = {one.key: one for one in old.keys}
        self._later: dict[bytes, OldKey] = {}
        self._applied = False

    def has(self, key: bytes) -> bool:
        return key in self._earlier or key in self._later

    def outdating(self, history: DeletionHistory, taken: Collection[bytes]) -> list[Deletion]:
        """Return the last deletion of each key, if the key was written after the revision.

        ``taken``: further keys, which count even if they were created after the revision.
        """
        last = {one.key: one for one in history.deletions if self.has(one.key) or one.key in taken}
        return [
            one
            for one in last.values()
            if one.written > self._old.revision and not self._stays_leased(one)
        ]

    def _stays_leased(self, deletion: Deletion) -> bool:
        """Such a key is skipped whatever its value, and there can be very many of them."""
        known = self._later.get(deletion.key) or self._earlier.get(deletion.key)
        return deletion.leased and (known is None or known.has_lease)

    async def keep(self, pairs: AsyncIterator[Message]) -> None:
        async for pair in pairs:
            if is_being_deleted(pair, self._target.decrypted):
                continue  # its deletion began before this history, and has changed the object
            if self._is_unchanged(pair):
                self._later.pop(pair.key, None)
            else:
                self._later[pair.key] = old_key(pair, *self._spool.append(pair.value))

    def _is_unchanged(self, pair: Message) -> bool:
        key, value = pair.key, pair.value
        earlier = self._earlier.get(key)
        if earlier is None or earlier.has_lease != bool(pair.lease):
            return False
        return hash(value) == earlier.digest or self._target.is_same(
            key, self._old.value_of(earlier), value
        )

    def apply(self) -> None:
        """Put the later values in place of those of the revision."""
        old, later, self._applied = self._old, self._later, True
        if later:
            keys, value_of = self._earlier | later, old.value_of
            old.keys = [keys[key] for key in sorted(keys)]
            old.value_of = lambda one: (
                self._spool.read(one.offset, one.length) if one.key in later else value_of(one)
            )

    def report(self, ledger: Ledger) -> list[str]:
        """Mark the planned keys that had a later value, and return the notes for the plan."""
        planned = [key for key in self._later if ledger.state_of(key) is KeyState.MISSING]
        for key in planned:
            ledger.remark(key, _IS_LATER_VALUE if self._applied else _HAD_LATER_VALUE)
        if not self._applied:
            for key in sorted(self._later.keys() - self._earlier.keys() - ledger.outcomes.keys()):
                ledger.set(key, KeyState.SKIPPED, _CREATED_LATER)
        if not (planned and self._applied):
            return []
        note = (
            f"The last value of {count(len(planned))} of the keys to create is newer than revision"
            f" {self._old.revision}. For the values of that revision, add --no-latest-values."
        )
        return [note]
