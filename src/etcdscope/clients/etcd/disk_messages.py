"""The protobuf messages in a data directory, with the fields that etcdscope reads.

They come from walpb, raftpb, snappb, mvccpb, leasepb, authpb and etcdserverpb. Nested messages are
declared as bytes and parsed separately.
"""

from collections.abc import Mapping
from functools import cache
from typing import Final

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from etcdscope.clients.etcd.mvcc import MalformedMessageError, varint
from etcdscope.clients.etcd.proto import Message

_FIELD: Final = descriptor_pb2.FieldDescriptorProto
_VARINT, _BYTES = 0, 2  # wire types
_FIXED_BYTES: Final = {1: 8, 5: 4}  # by wire type
_MESSAGES: Final[Mapping[str, Mapping[str, tuple[int, type]]]] = {
    "Record": {"type": (1, int), "crc": (2, int), "data": (3, bytes)},
    "Identity": {"member_id": (1, int), "cluster_id": (2, int)},
    "Entry": {"type": (1, int), "term": (2, int), "index": (3, int), "data": (4, bytes)},
    "HardState": {"term": (1, int), "commit": (3, int)},
    "SnapshotMarker": {"index": (1, int), "term": (2, int)},
    "SnapshotFile": {"crc": (1, int), "data": (2, bytes)},
    "Snapshot": {"data": (1, bytes), "metadata": (2, bytes)},
    "SnapshotMetadata": {"index": (2, int), "term": (3, int)},
    "Request": {"method": (2, bytes), "path": (3, bytes), "value": (4, bytes)},
    "ConfChange": {"type": (2, int), "member_id": (3, int), "context": (4, bytes)},
    "KeyValue": {
        "key": (1, bytes),
        "create_revision": (2, int),
        "mod_revision": (3, int),
        "version": (4, int),
        "value": (5, bytes),
        "lease": (6, int),
    },
    "Lease": {"id": (1, int), "ttl": (2, int), "remaining_ttl": (3, int)},
    "Alarm": {"member_id": (1, int), "type": (2, int)},
    "User": {"name": (1, bytes), "password": (2, bytes), "role": (3, bytes), "options": (4, bytes)},
    "Role": {"name": (1, bytes), "permission": (2, bytes)},
}


def parse(name: str, data: bytes) -> Message:
    """Parse a message of the named type. Errors: DecodeError."""
    return message_class(name).FromString(data)


def parse_strictly(name: str, data: bytes) -> Message:
    """Also reject a known field of the wrong wire type, as etcd does. Errors: DecodeError."""
    message = message_class(name).FromString(data)
    unknown: Message = UnknownFieldSet(message)
    for field in unknown:
        if field.field_number in message.DESCRIPTOR.fields_by_number:
            raise DecodeError(f"field {field.field_number} has the wrong wire type")
    return message


def has_field_overrun(name: str, data: bytes) -> bool:
    """Return whether the first error in a message is a field that runs past its end.

    etcd's decoder reports that as io.ErrUnexpectedEOF. The protobuf library does not say why it
    rejects a message.
    """
    expected_wire_types = {
        number: _VARINT if kind is int else _BYTES for number, kind in _MESSAGES[name].values()
    }
    offset = 0
    try:
        while offset < len(data):
            tag, offset = varint(data, offset)
            number, wire_type = tag >> 3 & 0xFFFFFFFF, tag & 7
            if not 0 < number < 2**31 or expected_wire_types.get(number, wire_type) != wire_type:
                return False
            if wire_type in _FIXED_BYTES:
                offset += _FIXED_BYTES[wire_type]
            elif wire_type in (_VARINT, _BYTES):
                value, offset = varint(data, offset)
                offset += value if wire_type == _BYTES else 0
            else:
                return False
    except IndexError:
        return True
    except MalformedMessageError:
        return False
    return len(data) < offset < 2**63


@cache
def message_class(name: str) -> Message:
    file = descriptor_pb2.FileDescriptorProto(name=f"{name}.proto", syntax="proto3")
    message = file.message_type.add(name=name)
    for field, (number, kind) in _MESSAGES[name].items():
        wire_type = _FIELD.TYPE_UINT64 if kind is int else _FIELD.TYPE_BYTES
        message.field.add(name=field, number=number, type=wire_type, label=_FIELD.LABEL_OPTIONAL)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))
