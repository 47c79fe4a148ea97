"""Converts the few protobuf fields that a restore reads or changes to their JSON form, and back.

All other fields pass through as bytes, so objects of any kind and release keep their content.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

Fields = dict[str, Any]
_OTHER_FIELDS: Final = ""
_VARINT, _LENGTH_DELIMITED = 0, 2


class Field(NamedTuple):
    """``shape``: str, bytes, int, dict for a map of strings, or the schema of a message."""

    name: str
    shape: "type | Schema" = str
    repeated: bool = False


Schema = Mapping[int, Field]
_MAP_ENTRY: Final[Schema] = {1: Field("key"), 2: Field("value")}


def decode(data: bytes, schema: Schema) -> Fields:
    """Errors: DecodeError."""
    fields: Fields = {}
    others = []
    records = UnknownFieldSet(Empty.FromString(data))
    for index in range(len(records)):
        one = records[index]
        known = schema.get(one.field_number)
        if known is None and one.wire_type in (_VARINT, _LENGTH_DELIMITED):
            others.append(_record(one.field_number, one.data))
        elif known is None or one.wire_type != _wire_type(known):
            raise DecodeError(f"field {one.field_number} has an unexpected type")
        elif known.shape is dict:
            entry = decode(one.data, _MAP_ENTRY)
            fields.setdefault(known.name, {})[entry.get("key", "")] = entry.get("value", "")
        elif known.repeated:
            fields.setdefault(known.name, []).append(_decoded(one.data, known))
        else:
            fields[known.name] = _decoded(one.data, known)
    return fields | {_OTHER_FIELDS: b"".join(others)}


def encode(fields: Fields, schema: Schema) -> bytes:
    records = (
        _record(number, value)
        for number, known in schema.items()
        if known.name in fields
        for value in _encoded(fields, known)
    )
    return b"".join((*records, fields.get(_OTHER_FIELDS, b"")))


def records_of(data: bytes) -> dict[int, list[object]]:
    """Return the values of a message without a schema, by field number. Errors: DecodeError."""
    found: dict[int, list[object]] = {}
    records = UnknownFieldSet(Empty.FromString(data))
    for index in range(len(records)):
        found.setdefault(records[index].field_number, []).append(records[index].data)
    return found


def _wire_type(known: Field) -> int:
    return _VARINT if known.shape is int else _LENGTH_DELIMITED


def _decoded(data: bytes, known: Field) -> object:
    if isinstance(known.shape, Mapping):
        return decode(data, known.shape)
    return data.decode(errors="surrogateescape") if known.shape is str else data


def _encoded(fields: Fields, known: Field) -> Iterator[bytes | int]:
    value = fields[known.name]
    if known.shape is dict:
        yield from (encode({"key": k, "value": v}, _MAP_ENTRY) for k, v in value.items())
        return
    for one in value if known.repeated else [value]:
        if isinstance(known.shape, Mapping):
            yield encode(one, known.shape)
        else:
            yield one.encode(errors="surrogateescape") if known.shape is str else one


def _record(number: int, value: bytes | int) -> bytes:
    if isinstance(value, int):
        return _varint(number << 3 | _VARINT) + _varint(value)
    return _varint(number << 3 | _LENGTH_DELIMITED) + _varint(len(value)) + value


def _varint(number: int) -> bytes:
    octets = bytearray()
    while number > 0x7F:
        octets.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*octets, number])
