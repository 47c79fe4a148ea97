"""What the metadata of a stored Kubernetes object says about the write that stored it."""

from datetime import datetime
from functools import cache
from typing import Any, Final, NamedTuple

import msgspec
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError

from etcdscope.sources.registry import envelopes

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
    "ManagedFields": [("time", 4, "Time", False)],
    "Time": [("seconds", 1, "int64", False)],
}
# Helm labels the record of a release before it deletes anything. These are entries of that map.
_HELM: Final = b"\n\x05owner\x12\x04helm"
_UNINSTALLING: Final = (b"\n\x06status\x12\x0cuninstalling", b"\n\x06status\x12\x0buninstalled")


class WriteMarks(NamedTuple):
    """``not_before``: the latest time that the API server put into the object; 0 if unknown.

    ``is_uninstalling``: the object is the record of a Helm release that is being uninstalled.
    """

    not_before: float = 0.0
    is_terminating: bool = False
    is_uninstalling: bool = False


class _ManagedFields(msgspec.Struct):
    time: datetime | None = None


class _Metadata(msgspec.Struct, rename="camel"):
    creation_timestamp: datetime | None = None
    deletion_timestamp: datetime | None = None
    deletion_grace_period_seconds: int | None = None
    managed_fields: tuple[_ManagedFields, ...] | None = None


class _Object(msgspec.Struct):
    metadata: _Metadata


def marks_of(value: bytes) -> WriteMarks:
    """A value that is encrypted, or is not an object, has no marks."""
    try:
        match envelopes.detect_encoding(value):
            case envelopes.PROTOBUF:
                return _of_protobuf(_envelope().FromString(value[4:]).raw.metadata)
            case envelopes.JSON:
                return _of_json(msgspec.json.decode(value, type=_Object).metadata)
    except (DecodeError, ValueError, OverflowError, RecursionError):
        pass
    return WriteMarks()


def _of_protobuf(metadata: Any) -> WriteMarks:  # noqa: ANN401 - its class is built at run time
    deleted, labels = metadata.deleted.seconds, metadata.labels
    written = [entry.time.seconds for entry in metadata.managed_fields]
    latest = max(metadata.created.seconds, deleted - metadata.grace_seconds, *written)
    uninstalled = _HELM in labels and any(label in labels for label in _UNINSTALLING)
    return WriteMarks(latest, bool(deleted), uninstalled)


def _of_json(metadata: _Metadata) -> WriteMarks:
    written = [metadata.creation_timestamp, *(one.time for one in metadata.managed_fields or ())]
    times = [at.timestamp() for at in written if at]
    if deleted := metadata.deletion_timestamp:
        times.append(deleted.timestamp() - (metadata.deletion_grace_period_seconds or 0))
    return WriteMarks(max(times, default=0.0), deleted is not None)


@cache
def _envelope() -> Any:  # noqa: ANN401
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
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Envelope"))
