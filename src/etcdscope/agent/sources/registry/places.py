"""The resource, namespace and name of a key.

Kubernetes keeps built-in kinds under /registry/<resource>[/<namespace>]/<name>, custom ones under
/registry/<group>/<plural>[/<namespace>]/<name>; OpenShift has two roots of its own. Exceptions
are in SpecialDefaultResourcePrefixes (pkg/kubeapiserver/default_storage_factory_builder.go).
"""

import hashlib
from typing import NamedTuple

from etcdscope.model.text import keys

ROOTS = frozenset({b"registry", b"kubernetes.io", b"openshift.io"})
SECRETS = b"/secrets/"
# These resources have two path segments, as in /registry/services/specs and
# /registry/ranges/serviceips.
_TWO_PARTS = frozenset({b"services", b"ranges"})


class KeyLocation(NamedTuple):
    """The resource and namespace of a key.

    ``shared`` is set if all keys with the same parent have this resource and namespace.
    """

    prefix: bytes
    resource: str
    namespace: str
    shared: bool


def locate_key(key: bytes) -> KeyLocation:
    if key[:1] == b"/":
        root, *parts = key[1:].split(b"/")
        if parts and root in ROOTS:
            return _locate_kubernetes_key(b"/" + root, parts)
        return _locate_other_key(b"/" + root, parts)
    root, *parts = key.split(b"/")
    return _locate_other_key(root, parts)


def _locate_kubernetes_key(root: bytes, parts: list[bytes]) -> KeyLocation:
    first = parts[0]
    custom = b"." in first and len(parts) > 2
    if first in _TWO_PARTS or custom:
        name, rest = b"/".join(parts[:2]), parts[2:]
    else:
        name, rest = first, parts[1:]
    namespace = key_text(rest[0]) if len(rest) > 1 else ""
    resource = key_text(name) if root == b"/registry" else key_text(root[1:] + b"/" + name)
    return KeyLocation(root + b"/" + name, resource, namespace, bool(rest))


def _locate_other_key(root: bytes, parts: list[bytes]) -> KeyLocation:
    return KeyLocation(root, key_text(root), "", bool(parts))


def is_kubernetes_key(prefix: bytes) -> bool:
    """Return whether the key or prefix is under a root that Kubernetes uses."""
    return prefix[:1] == b"/" and prefix[1:].partition(b"/")[0] in ROOTS


def key_prefix(key: bytes, levels: int = 2) -> bytes:
    """Return a Kubernetes key's resource prefix, or another key's first directories.

    The result never includes the last segment of the key.
    """
    if is_kubernetes_key(key) and (location := locate_key(key)).shared:
        return location.prefix + b"/"
    directories = key.split(b"/")[:-1][: levels + key.startswith(b"/")]
    return b"".join(name + b"/" for name in directories)


def is_object_key(key: bytes) -> bool:
    """Return whether the key belongs to a Kubernetes resource, so that its name may be reported."""
    return bool(keys.resource_prefix(key_text(key)))


def reported_prefix(key: bytes, levels: int = 2) -> bytes:
    """Return the prefix that stands for a key in incidents."""
    return keys.reported_prefix(key_text(key), levels).encode()


def reported_location(location: KeyLocation) -> KeyLocation:
    """Return the location under which the agent counts these keys."""
    directory = location.prefix + b"/" * location.shared
    if is_object_key(directory):
        return location
    prefix = reported_prefix(directory).rstrip(b"/")
    if not prefix:
        return KeyLocation(keys.OTHER_KEYS.encode(), keys.OTHER_KEYS, "", shared=False)
    resource = location.resource if prefix == location.prefix else key_text(prefix)
    return KeyLocation(prefix, resource, "", location.shared)


def group_and_plural(resource: str) -> tuple[str, str] | None:
    """Return the API group and plural of a custom resource, None for a built-in one."""
    group, slash, plural = resource.partition("/")
    return (group, plural) if slash and "." in group and "/" not in plural else None


def key_text(name: bytes) -> str:
    """Return a name as text; bytes that are not UTF-8 are escaped."""
    return name.decode(errors="backslashreplace")


def hashed_text(key: bytes) -> str:
    """Return a key as text, with a hash in place of the name of a Secret."""
    if SECRETS not in key:
        return key_text(key)
    parent, _, name = key.rpartition(b"/")
    return f"{key_text(parent)}/sha256:{hashlib.sha256(name).hexdigest()[:12]}"
