"""An object as the API server stored it, in protobuf or JSON."""

import json
from dataclasses import dataclass, field
from typing import Final

import msgspec
from google.protobuf.message import DecodeError

from etcdscope.agent.sources.registry import envelopes
from etcdscope.model.records import replace
from etcdscope.tools.undelete.errors import KeyRejectedError
from etcdscope.tools.undelete.kubernetes.conversion import convert_to_served_version
from etcdscope.tools.undelete.kubernetes.protobuf import Field, Fields, Schema, decode, encode

_MAGIC: Final = b"k8s\0"
# The field numbers are part of Kubernetes' API (generated.proto), and never change.
_ENVELOPE: Final[Schema] = {
    1: Field("type", {1: Field("apiVersion"), 2: Field("kind")}),
    2: Field("raw", bytes),
}
_OWNER: Final[Schema] = {
    1: Field("kind"),
    3: Field("name"),
    4: Field("uid"),
    5: Field("apiVersion"),
    6: Field("controller", int),
}
_METADATA: Final = Field(
    "metadata",
    {
        1: Field("name"),
        3: Field("namespace"),
        5: Field("uid"),
        6: Field("resourceVersion"),
        9: Field("deletionTimestamp", bytes),
        10: Field("deletionGracePeriodSeconds", int),
        11: Field("labels", dict),
        12: Field("annotations", dict),
        13: Field("ownerReferences", _OWNER, repeated=True),
        14: Field("finalizers", repeated=True),
        17: Field("managedFields", bytes, repeated=True),
    },
)
_SERVICE_SPEC: Final[Schema] = {
    1: Field("ports", {5: Field("nodePort", int)}, repeated=True),
    2: Field("selector", dict),
    3: Field("clusterIP"),
    12: Field("healthCheckNodePort", int),
    18: Field("clusterIPs", repeated=True),
}
_JOB_SPEC: Final[Schema] = {
    4: Field("selector", bytes),
    5: Field("manualSelector", int),
    6: Field("template", {1: _METADATA}),
}
_VOLUME_SPEC: Final[Schema] = {4: Field("claimRef", {4: Field("uid"), 6: Field("resourceVersion")})}
_SELECTOR: Final = Field("labelSelector", {2: Field("matchExpressions", {1: Field("key")}, True)})
_AFFINITY_TERM: Final[Schema] = {
    1: _SELECTOR,
    5: Field("matchLabelKeys", repeated=True),
    6: Field("mismatchLabelKeys", repeated=True),
}
_POD_AFFINITY: Final[Schema] = {
    1: Field("requiredDuringSchedulingIgnoredDuringExecution", _AFFINITY_TERM, repeated=True),
    2: Field(
        "preferredDuringSchedulingIgnoredDuringExecution",
        {2: Field("podAffinityTerm", _AFFINITY_TERM)},
        repeated=True,
    ),
}
_POD_SPEC: Final[Schema] = {
    18: Field(
        "affinity",
        {2: Field("podAffinity", _POD_AFFINITY), 3: Field("podAntiAffinity", _POD_AFFINITY)},
    ),
    33: Field(
        "topologySpreadConstraints",
        {4: _SELECTOR, 8: Field("matchLabelKeys", repeated=True)},
        repeated=True,
    ),
    34: Field("ephemeralContainers", bytes, repeated=True),
}
_REQUESTER: Final[Schema] = {
    2: Field("username"),
    3: Field("uid"),
    4: Field("groups", repeated=True),
    6: Field("extra", bytes, repeated=True),
}
_SCHEMAS: Final[dict[str, Schema]] = {
    "v1/Service": {2: Field("spec", _SERVICE_SPEC)},
    "v1/PersistentVolume": {2: Field("spec", _VOLUME_SPEC)},
    "v1/PersistentVolumeClaim": {2: Field("spec", {3: Field("volumeName")})},
    "v1/Node": {2: Field("spec", {5: Field("taints", {1: Field("key")}, repeated=True)})},
    "v1/Pod": {2: Field("spec", _POD_SPEC)},
    "v1/Secret": {3: Field("type")},
    "v1/ServiceAccount": {
        3: Field("imagePullSecrets", {1: Field("name")}, repeated=True),
        4: Field("automountServiceAccountToken", int),
    },
    "certificates.k8s.io/v1/CertificateSigningRequest": {2: Field("spec", _REQUESTER)},
    "rbac.authorization.k8s.io/v1/ClusterRole": {
        2: Field("rules", bytes, repeated=True),
        3: Field("aggregationRule", bytes),
    },
    "apps/v1/Deployment": {2: Field("spec", {7: Field("paused", int)})},
    "batch/v1/Job": {2: Field("spec", _JOB_SPEC)},
}


class Owner(msgspec.Struct, frozen=True, rename="camel"):
    api_version: str
    kind: str
    name: str
    uid: str
    controller: bool | int | None = None


class Metadata(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""
    deletion_timestamp: object = None
    finalizers: tuple[str, ...] = ()
    owner_references: tuple[Owner, ...] = ()


class ObjectHead(msgspec.Struct, frozen=True, rename="camel"):
    """What identifies an object, without its content."""

    api_version: str
    kind: str
    metadata: Metadata

    @property
    def type(self) -> str:
        return f"{self.api_version}/{self.kind}"


@dataclass
class StoredObject:
    """``head``: as it was stored. ``fields``: as it will be sent; of protobuf only those above."""

    head: ObjectHead
    fields: Fields = field(repr=False)
    is_protobuf: bool

    def section(self, *path: str) -> Fields:
        """Return a nested object, to read or change; an empty one if it is absent."""
        found = self.fields
        for name in path:
            found = inner if isinstance(inner := found.get(name), dict) else {}
        return found

    def relabel(self, api_version: str) -> None:
        """Declare it to be of another version that has the same fields."""
        self.head = replace(self.head, api_version=api_version)
        self.fields["apiVersion"] = api_version

    def content(self) -> bytes:
        """Return the message of a protobuf object without its metadata."""
        fields = {name: value for name, value in self.fields.items() if name != "metadata"}
        return encode(fields, _schema_of(self.fields))

    def request(self) -> tuple[str, bytes]:
        """Return the content type and the body."""
        if not self.is_protobuf:
            return "application/json", json.dumps(self.fields).encode()
        envelope = {
            "type": {"apiVersion": self.head.api_version, "kind": self.head.kind},
            "raw": encode(self.fields, _schema_of(self.fields)),
        }
        return "application/vnd.kubernetes.protobuf", _MAGIC + encode(envelope, _ENVELOPE)


def parse_object(value: bytes) -> StoredObject:
    """Errors: KeyRejectedError."""
    encoding = envelopes.detect_encoding(value)
    if encoding == envelopes.CBOR:
        raise KeyRejectedError("It is stored as CBOR, which etcdscope cannot read.")
    is_protobuf = encoding == envelopes.PROTOBUF
    try:
        if is_protobuf:
            envelope = decode(value.removeprefix(_MAGIC), _ENVELOPE)
            fields = envelope["type"] | decode(envelope["raw"], _schema_of(envelope["type"]))
        else:
            fields = json.loads(value)
            convert_to_served_version(fields)
        return StoredObject(msgspec.convert(fields, ObjectHead), fields, is_protobuf)
    except (DecodeError, LookupError, TypeError, AttributeError, ValueError, RecursionError):
        raise KeyRejectedError("Its value cannot be decoded as a Kubernetes object.") from None


def _schema_of(fields: Fields) -> Schema:
    return {1: _METADATA, **_SCHEMAS.get(f"{fields['apiVersion']}/{fields['kind']}", {})}
