"""Compares two versions of an object, apart from what the API server and controllers assign."""

from typing import Final

from google.protobuf.message import DecodeError

from etcdscope.tools.undelete.kubernetes.edits import make_new
from etcdscope.tools.undelete.kubernetes.protobuf import Fields, records_of
from etcdscope.tools.undelete.kubernetes.stored import StoredObject

_STATUS_FIELD: Final = 3
# In these, that field is content.
_WITHOUT_STATUS: Final = (
    *("ClusterRole", "ClusterRoleBinding", "ConfigMap", "ControllerRevision", "EndpointSlice"),
    *("PriorityClass", "RoleBinding", "RuntimeClass", "Secret", "ServiceAccount", "StorageClass"),
    *("CSIStorageCapacity", "VolumeAttributesClass"),
)
# Controllers keep their records in annotations with these beginnings.
_BOOKKEEPING: Final = (
    "control-plane.alpha.kubernetes.io/",
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "endpoints.kubernetes.io/",
    "node.alpha.kubernetes.io/ttl",
    "pv.kubernetes.io/b",  # bind-completed and bound-by-controller
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/",
)
# Their values are not messages, and nothing adds defaults to them.
_OPAQUE_TYPES: Final = ("v1/Secret", "v1/ConfigMap")


def differences(
    old: StoredObject, now: StoredObject, *, has_status: bool, allow_additions: bool = False
) -> list[str]:
    """Return the parts that differ. This edits both objects, which must be of one encoding.

    ``allow_additions``: accept the defaults and what admission adds to a new object.
    """
    make_new(old)
    make_new(now)
    before, after = _parts(old, has_status=has_status), _parts(now, has_status=has_status)
    found = [name for name in before if before[name] != after[name]]
    if not allow_additions:
        return found
    exact = ("content",) if old.head.type in _OPAQUE_TYPES else ()
    return [name for name in found if name in exact or not _is_kept(before[name], after[name])]


def may_have_status(stored: StoredObject) -> bool:
    """Guess without discovery, for a comparison of two old versions."""
    return not stored.is_protobuf or stored.head.kind not in _WITHOUT_STATUS


def _parts(stored: StoredObject, *, has_status: bool) -> Fields:
    content: dict[int, list[object]] | Fields
    if stored.head.kind == "ClusterRole" and "aggregationRule" in stored.fields:
        stored.fields.pop("rules", None)  # a controller collects them
    if stored.is_protobuf:
        content = records_of(stored.content())
        content.pop(_STATUS_FIELD if has_status else 0, None)
    else:
        ignored = ("apiVersion", "metadata", *(("status",) if has_status else ()))
        content = {name: value for name, value in stored.fields.items() if name not in ignored}
    annotations = stored.section("metadata", "annotations").items()
    return {
        "content": content,
        "labels": stored.section("metadata", "labels"),
        "annotations": {
            name: text for name, text in annotations if not name.startswith(_BOOKKEEPING)
        },
    }


def _is_kept(old: object, now: object) -> bool:
    """Return whether all that the old value has is in the new one too."""
    if old == now:
        return True
    if isinstance(old, bytes) and isinstance(now, bytes):
        try:
            return not old or _is_kept(records_of(old), records_of(now))
        except DecodeError:
            return False
    if isinstance(old, dict) and isinstance(now, dict):
        return all(_is_kept(value, now.get(name)) for name, value in old.items())
    if isinstance(old, list) and isinstance(now, list):
        rest = iter(now)  # in their order, with others in between
        return all(any(_is_kept(item, other) for other in rest) for item in old)
    return old is None
