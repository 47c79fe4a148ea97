"""Parses revisions in the database file and keys in Range responses, without copying values.

Only a value's size and first bytes are needed; a protobuf message would copy it.
"""

from collections.abc import Callable, Iterator
from typing import NamedTuple

REVISION_BYTES, TOMBSTONE_BYTES = 17, 18
# The first bytes of a value show its encoding.
VALUE_PREFIX_BYTES = 24
_TOMBSTONE_MARK = ord("t")
_MAX_VARINT_BITS = 70  # a 64-bit varint has at most ten bytes of seven bits
_INT64_SIGN_BIT = 1 << 63
_LENGTH_DELIMITED = 2  # protobuf wire type
# The protobuf tags of the fields of mvccpb.KeyValue.
_KEY, _CREATED, _MODIFIED, _VERSION, _VALUE, _LEASE = 0x0A, 0x10, 0x18, 0x20, 0x2A, 0x30


class MalformedMessageError(Exception):
    """The bytes are not a valid etcd message."""


class KeyMetadata(NamedTuple):
    """A stored key. ``start``: the first bytes of its value."""

    key: bytes
    create_revision: int
    mod_revision: int
    version: int
    value_bytes: int
    lease: int
    start: bytes


class RangePage(NamedTuple):
    """One Range response.

    ``total``: the number of keys in the whole range.
    ``size``: the number of keys in this response.
    ``first``, ``last``: the first and the last key in this response.
    ``bytes``: the size of the response.
    ``keys``: can be iterated only once.
    """

    revision: int
    total: int
    more: bool
    size: int
    first: bytes
    last: bytes
    bytes: int
    keys: Iterator[KeyMetadata]


def prefix_end(prefix: bytes) -> bytes:
    r"""Return the ``range_end`` of all keys with this prefix; ``\0``, all keys, for no prefix."""
    stripped = prefix.rstrip(b"\xff")
    return stripped[:-1] + bytes([stripped[-1] + 1]) if stripped else b"\0"


def revision(key: bytes) -> tuple[int, bool]:
    """Return the main revision of a key in the file, and whether it is a tombstone."""
    if len(key) == REVISION_BYTES:
        return int.from_bytes(key[:8], "big"), False
    if len(key) == TOMBSTONE_BYTES and key[-1] == _TOMBSTONE_MARK:
        return int.from_bytes(key[:8], "big"), True
    raise MalformedMessageError("no revision")


def varint(data: bytes, offset: int) -> tuple[int, int]:
    """Return a varint and the position after it."""
    byte = data[offset]
    if byte < 0x80:
        return byte, offset + 1
    value, shift = byte & 0x7F, 7
    while True:
        offset += 1
        byte = data[offset]
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, offset + 1
        shift += 7
        if shift >= _MAX_VARINT_BITS:
            raise MalformedMessageError("a number without end")


def parse_key_value(
    data: bytes, offset: int, end: int, read_from: Callable[[int], bytes] | None = None
) -> KeyMetadata:
    """Parse the KeyValue in ``data[offset:end]``. Errors: MalformedMessageError.

    If ``data`` ends before ``end``, ``read_from`` supplies the bytes from a given offset.
    """
    try:
        return _parse_key_value(data, offset, end, read_from)
    except IndexError:
        raise MalformedMessageError("a message that is cut off") from None


def _parse_key_value(
    data: bytes, offset: int, end: int, read_from: Callable[[int], bytes] | None
) -> KeyMetadata:
    key = start = b""
    created = modified = version = size = lease = 0
    while offset < end:
        tag = data[offset]
        number, offset = varint(data, offset + 1)
        if tag == _KEY:
            key = data[offset : offset + number]
            offset += number
        elif tag == _MODIFIED:
            modified = number
        elif tag == _CREATED:
            created = number
        elif tag == _VERSION:
            version = number
        elif tag == _VALUE:
            size, start = number, data[offset : min(offset + number, offset + VALUE_PREFIX_BYTES)]
            offset += number
            if offset < end and end > len(data) and read_from is not None:
                data, end, offset = read_from(offset), end - offset, 0
        elif tag == _LEASE:
            lease = number
        else:
            raise MalformedMessageError(f"an unknown field ({tag:#x})")
    if offset != end or not key:
        raise MalformedMessageError("a message that is cut off")
    return KeyMetadata(key, created, modified, version, size, lease, start)


def parse_range_page(data: bytes) -> RangePage:
    """Parse a Range response. Errors: MalformedMessageError, also while iterating its keys."""
    try:
        return _parse_range_page(data)
    except IndexError:
        raise MalformedMessageError("an answer that is cut off") from None


def _parse_range_page(data: bytes) -> RangePage:
    offset, end = 0, len(data)
    header_revision, count, more, spans = 0, 0, False, []
    while offset < end:
        tag = data[offset]
        number, offset = varint(data, offset + 1)
        if tag & 7 == _LENGTH_DELIMITED:
            if offset + number > end:
                raise MalformedMessageError("an answer that is cut off")
            if tag == 0x12:
                spans.append((offset, offset + number))
            elif tag == 0x0A:
                header_revision = _header_revision(data, offset, offset + number)
            offset += number
        elif tag == 0x18:
            more = bool(number)
        elif tag == 0x20:
            count = number
    first = parse_key_value(data, *spans[0]).key if spans else b""
    last = parse_key_value(data, *spans[-1]).key if spans else b""
    keys = (parse_key_value(data, a, b) for a, b in spans)
    return RangePage(header_revision, count, more, len(spans), first, last, len(data), keys)


def _header_revision(data: bytes, offset: int, end: int) -> int:
    while offset < end:
        tag = data[offset]
        number, offset = varint(data, offset + 1)
        if tag == 0x18:
            return number if number < _INT64_SIGN_BIT else 0
    return 0
