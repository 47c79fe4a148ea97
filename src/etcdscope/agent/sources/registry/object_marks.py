"""What the metadata of a stored Kubernetes object says about the write that stored it."""

import sys
from collections.abc import Iterable
from datetime import datetime
from functools import cache
from typing import Any, Final, NamedTuple

import msgspec
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError

from etcdscope.agent.sources.registry import envelopes

# The parts of runtime.Unknown and ObjectMeta that are read. Kubernetes never changes their numbers.
# Each field has a name, a number, the name of its message or scalar type, and may be repeated.
_MESSAGES: Final = {
    "Envelope": [("raw", 2, "Object", False)],
    "Object": [("metadata", 1, "Metadata", False)],
    "Metadata": [
        ("created", 8, "Time", False),
        ("deleted", 9, "Time", False),
        ("grace_seconds", 10, "int64", False),
        ("labels", 11, "bytes", True),
        ("managed_fields", 17, "ManagedFields", True),
    ],
    "ManagedFields": [
        ("manager", 1, "bytes", False),
        ("time", 4, "Time", False),
        ("fields", 7, "bytes", False),
    ],
    "Time": [("seconds", 1, "int64", False)],
    # Every built-in kind that has the subresource scale begins its spec with the replicas.
    "ScaledEnvelope": [("raw", 2, "ScaledObject", False)],
    "ScaledObject": [("spec", 2, "ScaledSpec", False)],
    "ScaledSpec": [("replicas", 1, "int64", False)],
}
# Helm labels the record of a release before it deletes anything. These are entries of that map.
_HELM: Final = b"\n\x05owner\x12\x04helm"
_UNINSTALLING: Final = (b"\n\x06status\x12\x0cuninstalling", b"\n\x06status\x12\x0buninstalled")
_MAX_MANAGER_CHARS: Final = 128  # the API server's own limit
_ONLY_REPLICAS: Final = b'{"f:spec":{"f:replicas":{}}}'

# An entry of managedFields: the name of the manager, its time, and the size of its set of fields.
Manager = tuple[str, float, int]


class WriteMarks(NamedTuple):
    """``not_before``: the latest time that the API server put into the object; 0 if unknown.

    ``is_uninstalling``: the object is the record of a Helm release that is being uninstalled.
    ``replicas``: spec.replicas, if that is all that the entries without a time own.
    """

    not_before: float = 0.0
    is_terminating: bool = False
    is_uninstalling: bool = False
    managers: tuple[Manager, ...] = ()
    replicas: int | None = None


class _ManagedFields(msgspec.Struct):
    time: datetime | None = None
    manager: str | None = None
    fields: msgspec.Raw = msgspec.field(default_factory=msgspec.Raw, name="fieldsV1")


class _Metadata(msgspec.Struct, rename="camel"):
    creation_timestamp: datetime | None = None
    deletion_timestamp: datetime | None = None
    deletion_grace_period_seconds: int | None = None
    managed_fields: tuple[_ManagedFields, ...] | None = None


class _Object(msgspec.Struct):
    metadata: _Metadata


class _ScaledSpec(msgspec.Struct):
    replicas: int | None = None


class _ScaledObject(msgspec.Struct):
    spec: _ScaledSpec


def marks_of(value: bytes, *, with_managers: bool = False) -> WriteMarks:
    """A value that is encrypted, or is not an object, has no marks."""
    try:
        match envelopes.detect_encoding(value):
            case envelopes.PROTOBUF:
                metadata = _message("Envelope").FromString(value[4:]).raw.metadata
                marks = _of_protobuf(metadata, with_managers=with_managers)
                if _was_scaled(marks, (entry.fields for entry in metadata.managed_fields)):
                    spec = _message("ScaledEnvelope").FromString(value[4:]).raw.spec
                    return marks._replace(replicas=spec.replicas)
                return marks
            case envelopes.JSON:
                metadata = msgspec.json.decode(value, type=_Object).metadata
                marks = _of_json(metadata, with_managers=with_managers)
                if _was_scaled(marks, (bytes(e.fields) for e in metadata.managed_fields or ())):
                    spec = msgspec.json.decode(value, type=_ScaledObject).spec
                    return marks._replace(replicas=spec.replicas)
                return marks
    except (DecodeError, ValueError, OverflowError, RecursionError):
        pass
    return WriteMarks()


def _was_scaled(marks: WriteMarks, fields: Iterable[bytes]) -> bool:
    """Return whether there are entries without a time, and they own only the replicas."""
    if all(at for _, at, _ in marks.managers):
        return False
    entries = zip(marks.managers, fields, strict=True)
    return all(owned.endswith(_ONLY_REPLICAS) for (_, at, _), owned in entries if not at)


def _of_protobuf(metadata: Any, *, with_managers: bool) -> WriteMarks:  # noqa: ANN401
    """The class of ``metadata`` is built at run time."""
    deleted, labels = metadata.deleted.seconds, metadata.labels
    entries = [(e.manager, e.time.seconds, len(e.fields)) for e in metadata.managed_fields]
    written = [at for _, at, _ in entries]
    latest = max(metadata.created.seconds, deleted - metadata.grace_seconds, *written)
    uninstalled = _HELM in labels and any(label in labels for label in _UNINSTALLING)
    managers = [
        (_name(name.decode(errors="replace")), at, size)
        for name, at, size in (entries if with_managers else ())
    ]
    return WriteMarks(latest, bool(deleted), uninstalled, tuple(managers))


def _of_json(metadata: _Metadata, *, with_managers: bool) -> WriteMarks:
    written = [metadata.creation_timestamp, *(one.time for one in metadata.managed_fields or ())]
    times = [at.timestamp() for at in written if at]
    if deleted := metadata.deletion_timestamp:
        times.append(deleted.timestamp() - (metadata.deletion_grace_period_seconds or 0))
    managers = [
        (_name(one.manager or ""), one.time.timestamp() if one.time else 0.0, len(one.fields))
        for one in (with_managers and metadata.managed_fields) or ()
    ]
    return WriteMarks(max(times, default=0.0), deleted is not None, False, tuple(managers))


def _name(manager: str) -> str:
    return sys.intern(manager[:_MAX_MANAGER_CHARS])


@cache
def _message(type_name: str) -> Any:  # noqa: ANN401
    field = descriptor_pb2.FieldDescriptorProto
    scalars = {"int64": field.TYPE_INT64, "bytes": field.TYPE_BYTES}
    file = descriptor_pb2.FileDescriptorProto(name="marks.proto")
    for message, fields in _MESSAGES.items():
        described = file.message_type.add(name=message)
        for name, number, kind, repeated in fields:
            described.field.add(
                name=name,
                number=number,
                label=field.LABEL_REPEATED if repeated else field.LABEL_OPTIONAL,
                type=scalars.get(kind, field.TYPE_MESSAGE),
                type_name=None if kind in scalars else f".{kind}",
            )
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(type_name))
