"""Finds out which of the old objects exist now, and whether they are still the same."""

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from etcdscope.agent.sources.registry.object_marks import marks_of
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.api import ObjectApi, for_each
from etcdscope.tools.undelete.kubernetes.comparison import differences
from etcdscope.tools.undelete.kubernetes.completion import is_empty_successor
from etcdscope.tools.undelete.kubernetes.creator import RELEASES, ObjectCreator
from etcdscope.tools.undelete.kubernetes.encryption import decrypt_if_possible
from etcdscope.tools.undelete.kubernetes.old_objects import OldObjects
from etcdscope.tools.undelete.kubernetes.stored import StoredObject, parse_object
from etcdscope.tools.undelete.kubernetes.versions import ServedVersions
from etcdscope.tools.undelete.results import KeyState


class Presence(NamedTuple):
    """``is_successor``: it has another UID, so the old object was deleted."""

    state: KeyState
    reason: str = ""
    is_successor: bool = False


@dataclass
class ObjectSurvey:
    """Asks etcd if possible, which takes few requests; otherwise the API server."""

    api: ObjectApi
    reader: Callable[[], MemberReader] | None
    objects: OldObjects
    versions: ServedVersions

    async def sendable(self, key: bytes) -> StoredObject:
        """Return the old object in a version that is served. Errors: KeyRejectedError."""
        return await self.versions.adapt(self.objects.load(key))

    async def present(
        self, keys: Collection[bytes], creator: ObjectCreator | None = None
    ) -> dict[bytes, Presence]:
        """Leave out those that are absent. ``creator``: it has just created all of them."""
        found: dict[bytes, Presence] = {}

        async def ask(key: bytes) -> None:
            try:
                old = await self.sendable(key)
            except KeyRejectedError as error:
                if self.reader:  # otherwise, planning it reports the reason
                    found[key] = Presence(KeyState.EXISTS, f"It cannot be compared. {error}")
                return
            try:
                if now := await self.api.current(old):
                    # The API server may have added newer defaults to what it has read.
                    is_untouched = _is_version(now, old, self.objects.keys[key].mod_revision)
                    found[key] = await self._compared(now if is_untouched else old, now, creator)
            except KeyRejectedError as error:
                found[key] = Presence(KeyState.REJECTED, f"It cannot be read. {error}")

        if self.reader is None:
            await for_each(keys, ask)
            return found
        undecided = []
        async for pair in self.reader().pairs(sorted(keys)):
            if presence := await self._of_stored(pair.key, pair.value, creator):
                found[pair.key] = presence
            else:
                undecided.append(pair.key)
        await for_each(undecided, ask)
        return found

    async def _of_stored(
        self, key: bytes, value: bytes, creator: ObjectCreator | None
    ) -> Presence | None:
        """Return None if it can be compared only through the API server."""
        plain = decrypt_if_possible(key, value, self.objects.encryption_keys)
        if marks_of(plain).is_terminating:
            return Presence(KeyState.BEING_DELETED)
        if hash(value) == self.objects.keys[key].digest:
            return Presence(KeyState.IDENTICAL)
        with suppress(KeyRejectedError):
            old, now = await self.sendable(key), await self.versions.adapt(parse_object(plain))
            if (old.head.type, old.is_protobuf) == (now.head.type, now.is_protobuf):
                return await self._compared(old, now, creator)
        return None

    async def _compared(
        self, old: StoredObject, now: StoredObject, creator: ObjectCreator | None
    ) -> Presence:
        is_successor = old.head.metadata.uid != now.head.metadata.uid
        if now.head.metadata.deletion_timestamp is not None:
            return Presence(KeyState.BEING_DELETED, "", is_successor)
        if is_empty_successor(old, now):
            reason = "Kubernetes has created an empty one, which lacks its settings."
            return Presence(KeyState.MISSING, reason, is_successor)
        for address in creator.reassigned.get(old.head.metadata.uid, ()) if creator else ():
            RELEASES[address](old)
        served = await self.api.served(old.head.api_version, old.head.kind)
        has_status = served is not None and served.has_status
        parts = differences(old, now, has_status=has_status, allow_additions=creator is not None)
        if not parts:
            return Presence(KeyState.IDENTICAL, "", is_successor)
        how = "was created anew" if is_successor else "has changed"
        return Presence(
            KeyState.EXISTS, f"It {how}, and differs in its {join_with_and(parts)}.", is_successor
        )


def _is_version(now: StoredObject, old: StoredObject, revision: int) -> bool:
    metadata = now.head.metadata
    return (metadata.uid, metadata.resource_version) == (old.head.metadata.uid, str(revision))
