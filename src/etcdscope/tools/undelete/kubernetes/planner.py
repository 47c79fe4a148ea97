"""Decides what happens to each missing object, and groups those to create into actions."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.sources.registry import places
from etcdscope.agent.sources.registry.selection import CLAIMS, means_resource, name_of, selects
from etcdscope.model.changes.selection import KeySelection
from etcdscope.model.plan import CreateMissing
from etcdscope.model.text.formatting import count
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes import policy
from etcdscope.tools.undelete.kubernetes.stored import ObjectHead, StoredObject
from etcdscope.tools.undelete.old_keys import OldKey
from etcdscope.tools.undelete.results import KeyState
from etcdscope.tools.undelete.target import HAD_LEASE, KeyGroup, Ledger

# Longer chains of owners are cycles.
MAX_OWNER_DEPTH: Final = 10
_TERMINATING: Final = (
    "Its namespace is still Terminating; kubectl describe namespace shows what it waits for."
)
_OF_PAUSED_DEPLOYMENT: Final = (
    "Its Deployment was paused, and creates no ReplicaSet until it is resumed. To create this one,"
    " name it with --resource and --name."
)
_IS_DEPENDENT: Final = "It is not selected, but was deleted together with its owner."


@dataclass
class ObjectPlanner:
    """``old``: all keys that were read. ``terminating``: the namespaces that are being deleted.

    ``retained``: the claims whose volumes still wait for them.
    ``heads``: the objects to create.
    """

    selection: KeySelection
    old: Mapping[bytes, OldKey]
    load: Callable[[bytes], StoredObject]
    terminating: Collection[str]
    ledger: Ledger
    retained: Collection[bytes] = ()
    heads: dict[bytes, ObjectHead] = field(default_factory=dict, init=False)
    _dying: list[bytes] = field(default_factory=list, init=False)

    def decide(self, missing: Collection[bytes], dependents: Iterable[bytes] = ()) -> None:
        for key in missing:
            if selects(self.selection, key):
                self._decide(key)
        for key in dependents:
            if not self.skip_reason(key):
                self._decide(key, _IS_DEPENDENT)
            elif name_of(key).resource == CLAIMS:
                self.ledger.outside.append(key)
        needed = {name for key in self.heads for name in name_of(key).prerequisites}
        for key in missing:
            if key not in self.heads and name_of(key) in needed:
                self._decide(key, is_prerequisite=True)

    def reject(self, key: bytes, reason: str) -> None:
        self.heads.pop(key, None)
        self.ledger.set(key, KeyState.REJECTED, reason)

    def _decide(self, key: bytes, remark: str = "", *, is_prerequisite: bool = False) -> None:
        try:
            if not is_prerequisite and (reason := self._skipped_by_name(key)):
                self.ledger.set(key, KeyState.SKIPPED, reason)
                return
            name, stored = name_of(key), self.load(key)
        except KeyRejectedError as error:
            self.reject(key, str(error))
            return
        if not is_prerequisite and (why := self._skipped_by_content(key, stored)):
            self.ledger.set(key, KeyState.SKIPPED, why)
        elif name.namespace in self.terminating:
            self.reject(key, _TERMINATING)
        else:
            self.heads[key] = stored.head
            self.ledger.set(key, KeyState.MISSING, f"{remark} {policy.caveat(stored)}".strip())
            if _is_dying(stored):
                self._dying.append(key)

    def skip_reason(self, key: bytes) -> str:
        """Return why the object would not be created if it were missing, or ""."""
        with suppress(KeyRejectedError):
            return self._skipped_by_name(key) or self._skipped_by_content(key, self.load(key))
        return ""

    def _skipped_by_name(self, key: bytes) -> str:
        old, name = self.old[key], name_of(key)
        if old.has_lease:
            return HAD_LEASE
        if not old.is_object:
            return "It is not a Kubernetes object. Run undelete without Kubernetes for it."
        if not places.is_kubernetes_key(key):
            raise KeyRejectedError(
                "Its API server has a custom --etcd-prefix, which is unsupported."
            )
        if name.resource == "endpoints" and self._service_has_selector(key):
            return policy.RECREATED
        return "" if key in self.retained else policy.skipped_by_name(name, self.selection)

    def _skipped_by_content(self, key: bytes, stored: StoredObject) -> str:
        reason = policy.skipped_by_content(name_of(key), stored, self.selection)
        if reason and (deployment := self._paused_deployment(key, stored.head)):
            # It is decided first, since its key comes first.
            return "" if deployment in self.heads else _OF_PAUSED_DEPLOYMENT
        return reason

    def _paused_deployment(self, key: bytes, head: ObjectHead) -> bytes | None:
        """Return the key of a ReplicaSet's Deployment if that was paused, and so creates none."""
        if head.type != "apps/v1/ReplicaSet":
            return None
        directory = key.replace(b"/replicasets/", b"/deployments/", 1).rpartition(b"/")[0]
        for owner in head.metadata.owner_references:
            deployment = directory + b"/" + owner.name.encode(errors="replace")
            if owner.kind == "Deployment" and deployment in self.old:
                with suppress(KeyRejectedError):
                    return deployment if policy.is_paused(self.load(deployment)) else None
        return None

    def _service_has_selector(self, endpoints: bytes) -> bool:
        service = endpoints.replace(b"/services/endpoints/", b"/services/specs/", 1)
        with suppress(KeyRejectedError):
            return service in self.old and bool(self.load(service).section("spec", "selector"))
        return False

    def groups(self) -> list[KeyGroup]:
        """Return the actions, and enter their warnings in the ledger."""
        self.ledger.warnings += self._warnings()
        groups = defaultdict[tuple[int, int, str], list[OldKey]](list)
        for key, position in self._positions().items():
            groups[*position, name_of(key).resource].append(self.old[key])
        return [
            KeyGroup(CreateMissing(f"{resource} ({count(len(keys))})"), keys)
            for (_, _, resource), keys in sorted(groups.items())
        ]

    def _positions(self) -> dict[bytes, tuple[int, int]]:
        """Return each object's stage and step: behind its owners, its namespace and its CRD."""
        by_uid = {head.metadata.uid: key for key, head in self.heads.items()}
        by_name = {name_of(key): key for key in self.heads}
        needed = {one for name in by_name for one in name.prerequisites}
        positions = {key: (policy.stage_of(name_of(key).resource), 0) for key in self.heads}
        # A paused Deployment would scale up whichever of its ReplicaSets came first, even an old
        # revision. So it comes after all of them, and adopts them.
        adopted = {key for key, head in self.heads.items() if self._paused_deployment(key, head)}
        positions |= {key: (positions[key][0], -1) for key in adopted}
        # A namespace or a CRD does not wait for its owner, which may need it.
        edges = [
            (by_uid[owner.uid], key)
            for name, key in by_name.items()
            for owner in self.heads[key].metadata.owner_references
            if owner.uid in by_uid and name not in needed and key not in adopted
            # A StatefulSet would be faster, and create empty claims.
            if (name.resource, owner.kind) != (CLAIMS, "StatefulSet")
        ]
        for _ in range(MAX_OWNER_DEPTH):
            for owner_key, key in edges:
                stage, step = positions[owner_key]
                positions[key] = max(positions[key], (stage, step + 1))
        return positions

    def _warnings(self) -> Iterator[str]:
        names = {key: name_of(key) for key in self.old}
        resources = {names[key].resource for key in names if selects(self.selection, key)}
        for word in sorted(self.selection.resources):
            if not any(means_resource(word, resource) for resource in resources):
                yield f"--resource {word} matches no selected object of that revision."
        heads = self.heads.items()
        if dying := self._dying:
            first = min(dying, key=lambda key: self.old[key].mod_revision)
            yield (
                f"{places.key_text(first)} was already being deleted at that revision. Use"
                f" --since, or try --from-revision {self.old[first].mod_revision - 1} or lower."
            )
        skipped = {names[key].resource for key in self.ledger.keys_in(KeyState.SKIPPED)}
        planned = {names[key].resource for key in self.heads}
        rejected = {names[key].resource for key in self.ledger.keys_in(KeyState.REJECTED)}
        if "secrets" in rejected and planned:
            yield (
                "Some Secrets are rejected. Resolve that first: an operator that finds one missing"
                " may generate new passwords, which a later run does not overwrite."
            )
        if CLAIMS in skipped and "statefulsets" in planned:
            yield (
                "A StatefulSet creates new, empty claims if its own are missing. If the storage"
                " still exists, first run undelete with --resource persistentvolumeclaims."
            )
        secrets = (head for _, head in heads if head.type == "v1/Secret")
        if any(owner.controller for head in secrets for owner in head.metadata.owner_references):
            yield (
                "Some Secrets belong to an operator. Stop it during the run, or it may be faster"
                " and generate new ones."
            )


def _is_dying(stored: StoredObject) -> bool:
    labels = stored.section("metadata", "labels")
    is_uninstalling = labels.get("owner") == "helm" and labels.get("status") == "uninstalling"
    return is_uninstalling or stored.head.metadata.deletion_timestamp is not None
