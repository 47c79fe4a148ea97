"""Which objects are created, and in which order."""

from typing import Final

from etcdscope.agent.sources.registry.selection import CRDS, NAMESPACES, ObjectName, names_resource
from etcdscope.model.changes.selection import KeySelection
from etcdscope.tools.undelete.kubernetes.stored import ObjectHead, StoredObject

RECREATED: Final = "Kubernetes creates it again by itself."
# The API server's own bookkeeping. An old IPAddress would block the Service that had it.
_INTERNAL: Final = {"ipaddresses", "masterleases", "peerserverleases", "ranges"}
_SHORT_LIVED: Final = "It records a state that has passed."
# These are created only if --resource names them.
_ON_REQUEST: Final = {
    "pods": "A Pod would run again.",
    "jobs": "A Job would run again.",
    "persistentvolumes": "The storage behind a volume may be gone.",
    "persistentvolumeclaims": "A claim may bind or provision storage.",
    "resourceclaims": "A claim may allocate devices.",
    "volumeattachments": "It would attach a volume to a node.",
    "certificatesigningrequests": _SHORT_LIVED,
    "events": _SHORT_LIVED,
    "leases": _SHORT_LIVED,
}
# A controller would create these with other content: a new password, an empty volume.
_IRREPLACEABLE: Final = {"secrets", "persistentvolumeclaims"}
_MANAGED_LABELS: Final = {
    "endpoints.kubernetes.io/managed-by",
    "kube-aggregator.kubernetes.io/automanaged",
}
_API_SERVICE: Final = {
    ObjectName(resource, "default", "kubernetes")
    for resource in ("services", "endpoints", "endpointslices")
}
# Service accounts come early, since a controller is about to create an empty "default".
_FIRST: Final = (NAMESPACES, "serviceaccounts", CRDS, "servicecidrs", "persistentvolumes")
_WORKLOADS: Final = {
    *("cronjobs", "daemonsets", "deployments", "jobs", "pods", "replicasets"),
    *("replicationcontrollers", "statefulsets"),
}
# These can block requests until the workloads behind them run, or their status is computed.
_GATES: Final = {
    "apiservices.apiregistration.k8s.io",
    "mutatingadmissionpolicybindings",
    "mutatingwebhookconfigurations",
    "resourcequotas",
    "validatingadmissionpolicybindings",
    "validatingwebhookconfigurations",
}


def skipped_by_name(name: ObjectName, selection: KeySelection) -> str:
    """Return why an object of this name is not created, or ""."""
    is_root_ca = (name.resource, name.name) == ("configmaps", "kube-root-ca.crt")
    if name.resource.partition("/")[0] in _INTERNAL or is_root_ca or name in _API_SERVICE:
        return RECREATED
    if name.resource in _ON_REQUEST and not names_resource(selection, name.resource):
        return f"{_ON_REQUEST[name.resource]} To create it, use --resource {name.resource}."
    return ""


def skipped_by_content(name: ObjectName, stored: StoredObject, selection: KeySelection) -> str:
    """Return why this object is not created, or ""."""
    is_token = stored.fields.get("type") == "kubernetes.io/service-account-token"
    if name.resource == "secrets" and is_token:
        return "Its token is bound to the UID of a service account. Create a new token."
    if name.name in selection.names and names_resource(selection, name.resource):
        return ""
    controller = next((o for o in stored.head.metadata.owner_references if o.controller), None)
    if controller and name.resource not in _IRREPLACEABLE:
        return f"The controller of its {controller.kind} creates it again."
    managed = not _MANAGED_LABELS.isdisjoint(stored.section("metadata", "labels"))
    return RECREATED if managed or is_plain_default_account(stored) else ""


def caveat(stored: StoredObject) -> str:
    """Return how the new object will differ from the old one, or ""."""
    if stored.head.type == "v1/Pod" and stored.section("spec").get("ephemeralContainers"):
        return "A new Pod cannot have its ephemeral containers."
    if is_paused(stored):
        return "It stays paused, and gets its Pods from its old ReplicaSets."
    if stored.head.kind == "CertificateSigningRequest":
        return "The new request is in your name, and needs a new approval."
    return ""


def is_paused(stored: StoredObject) -> bool:
    return stored.head.type == "apps/v1/Deployment" and bool(stored.section("spec").get("paused"))


def is_default_account(head: ObjectHead) -> bool:
    return (head.type, head.metadata.name) == ("v1/ServiceAccount", "default")


def is_plain_default_account(stored: StoredObject) -> bool:
    settings = {"imagePullSecrets", "automountServiceAccountToken", "labels", "annotations"}
    names = [*stored.fields, *stored.section("metadata")]
    return is_default_account(stored.head) and settings.isdisjoint(names)


def stage_of(resource: str) -> int:
    """Order resources so that configuration exists before what uses it."""
    if resource in _FIRST:
        return _FIRST.index(resource) - len(_FIRST)
    if resource in _GATES:
        return 3
    if resource in _WORKLOADS:
        return 2
    return 1 if "." in resource else 0
