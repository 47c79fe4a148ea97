"""Selects objects by their keys, which can be read without decrypting anything."""

import re
from typing import Final, NamedTuple

from etcdscope.agent.sources.registry import places
from etcdscope.model.changes.selection import KeySelection

ROOT_PREFIXES: Final = tuple(sorted(b"/" + root + b"/" for root in places.ROOTS))
NAMESPACES: Final = "namespaces"
CLAIMS: Final = "persistentvolumeclaims"
CRDS: Final = "customresourcedefinitions.apiextensions.k8s.io"
# Resources that are stored under another name than they have in the API.
_STORED_AS: Final = {
    "controllers": "replicationcontrollers",
    "ingress": "ingresses",
    "minions": "nodes",
    "services/endpoints": "endpoints",
    "services/specs": "services",
}
_SHORT_NAMES: Final = {
    "cj": "cronjobs",
    "cm": "configmaps",
    "crd": CRDS,
    "crds": CRDS,
    "csr": "certificatesigningrequests",
    "deploy": "deployments",
    "ds": "daemonsets",
    "ep": "endpoints",
    "ev": "events",
    "hpa": "horizontalpodautoscalers",
    "ing": "ingresses",
    "ip": "ipaddresses",
    "limits": "limitranges",
    "netpol": "networkpolicies",
    "no": "nodes",
    "ns": NAMESPACES,
    "pc": "priorityclasses",
    "pdb": "poddisruptionbudgets",
    "po": "pods",
    "pv": "persistentvolumes",
    "pvc": "persistentvolumeclaims",
    "quota": "resourcequotas",
    "rc": "replicationcontrollers",
    "rs": "replicasets",
    "sa": "serviceaccounts",
    "sc": "storageclasses",
    "sts": "statefulsets",
    "svc": "services",
    "vac": "volumeattributesclasses",
}
_VERSION: Final = re.compile(r"^v[0-9]+(?:(?:alpha|beta)[0-9]+)?(?:\.|$)")


class ObjectName(NamedTuple):
    """``resource``: the plural, with the API group if it is a custom resource."""

    resource: str
    namespace: str
    name: str

    @property
    def prerequisites(self) -> tuple["ObjectName", ...]:
        """Return the names that its namespace and its CRD would have."""
        return ObjectName(NAMESPACES, "", self.namespace), ObjectName(CRDS, "", self.resource)


def name_of(key: bytes) -> ObjectName:
    place = places.locate_key(key)
    stored = places.key_text(place.prefix[1:].partition(b"/")[2])
    custom = places.group_and_plural(stored)
    resource = f"{custom[1]}.{custom[0]}" if custom else _STORED_AS.get(stored, stored)
    return ObjectName(resource, place.namespace, places.key_text(key.rpartition(b"/")[2]))


def may_select_objects(selection: KeySelection) -> bool:
    return selection.names_objects or any(
        prefix.startswith(root) or root.startswith(prefix)
        for prefix in selection.prefixes
        for root in ROOT_PREFIXES
    )


def selects(selection: KeySelection, key: bytes) -> bool:
    if selection.prefixes and not key.startswith(selection.prefixes):
        return False
    resource, namespace, name = name_of(key)
    if resource == NAMESPACES:
        namespace = name
    return (
        (not selection.namespaces or namespace in selection.namespaces)
        and (not selection.names or name in selection.names)
        and (not selection.resources or names_resource(selection, resource))
    )


def names_resource(selection: KeySelection, resource: str) -> bool:
    return any(means_resource(word, resource) for word in selection.resources)


def means_resource(word: str, resource: str) -> bool:
    """Accept what kubectl does: deployments, Deployment, deploy and deployments.apps."""
    name, _, group = _SHORT_NAMES.get(word.lower(), word.lower()).partition(".")
    group = _VERSION.sub("", group)  # as in deployments.v1.apps
    plural, _, stored_group = resource.partition(".")
    # The keys of built-in resources do not have their group.
    built_in = not stored_group and ("." not in group or group.endswith(".k8s.io"))
    plurals = (name, f"{name}s", f"{name}es", f"{name.removesuffix('y')}ies")
    return plural in plurals and (built_in or group in ("", stored_group))
