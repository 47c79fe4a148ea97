r"""Recordings: evaluations in one file, which ``replay`` evaluates again with the same result.

::

    \x89etcdscope\r\n\x1a            12 bytes that reveal a conversion as text
    block*                           first the header, at the end of a complete recording the end

    block = "\xf5BLK" kind:u8 length:u32 crc32:u32 payload     (little endian)

Kinds: ``H`` msgpack header (format, version, cluster, began), ``F`` a frame of evaluations
(``codec``), ``E`` msgpack end (number of evaluations). Damaged blocks are skipped, and a truncated
file is read to its end.
"""

import os
import struct
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Final, Self
from zlib import crc32

import msgspec

from etcdscope import __version__
from etcdscope.agent.store.codec import FrameError, FrameTally, decode, encode, frames
from etcdscope.inputs.packed import unpacked_path
from etcdscope.model.protocols import Evaluation, StoreError

FORMAT: Final = 8
_MAGIC: Final = b"\x89etcdscope\r\n"
_MARK: Final = b"\xf5BLK"
_HEAD: Final = struct.Struct("<4sBII")
_HEADER, _FRAME, _END = b"HFE"
_MOST_BYTES: Final = 64 * 2**20  # of a block
_SPAN: Final = 2.0  # seconds in a frame: the maximum loss if the process is killed
_SEARCH: Final = 2**20


class RecordingError(StoreError):
    """The file is not a recording, or cannot be read."""


class RecordingHeader(msgspec.Struct, omit_defaults=True):
    """The header of a recording."""

    format: int
    written_by: str = ""
    cluster: str = ""
    began: float = 0.0


class _End(msgspec.Struct, omit_defaults=True):
    evaluations: int | None = None
    sweeps: int | None = None  # the same number, in some recordings of format 1


class Recorder:
    """Writes a recording and replaces an existing file.

    Errors: ``StoreError`` on opening. A later failure ends the recording and sets ``error``.
    ``cluster`` may be set until the first frame is written.
    """

    def __init__(
        self,
        path: Path,
        cluster: str,
    ) -> None:
        self.error = ""
        self._path = path
        self.cluster = cluster
        self._waiting: list[Evaluation] = []
        self._begun = False
        self._evaluations = 0
        try:
            path.touch(0o600)  # as the history: it has names of keys and hosts
            self._file: IO[bytes] = path.open("wb", buffering=0)
        except OSError as error:
            raise StoreError(f"{path} cannot be written: {error.strerror}") from error
        self._put(_MAGIC)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def append(self, evaluation: Evaluation) -> None:
        """Add one evaluation; a frame is written every two seconds."""
        if self.error:
            return
        self._waiting.append(evaluation)
        if not 0 <= evaluation.now - self._waiting[0].now < _SPAN:
            self._flush()

    def close(self) -> None:
        """Write the remaining frame and the end."""
        if not self._file.closed:
            self._flush()
            self._write(_END, msgspec.msgpack.encode(_End(self._evaluations)))
            self._file.close()

    def _flush(self) -> None:
        if not self._begun:
            self._begun = True
            began = self._waiting[0].now if self._waiting else 0.0
            header = RecordingHeader(FORMAT, __version__, self.cluster, began)
            self._write(_HEADER, msgspec.msgpack.encode(header))
        for batch in frames(self._waiting):
            self._write(_FRAME, encode(batch))
            self._evaluations += len(batch)
        self._waiting = []

    def _write(self, kind: int, payload: bytes) -> None:
        self._put(_packed_block(kind, payload))

    def _put(self, data: bytes) -> None:
        while data and not self.error:  # unbuffered writes may be partial
            try:
                written = self._file.write(data) or 0
            except OSError as error:
                self.error = f"recording to {self._path} stopped: {error.strerror}"
                return
            data = data[written:]


def whole_recording(cluster: str, began: float, encoded: Iterable[bytes], count: int) -> bytes:
    """Return a recording of encoded frames, which have ``count`` evaluations."""
    header = RecordingHeader(FORMAT, __version__, cluster, began)
    blocks = (
        _packed_block(_HEADER, msgspec.msgpack.encode(header)),
        *(_packed_block(_FRAME, frame) for frame in encoded),
        _packed_block(_END, msgspec.msgpack.encode(_End(count))),
    )
    return _MAGIC + b"".join(blocks)


def _packed_block(kind: int, payload: bytes) -> bytes:
    return _HEAD.pack(_MARK, kind, len(payload), crc32(payload)) + payload


@dataclass(slots=True)
class Loss:
    """The unreadable parts of a recording, complete after reading all of it."""

    bytes: int = 0
    frames: int = 0
    cut_off: bool = False  # no end block: the writer was killed, or the file is truncated
    missing_evaluations: int = 0  # compared with the end block
    tally: FrameTally = field(default_factory=FrameTally)

    def __str__(self) -> str:
        parts = []
        if self.bytes:
            parts.append(f"{self.bytes} bytes are damaged")
        if self.frames:
            parts.append(f"{self.frames} frames cannot be read")
        if self.missing_evaluations:
            parts.append(f"{self.missing_evaluations} evaluations are missing")
        if self.cut_off:
            parts.append("the recording was interrupted, its last seconds may be missing")
        if text := str(self.tally):
            parts.append(f"skipped: {text}")
        return "; ".join(parts)


class Recording:
    """The evaluations of a recording in their original order; ``loss``: what could not be read."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.loss = Loss()
        with _opened(path) as file:
            if file.read(len(_MAGIC)) != _MAGIC:
                raise RecordingError(f"{path} is not a recording of etcdscope")
            self.header = _header(path, *next(self._blocks(file), (0, b"")))

    def __iter__(self) -> Iterator[Evaluation]:
        self.loss = Loss()
        read = 0
        ended: int | None = None
        with _opened(self.path) as file:
            file.seek(len(_MAGIC))
            for kind, payload in self._blocks(file):
                if kind == _FRAME:
                    evaluations = self._evaluations(payload)
                    read += len(evaluations)
                    yield from evaluations
                elif kind == _END:
                    ended = _total(payload)
        self.loss.cut_off = ended is None
        self.loss.missing_evaluations = max((ended or 0) - read, 0)

    def _evaluations(self, payload: bytes) -> list[Evaluation]:
        try:
            return decode(payload, self.loss.tally)
        except FrameError:
            self.loss.frames += 1
            return []

    def _blocks(self, file: IO[bytes]) -> Iterator[tuple[int, bytes]]:
        """Yield the intact blocks and skip everything else."""
        size = os.fstat(file.fileno()).st_size
        while True:
            start = file.tell()
            head = file.read(_HEAD.size)
            if not head:
                return
            if (block := _block(file, head, size)) is not None:
                yield block
                continue
            after = _next_mark(file, start + 1)
            self.loss.bytes += after - start
            file.seek(after)


@contextmanager
def _opened(path: Path) -> Iterator[IO[bytes]]:
    with (
        unpacked_path(path, lambda head: head.startswith(_MAGIC)) as plain,
        plain.open("rb") as file,
    ):
        yield file


def _block(file: IO[bytes], head: bytes, size: int) -> tuple[int, bytes] | None:
    if len(head) < _HEAD.size:
        return None
    mark, kind, length, crc = _HEAD.unpack(head)
    if mark != _MARK or length > min(_MOST_BYTES, size):
        return None
    payload = file.read(length)
    return (kind, payload) if len(payload) == length and crc32(payload) == crc else None


def _next_mark(file: IO[bytes], start: int) -> int:
    """Return the position of the next mark, or the end of the file."""
    file.seek(start)
    before = b""
    while chunk := file.read(_SEARCH):
        at = (before + chunk).find(_MARK)
        if at >= 0:
            return start - len(before) + at
        start += len(chunk)
        before = chunk[-(len(_MARK) - 1) :]
    return start


def _header(path: Path, kind: int, payload: bytes) -> RecordingHeader:
    try:
        header = msgspec.msgpack.decode(payload, type=RecordingHeader)
    except (ValueError, RecursionError):
        header = None
    if kind != _HEADER or header is None:
        raise RecordingError(f"the header of {path} is truncated or damaged")
    if not 1 <= header.format <= FORMAT:
        raise RecordingError(
            f"etcdscope {header.written_by} wrote {path} in format {header.format}, "
            f"this version reads up to {FORMAT}: update etcdscope"
        )
    return header


def _total(payload: bytes) -> int | None:
    try:
        end = msgspec.msgpack.decode(payload, type=_End)
    except (ValueError, RecursionError):
        return None
    return end.sweeps if end.evaluations is None else end.evaluations


def open_recording(path: Path) -> Recording:
    try:
        if not path.is_file():
            raise RecordingError(
                f"{path} is not a file" if path.exists() else f"{path} does not exist"
            )
        return Recording(path)
    except OSError as error:
        raise RecordingError(f"{path} cannot be read: {error.strerror}") from error
