"""Removes from an object what refers to old UIDs or its deletion, and what a POST cannot set."""

from collections.abc import Iterator, Mapping
from typing import Final

from etcdscope.tools.undelete.kubernetes.protobuf import Fields
from etcdscope.tools.undelete.kubernetes.stored import StoredObject

# The API server adds these when it accepts a deletion.
_DELETION_FINALIZERS: Final = (
    "customresourcecleanup.apiextensions.k8s.io",
    "foregroundDeletion",
    "orphan",
)
_CONDITION_TAINTS: Final = "node.kubernetes.io/"
_JOB_UID_LABELS: Final = ("controller-uid", "batch.kubernetes.io/controller-uid")


def make_new(stored: StoredObject) -> None:
    metadata = stored.section("metadata")
    if stored.head.metadata.deletion_timestamp is not None:
        finalizers = stored.head.metadata.finalizers
        metadata["finalizers"] = [one for one in finalizers if one not in _DELETION_FINALIZERS]
    _remove(metadata, "uid", "resourceVersion", "deletionTimestamp", "deletionGracePeriodSeconds")
    match stored.head.type:
        case "v1/PersistentVolume":
            # With the UID of a claim that is gone, it would be released and its storage deleted.
            _remove(stored.section("spec", "claimRef"), "uid", "resourceVersion")
        case "v1/PersistentVolumeClaim":
            # A claim that says it is bound, to a volume that does not agree, counts as lost.
            _remove(stored.section("metadata", "annotations"), "pv.kubernetes.io/bind-completed")
        case "batch/v1/Job" if not stored.section("spec").get("manualSelector"):
            _remove(stored.section("spec"), "selector")
            own = stored.section("metadata", "labels")
            of_pods = stored.section("spec", "template", "metadata", "labels")
            _remove(own, *_JOB_UID_LABELS)
            _remove(of_pods, *_JOB_UID_LABELS)
            if own == of_pods:
                own.clear()  # then it gets those of its Pods again, with the new UID
        case "certificates.k8s.io/v1/CertificateSigningRequest":
            _remove(stored.section("spec"), "username", "uid", "groups", "extra")
        case "v1/Node":
            # A controller derives these from the node's conditions.
            taints = _objects(spec := stored.section("spec"), "taints")
            spec["taints"] = [
                t for t in taints if not str(t.get("key")).startswith(_CONDITION_TAINTS)
            ]
        case "v1/Pod":
            _remove(stored.section("spec"), "ephemeralContainers")
            for term in _terms_with_label_keys(stored):
                _remove_merged_expressions(term)


def _terms_with_label_keys(pod: StoredObject) -> Iterator[Fields]:
    yield from _objects(pod.section("spec"), "topologySpreadConstraints")
    for name in ("podAffinity", "podAntiAffinity"):
        affinity = pod.section("spec", "affinity", name)
        yield from _objects(affinity, "requiredDuringSchedulingIgnoredDuringExecution")
        for weighted in _objects(affinity, "preferredDuringSchedulingIgnoredDuringExecution"):
            if isinstance(term := weighted.get("podAffinityTerm"), dict):
                yield term


def _remove_merged_expressions(term: Fields) -> None:
    """The API server adds an expression for each of these keys, and rejects one that is there."""
    keys = [*_items(term, "matchLabelKeys"), *_items(term, "mismatchLabelKeys")]
    if keys and isinstance(selector := term.get("labelSelector"), dict):
        expressions = _objects(selector, "matchExpressions")
        selector["matchExpressions"] = [one for one in expressions if one.get("key") not in keys]


def _items(fields: Fields, name: str) -> list[object]:
    return items if isinstance(items := fields.get(name), list) else []


def _objects(fields: Fields, name: str) -> list[Fields]:
    return [one for one in _items(fields, name) if isinstance(one, dict)]


def relink_owners(stored: StoredObject, new_uids: Mapping[str, str]) -> None:
    """Keep only the owners in ``new_uids``: the garbage collector deletes what has a dead owner."""
    metadata = stored.section("metadata")
    if owners := metadata.get("ownerReferences"):
        metadata["ownerReferences"] = [
            owner | {"uid": new_uids[owner["uid"]]} for owner in owners if owner["uid"] in new_uids
        ]


def release_cluster_ips(service: StoredObject) -> None:
    _remove(service.section("spec"), "clusterIP", "clusterIPs")


def release_node_ports(service: StoredObject) -> None:
    _remove(service.section("spec"), "healthCheckNodePort")
    for port in service.section("spec").get("ports") or ():
        _remove(port, "nodePort")


def _remove(fields: Fields, *names: str) -> None:
    for name in names:
        fields.pop(name, None)
