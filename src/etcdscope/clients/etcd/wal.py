"""Reads the records of etcd's write-ahead log by the rules of etcd's wal/decoder.go.

A segment is a series of frames: an 8-byte length, a record, and padding to a multiple of 8 bytes.
Each record carries the CRC-32C of all data so far, and the first record of a segment repeats the
last CRC of the previous one. The newest segment is preallocated with zeros.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, IntEnum
from pathlib import Path
from typing import IO, Final, NamedTuple

import google_crc32c
from google.protobuf.message import DecodeError

from etcdscope.clients.etcd.disk_messages import has_field_overrun, parse, parse_strictly
from etcdscope.clients.etcd.proto import Message

_NAME: Final = re.compile(r"([0-9a-f]{1,16})-([0-9a-f]{1,16})\.wal")
_LENGTH_BYTES: Final = 8
_SECTOR_BYTES: Final = 512
# The end of a frame's length, and the start of an entry or a hard state.
_FRAME_START: Final = re.compile(rb"\x08(?<=\0\0\0\0[\0\x81-\x87]\x08)([\x02\x03])\x10")
_SEARCH_BYTES: Final = 2**20


class RecordType(IntEnum):
    IDENTITY = 1
    ENTRY = 2
    HARD_STATE = 3
    CRC = 4
    SNAPSHOT = 5


_MESSAGE_NAMES: Final[Mapping[int, str]] = {
    RecordType.IDENTITY: "Identity",
    RecordType.ENTRY: "Entry",
    RecordType.HARD_STATE: "HardState",
    RecordType.SNAPSHOT: "SnapshotMarker",
}


class WalFault(Enum):
    """Why a record cannot be read. The values continue "The record at byte N"."""

    CUT_OFF = "is longer than the rest of the file"
    TORN = "has a sector of zeros"
    OVERRUN = "has a field that is longer than the record"
    UNDECODABLE = "cannot be decoded"
    CHECKSUM = "has a wrong checksum"
    BROKEN_CHAIN = "does not continue the checksum of the records before it"


class WalSegment(NamedTuple):
    sequence: int
    first_index: int
    name: str
    path: Path


class WalError(Exception):
    """An unreadable WAL record. ``claimed_bytes`` is its length according to its frame."""

    def __init__(
        self, fault: WalFault, segment: WalSegment, offset: int, claimed_bytes: int = 0
    ) -> None:
        super().__init__(f"The record at byte {offset} of {segment.name} {fault.value}.")
        self.fault = fault
        self.segment = segment
        self.claimed_bytes = claimed_bytes

    @property
    def unfinished(self) -> bool:
        """Return whether etcd treats this as an interrupted write (io.ErrUnexpectedEOF)."""
        return self.fault in (WalFault.CUT_OFF, WalFault.TORN, WalFault.OVERRUN)


def segments_of(files: Mapping[str, Path]) -> list[WalSegment]:
    """Select the WAL segments from a mapping of file names to paths, oldest first."""
    return sorted(
        WalSegment(int(match[1], 16), int(match[2], 16), name, path)
        for name, path in files.items()
        if (match := _NAME.fullmatch(name))
    )


def segments_from(segments: Sequence[WalSegment], index: int) -> Sequence[WalSegment]:
    """Return the segments that etcd replays after a snapshot; none if the first is missing."""
    candidates = [
        position for position, segment in enumerate(segments) if segment.first_index <= index
    ]
    return segments[candidates[-1] :] if candidates else ()


class WalReader:
    """Iterates once over (type, message) of at least one segment. Errors: WalError, OSError.

    The message is None for an unknown type. ``segment`` and ``offset`` are the position after the
    last valid record.
    """

    def __init__(self, segments: Sequence[WalSegment]) -> None:
        self._segments = segments
        self._crc = 0
        self.segment = segments[0]
        self.offset = 0

    def __iter__(self) -> Iterator[tuple[int, Message]]:
        for segment in self._segments:
            self.segment, self.offset = segment, 0
            with segment.path.open("rb") as file:
                yield from self._records(file)

    def _records(self, file: IO[bytes]) -> Iterator[tuple[int, Message]]:
        file_bytes = os.fstat(file.fileno()).st_size
        while (length := file.read(_LENGTH_BYTES)) and length != bytes(_LENGTH_BYTES):
            if len(length) < _LENGTH_BYTES:
                raise WalError(WalFault.CUT_OFF, self.segment, self.offset)
            size = int.from_bytes(length[:7], "little")
            padded = size + (length[7] & 7 if length[7] & 0x80 else 0)
            if self.offset + _LENGTH_BYTES + padded > file_bytes:
                raise WalError(WalFault.CUT_OFF, self.segment, self.offset, padded)
            kind, message = self._decode(file.read(padded), size)
            self.offset += _LENGTH_BYTES + padded
            if kind != RecordType.CRC:
                yield kind, message

    def _decode(self, frame: bytes, size: int) -> tuple[int, Message]:
        try:
            record = parse_strictly("Record", frame[:size])
        except DecodeError:
            fault = (
                WalFault.OVERRUN
                if has_field_overrun("Record", frame[:size])
                else WalFault.UNDECODABLE
            )
            raise self._record_error(fault, frame) from None
        kind, data = record.type, record.data
        if kind == RecordType.CRC:
            if self._crc not in (0, record.crc):
                raise WalError(WalFault.BROKEN_CHAIN, self.segment, self.offset)
            self._crc = record.crc & 0xFFFFFFFF
            return kind, None
        self._crc = google_crc32c.extend(self._crc, data)
        if self._crc != record.crc & 0xFFFFFFFF:  # Go drops the higher bits of a uint32
            raise self._record_error(WalFault.CHECKSUM, frame)
        try:
            return kind, parse(_MESSAGE_NAMES[kind], data) if kind in _MESSAGE_NAMES else None
        except DecodeError:
            raise WalError(WalFault.UNDECODABLE, self.segment, self.offset) from None

    def _record_error(self, fault: WalFault, frame: bytes) -> WalError:
        """Return the error for a bad record: TORN if it looks like a torn write, else ``fault``.

        In the newest segment, a record is torn if its part of any disk sector is all zeros.
        """
        first = -((self.offset + _LENGTH_BYTES) % _SECTOR_BYTES)
        parts = (
            frame[max(position, 0) : position + _SECTOR_BYTES]
            for position in range(first, len(frame), _SECTOR_BYTES)
        )
        torn = self.segment == self._segments[-1] and any(p and not any(p) for p in parts)
        return WalError(WalFault.TORN if torn else fault, self.segment, self.offset, len(frame))


def has_later_writes(segment: WalSegment, offset: int) -> bool:
    """Return whether etcd went on writing after it had synced the bytes at ``offset``.

    A power cut can leave holes only in the last write. A write is entries, a hard state and an
    fsync, so another entry after those proves that a hole before them is later damage.
    """
    expected = [RecordType.ENTRY, RecordType.HARD_STATE, RecordType.ENTRY]
    with segment.path.open("rb") as file:
        file.seek(offset)
        while chunk := file.read(_SEARCH_BYTES):
            if chunk == bytes(len(chunk)):  # preallocated; comparing is far faster than searching
                continue
            for match in _FRAME_START.finditer(chunk):
                aligned = match.start() % _LENGTH_BYTES == 0
                if aligned and match[1][0] == expected[0]:
                    del expected[0]
                if not expected:
                    return True
    return False
