"""Decides whether a step may throttle, stop or delete a culprit. Nothing else decides that."""

from typing import Final

from etcdscope.model.knowledge.control_plane import is_system_name, is_system_namespace
from etcdscope.model.usage import (
    CLIENT,
    HOST_NETWORK,
    PRIORITY,
    STATIC_POD,
    SYSTEM_PROGRAM,
    WITH_ETCD,
    WRITER,
    Consumer,
    UsageOwner,
)

_NEEDED: Final = "the control plane or the node may need it"
_UNKNOWN: Final = "etcdscope cannot tell whether the control plane needs it"
_REASONS: Final = {
    WITH_ETCD: "etcd runs in it or with it",
    STATIC_POD: "it is a static pod",
    SYSTEM_PROGRAM: _NEEDED,
    PRIORITY: "the node protects it as critical",
    HOST_NETWORK: "it may be a part of the node's network",
}
# Kubernetes reserves "system:" for its own users. Control planes that are set up by hand also log
# in under the other names, and so does the person who has to undo a step.
_SYSTEM_USERS: Final = ("system:", "kubernetes", "admin", "cluster-admin")
# Field managers that any program can have, since client libraries choose them.
_ANONYMOUS_WRITERS: Final = ("", "unknown", "Go-http-client", "manager", "main")


def why_spared(culprit: Consumer) -> str:
    """Return why a step may only investigate the culprit, or "" if it is an ordinary one."""
    owner = culprit.owner
    if culprit.ties:
        return next((why for tie, why in _REASONS.items() if tie in culprit.ties), _NEEDED)
    if is_system_namespace(owner.namespace) or _has_system_name(owner):
        return _NEEDED
    if owner.kind == WRITER:
        # Outside Kubernetes no writer has a name, and no control plane writes.
        is_unknown = bool(culprit.target) and owner.name in _ANONYMOUS_WRITERS
    else:
        # An API server shows nothing of a client but its name.
        is_unknown = culprit.ties is None and owner.kind != CLIENT
    return _UNKNOWN if is_unknown else ""


def _has_system_name(owner: UsageOwner) -> bool:
    is_user = owner.kind == CLIENT and not owner.namespace
    return is_system_name(owner.name) or (is_user and owner.name.startswith(_SYSTEM_USERS))
