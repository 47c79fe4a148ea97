"""Brings Kubernetes objects back through the API server."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from itertools import compress, count
from typing import Final

from etcdscope.agent.sources.registry.bursts import is_routine
from etcdscope.agent.sources.registry.key_set import KeySet
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.selection import (
    CRDS,
    NAMESPACES,
    ROOT_PREFIXES,
    ObjectName,
    name_of,
    names_resource,
    selects,
)
from etcdscope.model.protocols import Clock
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.operations.executor import POLL_SECONDS
from etcdscope.tools.undelete.errors import KeyRejectedError, UndeleteError
from etcdscope.tools.undelete.guard import ClusterGuard, stored_bytes
from etcdscope.tools.undelete.history import current_keys
from etcdscope.tools.undelete.kubernetes.api import ObjectApi, for_each
from etcdscope.tools.undelete.kubernetes.assessment import assess
from etcdscope.tools.undelete.kubernetes.comparison import differences, may_have_status
from etcdscope.tools.undelete.kubernetes.completion import account_steps
from etcdscope.tools.undelete.kubernetes.creator import ObjectCreator
from etcdscope.tools.undelete.kubernetes.encryption import (
    EncryptionKey,
    decrypt,
    decrypt_if_possible,
)
from etcdscope.tools.undelete.kubernetes.manifests import manifest
from etcdscope.tools.undelete.kubernetes.old_objects import OldObjects
from etcdscope.tools.undelete.kubernetes.stored import parse_object
from etcdscope.tools.undelete.kubernetes.survey import ObjectSurvey
from etcdscope.tools.undelete.kubernetes.versions import ServedVersions
from etcdscope.tools.undelete.kubernetes.volumes import ClaimBindings, require_claims
from etcdscope.tools.undelete.old_keys import (
    KeyFilter,
    OldKey,
    OldKeys,
    Progress,
    contained,
    outermost,
)
from etcdscope.tools.undelete.results import KeyState, UndeleteRequest
from etcdscope.tools.undelete.target import DELETED_AGAIN, ExportedFile, KeyGroup, Ledger

# Pods have 30 s to stop by default. A namespace that takes much longer is stuck on a finalizer.
TERMINATING_SECONDS: Final = 90.0
# By convention, its UID identifies a cluster.
_KUBE_SYSTEM: Final = ObjectName(NAMESPACES, "", "kube-system")


@dataclass(kw_only=True)
class KubernetesTarget:
    request: UndeleteRequest
    api: ObjectApi
    encryption_keys: tuple[EncryptionKey, ...] | None
    guard: ClusterGuard | None
    ledger: Ledger
    clock: Clock
    waiting: Callable[[str], None]
    _objects: OldObjects = field(init=False)
    _survey: ObjectSurvey = field(init=False)
    _creator: ObjectCreator = field(init=False)
    _claims: ClaimBindings = field(init=False)

    async def key_filter(self) -> KeyFilter:
        """Include missing objects outside the selection, which may have gone with selected ones."""
        selection = self.request.selection
        existing = await current_keys(self._reader(), self._prefixes) if self._reader else KeySet()

        def is_required(key: bytes) -> bool:
            return name_of(key).resource in (NAMESPACES, CRDS) or selects(selection, key)

        def matches(key: bytes) -> bool:
            is_near = not selection.namespaces or name_of(key).namespace in nearby
            # A paused Deployment needs its old ReplicaSets.
            may_be_needed = not is_routine(key) or name_of(key).resource == "replicasets"
            return is_near and (may_be_needed or is_required(key))

        def present(keys: Sequence[bytes]) -> set[bytes]:
            found = compress(keys, contained(existing, keys))
            return {key for key in found if not is_required(key)}

        nearby = {"", *selection.namespaces}
        return KeyFilter(self._prefixes, matches, present)

    def selects(self, key: bytes, /) -> bool:
        return key.startswith(self._prefixes) and selects(self.request.selection, key)

    def is_loss(self, key: bytes, /) -> bool:
        return self.selects(key) and (
            not is_routine(key) or names_resource(self.request.selection, name_of(key).resource)
        )

    def decrypted(self, key: bytes, value: bytes, /) -> bytes:
        return decrypt_if_possible(key, value, self.encryption_keys)

    def is_same(self, key: bytes, value: bytes, other: bytes, /) -> bool:
        with suppress(KeyRejectedError):
            first, second = (parse_object(self.decrypted(key, one)) for one in (value, other))
            if (first.head.type, first.is_protobuf) == (second.head.type, second.is_protobuf):
                return not differences(first, second, has_status=may_have_status(first))
        return False

    async def recognizes(self, old: OldKeys, /) -> bool | None:
        for key in (one for one in old.keys if name_of(one.key) == _KUBE_SYSTEM):
            with suppress(KeyRejectedError):
                if now := await self.api.namespace(_KUBE_SYSTEM.name):
                    value = decrypt(key.key, old.value_of(key), self.encryption_keys)
                    return now.uid == parse_object(value).head.metadata.uid
        return None

    async def plan(self, old: OldKeys) -> list[KeyGroup]:
        objects = self._objects = OldObjects(old, self.encryption_keys)
        self._survey = ObjectSurvey(
            self.api, self._reader, objects, ServedVersions(self.api, objects)
        )
        self._creator = ObjectCreator(self.api, self.clock, self.request.reassign_addresses)
        self._claims = ClaimBindings(self.api, objects, self.ledger, self.request.kubectl_flags)
        selected = [one.key for one in old.keys if self.selects(one.key)]
        terminating = await self._terminating_namespaces(selected)
        planner = await assess(
            self.request.selection, selected, terminating, self._survey, self._claims, self.ledger
        )
        if self.request.dry_run and not self.request.export:
            planned = set(map(name_of, planner.heads))
            ready = (key for key in planner.heads if planned.isdisjoint(name_of(key).prerequisites))
            await for_each(ready, self._rehearse)
        return planner.groups()

    async def create(self, group: KeyGroup, _old: OldKeys, progress: Progress) -> None:
        done, rejected_claims = count(1), self._claims.rejected()

        async def create(one: OldKey) -> None:
            if self.guard:
                await self.guard.before_write(stored_bytes(one), self.request.timeout_seconds)
            try:
                require_claims(one.key, rejected_claims)
                stored = await self._survey.sendable(one.key)
                self.ledger.set(one.key, *await self._creator.create(stored))
            except KeyRejectedError as error:
                self.ledger.set(one.key, KeyState.REJECTED, str(error))
            progress(next(done), len(group.keys))

        await for_each(group.keys, create)

    async def read_back(self, groups: Sequence[KeyGroup], _old: OldKeys, /) -> None:
        ledger, keys = self.ledger, [one.key for group in groups for one in group.keys]
        theirs = [key for key in keys if ledger.state_of(key) is KeyState.EXISTS]
        ours = [key for key in keys if ledger.state_of(key) is KeyState.CREATED]
        found = await self._survey.present(ours, self._creator) | await self._survey.present(theirs)
        for key in (*ours, *theirs):
            if (now := found.get(key)) is None:
                ledger.set(key, KeyState.REJECTED, DELETED_AGAIN)
            elif now.state is KeyState.MISSING:
                ledger.set(key, KeyState.EXISTS, now.reason)
                ledger.repairs += account_steps(self._objects.load(key), self.request.kubectl_flags)
            elif now.state is not KeyState.IDENTICAL:
                ledger.set(key, now.state, now.reason)
            elif ledger.state_of(key) is KeyState.EXISTS:
                ledger.set(key, KeyState.IDENTICAL)
        await self._claims.check_bindings((*ours, *theirs))

    async def exported(self, key: OldKey, _old: OldKeys, /) -> ExportedFile:
        if not key.is_object:
            raise KeyRejectedError("It is not a Kubernetes object.")
        stored = self._objects.load(key.key)
        with suppress(KeyRejectedError):
            await self._survey.versions.adapt(stored)
        return await manifest(self.api, name_of(key.key), stored)

    async def _rehearse(self, key: bytes) -> None:
        with suppress(KeyRejectedError):
            if objection := await self._creator.objection(await self._survey.sendable(key)):
                self.ledger.remark(key, f"As things are now, it would be rejected. {objection}")

    @cached_property
    def _prefixes(self) -> tuple[bytes, ...]:
        return outermost((*ROOT_PREFIXES, *self.request.selection.prefixes))

    @property
    def _reader(self) -> Callable[[], MemberReader] | None:
        return self.guard.reader if self.guard and self.guard.connect else None

    async def _terminating_namespaces(self, selected: Iterable[bytes]) -> set[str]:
        names = map(name_of, selected)
        namespaces = {n.name if n.resource == NAMESPACES else n.namespace for n in names} - {""}
        try:
            await self._require_same_etcd()
            return await self._wait_for_deletion(namespaces)
        except KeyRejectedError as error:
            raise UndeleteError(
                f"Namespaces cannot be read. {error} If the RBAC objects were deleted too, use a"
                " kubeconfig of the group system:masters, such as kubeadm's super-admin.conf."
            ) from None

    async def _require_same_etcd(self) -> None:
        """Keep a wrong kubeconfig context from receiving this cluster's Secrets.

        The resourceVersion of a list is etcd's revision, even when all objects are gone.
        """
        if self._reader is None:
            return
        before = await self._reader().current_revision(self._prefixes[0])
        revision = await self.api.revision()
        after = await self._reader().current_revision(self._prefixes[0])
        if revision is None or not before <= revision <= after:
            raise UndeleteError(
                f"The API server {self.api.server} does not use this etcd: it is at revision"
                f" {revision}, and etcd at {after}. Check --context and --endpoints."
            )

    async def _wait_for_deletion(self, namespaces: Iterable[str]) -> set[str]:
        """Return those that are still Terminating after the wait."""
        deadline = self.clock.now() + min(TERMINATING_SECONDS, self.request.timeout_seconds)
        terminating = set(namespaces)

        async def look_up(name: str) -> None:
            now = await self.api.namespace(name)
            if now is None or now.deletion_timestamp is None:
                terminating.remove(name)

        while True:
            await for_each(sorted(terminating), look_up)
            if not terminating or self.request.export or self.clock.now() >= deadline:
                return terminating
            self.waiting(
                f"Waiting for Terminating namespaces: {join_with_and(sorted(terminating))}."
            )
            await self.clock.sleep(POLL_SECONDS)
