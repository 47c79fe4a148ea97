"""Creates one object: finds its owners, sends it, and handles addresses that are taken."""

from dataclasses import dataclass, field
from typing import Final

from etcdscope.model.protocols import Clock
from etcdscope.tools.operations.executor import POLL_SECONDS
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes import edits
from etcdscope.tools.undelete.kubernetes.api import ObjectApi
from etcdscope.tools.undelete.kubernetes.completion import (
    add_account_settings,
    restore_field_managers,
)
from etcdscope.tools.undelete.kubernetes.policy import is_default_account
from etcdscope.tools.undelete.kubernetes.rejections import Rejection
from etcdscope.tools.undelete.kubernetes.stored import ObjectHead, StoredObject
from etcdscope.tools.undelete.results import KeyState
from etcdscope.tools.undelete.target import WRITTEN_MEANWHILE

# With several API servers, a new CRD is established after 5 s.
ESTABLISH_SECONDS: Final = 15.0
RELEASES: Final = {"cluster IP": edits.release_cluster_ips, "node port": edits.release_node_ports}


@dataclass
class ObjectCreator:
    api: ObjectApi
    clock: Clock
    reassign_addresses: bool
    reassigned: dict[str, set[str]] = field(default_factory=dict, init=False)  # by the old UID
    _served_by: dict[str, float] = field(default_factory=dict, init=False)

    async def create(self, stored: StoredObject) -> tuple[KeyState, str]:
        """Return the outcome, and how the object was changed. Errors: KeyRejectedError."""
        collection = await self._collection(stored.head)
        changes = await self._prepare(stored)
        while isinstance(answer := await self.api.create(collection, stored), Rejection):
            taken = taken_address(stored.head, answer)
            # A Service that exists holds its own address, and that error comes first.
            if answer.already_exists or (taken and await exists(self.api, stored.head)):
                if is_default_account(stored.head) and await add_account_settings(self.api, stored):
                    return (
                        KeyState.CREATED,
                        "Its settings were added to Kubernetes' new, empty one.",
                    )
                return KeyState.EXISTS, WRITTEN_MEANWHILE
            released = self.reassigned.setdefault(stored.head.metadata.uid, set())
            if not taken or taken in released or not self.reassign_addresses:
                raise KeyRejectedError(self._reason(answer, taken))
            RELEASES[taken](stored)
            released.add(taken)
            changes.append(f"It has a new {taken}, since the old one was not available.")
        if not await restore_field_managers(self.api, stored, answer):
            changes.append(
                "Its field managers could not be restored, which takes the permission to patch it."
                " The next server-side apply needs --force-conflicts."
            )
        return KeyState.CREATED, " ".join(changes)

    async def objection(self, stored: StoredObject) -> str:
        """Return why the API server would reject the object now, or "". Nothing is stored."""
        head = stored.head
        collection = await self.api.collection(head.api_version, head.kind, head.metadata.namespace)
        if collection is None:
            return ""
        await self._prepare(stored)
        answer = await self.api.create(collection, stored, dry_run=True)
        if not isinstance(answer, Rejection) or answer.already_exists:
            return ""
        taken = taken_address(head, answer)
        return "" if taken and self.reassign_addresses else self._reason(answer, taken)

    def _reason(self, rejection: Rejection, taken: str) -> str:
        if taken and not self.reassign_addresses:
            return f"Its {taken} is taken or out of range. Free it, or add --reassign-addresses."
        return rejection.sentence

    async def _prepare(self, stored: StoredObject) -> list[str]:
        edits.make_new(stored)
        return await self._relink_owners(stored)

    async def _collection(self, head: ObjectHead) -> str:
        deadline = self._served_by.setdefault(head.type, self.clock.now() + ESTABLISH_SECONDS)
        namespace = head.metadata.namespace
        while not (path := await self.api.collection(head.api_version, head.kind, namespace)):
            if self.clock.now() > deadline:
                raise KeyRejectedError(
                    f"The API server does not serve {head.kind} in {head.api_version}, the version"
                    " in which it was stored."
                )
            await self.clock.sleep(POLL_SECONDS)
        return path

    async def _relink_owners(self, stored: StoredObject) -> list[str]:
        """Look owners up by name, which also finds those that an earlier run created."""
        metadata, new_uids, changes = stored.head.metadata, {}, []
        for owner in metadata.owner_references:
            now = await self.api.find(owner.api_version, owner.kind, metadata.namespace, owner.name)
            if now and now.deletion_timestamp is None:
                new_uids[owner.uid] = now.uid
            elif (stored.head.kind, owner.kind) == ("ReplicaSet", "Deployment"):
                changes.append("It has no owner until a Deployment adopts it.")
            elif (stored.head.kind, owner.kind) != ("PersistentVolumeClaim", "StatefulSet"):
                # A StatefulSet, which comes after its claims, adopts them by itself.
                changes.append(f"It no longer refers to its owner, a {owner.kind} that is gone.")
        edits.relink_owners(stored, new_uids)
        return changes


async def exists(api: ObjectApi, head: ObjectHead) -> bool:
    metadata = head.metadata
    return bool(await api.find(head.api_version, head.kind, metadata.namespace, metadata.name))


def taken_address(head: ObjectHead, rejection: Rejection) -> str:
    if head.type != "v1/Service":
        return ""
    if any(path.startswith("spec.clusterIP") for path in rejection.fields):
        return "cluster IP"
    return "node port" if any(p.lower().endswith("nodeport") for p in rejection.fields) else ""
