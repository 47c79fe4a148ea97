"""Unpacks gzip, zlib, bzip2, xz, zstd, zip and tar as a stream, by content and not by name."""

# ruff: noqa: PLC0415 - a plain file must not pay for importing the decompressors

from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from io import BufferedIOBase, BufferedReader, RawIOBase
from itertools import chain
from os import PathLike, fspath
from pathlib import Path
from typing import IO, TYPE_CHECKING, Final, TypeAlias

from etcdscope.inputs.errors import FileContentError, TemporarySpaceError, UnsupportedPackingError
from etcdscope.inputs.paths import expand_path, usable_bytes

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

# Chooses a file in an archive by its first bytes.
Selector: TypeAlias = Callable[[bytes], bool]
ArchiveFile: TypeAlias = tuple[str, Iterator[bytes]]  # its path in the archive, and its content

CHUNK_BYTES: Final = 2**18  # fits the cache of a CPU
HEAD_BYTES: Final = 512  # one tar header
ARCHIVES: Final = ("zip", "tar")
_MAX_COMPRESSIONS: Final = 3
_MAGIC: Final = {
    b"\x1f\x8b": "gzip",
    b"\xfd7zXZ\0": "xz",
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\x50\x2a\x4d\x18": "zstd",  # pzstd begins with a skippable frame
    b"PK\x03\x04": "zip",
    b"PK\x05\x06": "zip",
    b"\x04\x22\x4d\x18": "lz4",
    b"7z\xbc\xaf\x27\x1c": "7z",
    b"Rar!\x1a\x07": "rar",
    b"age-encryption.org/": "age",
    b"-----BEGIN AGE ENCRYPTED": "age",
    b"-----BEGIN PGP MESSAGE": "gpg",
    b"Salted__": "openssl",
}
_UNSUPPORTED: Final = {
    "lz4": "it is packed with lz4; unpack it with `lz4 -d`",
    "7z": "it is a 7z archive; unpack it with `7z x`",
    "rar": "it is a rar archive; unpack it with `unrar x`",
    "age": "it is encrypted; decrypt it with `age -d`. A bundle of Talos is encrypted for its"
    " vendor: collect it with `talosctl support --no-encryption`",
    "gpg": "it is encrypted; decrypt it with `gpg -d`",
    "openssl": "it is encrypted; decrypt it with `openssl enc -d`",
}
_XZ_OPTIONS: Final = "it uses a filter of a newer xz; unpack it with `xz -d`"
ZIP_UNREADABLE: Final = (
    "the zip archive is encrypted or uses an unknown method; unpack it with `unzip`"
)
_ZSTD_SINGLE_SEGMENT: Final = 0x20
_ZSTD_LONG_WINDOW_LOGS: Final = range(28, 32)


def packing_of(head: bytes) -> str:
    """Name the packing of a file from its first ``HEAD_BYTES``; empty for a plain file."""
    if head[:3] == b"BZh" and head[4:10] in (b"1AY&SY", b"\x17rE8P\x90"):
        return "bzip2"
    if head[257:265] in (b"ustar\x0000", b"ustar  \0"):
        return "tar"
    if _is_zlib(head):
        return "zlib"
    return next((name for magic, name in _MAGIC.items() if head.startswith(magic)), "")


def _is_zlib(head: bytes) -> bool:
    """Its two bytes of header could also begin a text, so the rest must be binary."""
    has_header = head[:2] in (b"x\x01", b"x\x5e", b"x\x9c", b"x\xda")
    return has_header and any(octet < ord("\t") for octet in head[2:HEAD_BYTES])


@contextmanager
def open_unpacked(
    path: str | PathLike[str], select: Selector | None = None
) -> Iterator[BufferedReader]:
    """Open a plain or packed file for sequential reading. Errors: as ``unpacked_chunks``."""
    with (
        expand_path(path).open("rb") as file,
        closing(unpacked_chunks(file, fspath(path), select)) as chunks,
    ):
        yield chunk_reader(chunks)


@contextmanager
def unpacked_path(path: Path, select: Selector) -> Iterator[Path]:
    """Yield a path for random access: the file itself, or a temporary unpacked copy.

    The copy is empty if ``select`` rejects the content. Errors: as ``unpacked_chunks``.
    """
    with path.open("rb") as file:
        if file.seekable() and not packing_of(file.peek(HEAD_BYTES)):
            yield path
            return
        with closing(unpacked_chunks(file, fspath(path), select)) as chunks:
            head, content = peek(chunks)
            with temporary_copy(content if select(head) else ()) as copy:
                yield copy


@contextmanager
def temporary_copy(chunks: Iterable[bytes]) -> Iterator[Path]:
    """Write a file in $TMPDIR that has no name, so that not even SIGKILL leaves secrets behind.

    Errors: OSError, also before the file system is full: etcd may use the same one.
    """
    from tempfile import TemporaryFile

    with TemporaryFile() as file:
        for chunk in chunks:
            write_temporary(file, chunk)
        file.seek(0)
        yield Path(f"/dev/fd/{file.fileno()}")


def write_temporary(file: IO[bytes], data: bytes) -> int:
    """Write to a file in $TMPDIR. Errors: as ``temporary_copy``."""
    from tempfile import gettempdir

    if usable_bytes(gettempdir()) < len(data):
        raise TemporarySpaceError(gettempdir())
    return file.write(data)


def unpacked_chunks(
    file: IO[bytes], name: str, select: Selector | None = None
) -> Generator[bytes, None, None]:
    """Yield the content of an open file or pipe, ``CHUNK_BYTES`` at a time.

    Of an archive, this reads the first file that ``select`` accepts, or else its only file.
    Errors: OSError; FileContentError if the packing is damaged or not supported.
    """
    head, content = peek(_chunks(file))
    packing = packing_of(head)
    if not packing:
        yield from content
        return
    if packing in _UNSUPPORTED:
        raise UnsupportedPackingError(name, _UNSUPPORTED[packing])
    with reporting_damage(name, packing):
        if packing == "zip":
            with _zip_files(file, name) as files:
                yield from _chosen(files, name, select)
            return
        if packing != "tar":
            head, content = peek(_chunks(_decompressed(chunk_reader(content), packing)))
        if packing_of(head) != "tar":
            yield from content
            return
        with _tar_files(content) as files:
            yield from _chosen(files, name, select)


def archive_files(file: IO[bytes], name: str) -> Generator[ArchiveFile, None, None]:
    """Yield the regular files of a zip or tar archive; nothing for any other file.

    Read each content before taking the next file. Errors: as ``unpacked_chunks``.
    """
    head, content = peek(_chunks(file))
    packing = packing_of(head)
    if packing in _UNSUPPORTED:
        raise UnsupportedPackingError(name, _UNSUPPORTED[packing])

    def checked(chunks: Iterator[bytes]) -> Iterator[bytes]:
        with reporting_damage(name, packing):
            yield from chunks

    with reporting_damage(name, packing):
        if packing not in ("", "zip", "tar"):
            head, content = peek(_chunks(_decompressed(chunk_reader(content), packing)))
        if packing == "zip" or packing_of(head) == "tar":
            with _zip_files(file, name) if packing == "zip" else _tar_files(content) as files:
                yield from ((path, checked(chunks)) for path, chunks in files)


def decompressed_chunks(chunks: Iterator[bytes], name: str) -> Iterator[bytes]:
    """Undo each layer of compression, but leave an archive as it is.

    Errors: as ``unpacked_chunks``.
    """
    for _ in range(_MAX_COMPRESSIONS + 1):
        head, chunks = peek(chunks)
        packing = packing_of(head)
        if packing in _UNSUPPORTED:
            raise UnsupportedPackingError(name, _UNSUPPORTED[packing])
        if packing in ("", *ARCHIVES):
            yield from chunks
            return
        chunks = _without_layer(chunks, name, packing)
    raise UnsupportedPackingError(name, f"it is compressed more than {_MAX_COMPRESSIONS} times")


def _without_layer(chunks: Iterator[bytes], name: str, packing: str) -> Iterator[bytes]:
    with reporting_damage(name, packing):
        yield from _chunks(_decompressed(chunk_reader(chunks), packing))


def is_archive(path: Path) -> bool:
    """Return whether a regular file is a zip or a tar, compressed or not. Errors: OSError."""
    with path.open("rb") as file:
        head = next(decompressed_chunks(_chunks(file), fspath(path)), b"")
    return packing_of(head) in ARCHIVES


def chunk_reader(chunks: Iterable[bytes]) -> BufferedReader:
    """Return a file object that reads from the chunks."""
    return BufferedReader(_ChunkStream(chunks))


class _ChunkStream(RawIOBase):
    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks = filter(None, chunks)
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: "WriteableBuffer") -> int:
        target = memoryview(buffer)
        source = self._rest or memoryview(next(self._chunks, b""))
        size = min(len(target), len(source))
        target[:size], self._rest = source[:size], source[size:]
        return size


def _chunks(file: IO[bytes] | BufferedIOBase) -> Iterator[bytes]:
    return iter(partial(file.read, CHUNK_BYTES), b"")


def peek(chunks: Iterator[bytes]) -> tuple[bytes, Iterator[bytes]]:
    """Return the first chunk, and all chunks including the first."""
    first = next(chunks, b"")
    return first, chain([first] if first else [], chunks)


class _DecoderLimitError(Exception):
    """The data may be intact. The message says which command unpacks it."""


@contextmanager
def reporting_damage(name: str, packing: str) -> Iterator[None]:
    """Turn the errors of the decompressors and archive readers into FileContentError."""
    import zlib
    from lzma import LZMAError
    from tarfile import TarError
    from zipfile import BadZipFile

    try:
        yield
    except _DecoderLimitError as error:
        raise UnsupportedPackingError(name, str(error)) from None
    except (OSError, EOFError, zlib.error, LZMAError, TarError, BadZipFile, UnicodeError) as error:
        if isinstance(error, LZMAError) and "unsupported" in str(error).lower():
            raise UnsupportedPackingError(name, _XZ_OPTIONS) from None
        if isinstance(error, OSError) and error.errno:  # gzip and bz2 raise theirs without one
            raise
        raise FileContentError(name, f"its {packing} data is truncated or damaged") from None


def _decompressed(file: BufferedReader, packing: str) -> BufferedIOBase:
    import bz2
    import gzip
    import lzma

    if packing == "gzip":
        return gzip.GzipFile(fileobj=file, mode="rb")
    if packing == "bzip2":
        return bz2.BZ2File(file)
    if packing == "xz":
        return lzma.LZMAFile(file)
    return chunk_reader(_from_zlib(file) if packing == "zlib" else _from_zstd(file))


def _from_zlib(file: BufferedReader) -> Iterator[bytes]:
    import zlib

    stream = zlib.decompressobj()
    while not stream.eof:
        data = stream.unconsumed_tail or file.read(CHUNK_BYTES)
        chunk = stream.decompress(data, CHUNK_BYTES)
        if not data and not chunk:
            raise EOFError
        yield chunk


def _from_zstd(file: BufferedReader) -> Iterator[bytes]:
    from etcdscope.inputs import zstd

    latest = deque[bytes](maxlen=2)  # these have the header of a frame that is refused

    def remember(chunk: bytes) -> bytes:
        latest.append(chunk)
        return chunk

    try:
        yield from _chunks(zstd.ZstdFile(chunk_reader(map(remember, _chunks(file)))))
    except zstd.ZstdError as error:
        raise _zstd_failure(str(error), b"".join(latest)) from None


def _zstd_failure(message: str, data: bytes) -> Exception:
    """Tell damage from a frame that needs a dictionary, or a window above the usual 128 MiB."""
    from etcdscope.inputs import zstd

    for header in data.split(zstd.MAGIC)[1:]:
        with suppress(zstd.ZstdError):  # also for a window that no zstd supports
            frame = zstd.get_frame_info(zstd.MAGIC + header)
            # RFC 8878, 3.1.1.1: a single segment is its own window, and others have a descriptor.
            if header[0] & _ZSTD_SINGLE_SEGMENT:
                window_log = ((frame.decompressed_size or 1) - 1).bit_length()
            else:
                window_log = 10 + (header[1] + 7) // 8
            if "too much memory" in message and window_log in _ZSTD_LONG_WINDOW_LOGS:
                command = f"zstd -d --long={window_log}"
                return _DecoderLimitError(
                    f"its zstd window is too large; unpack it with `{command}`"
                )
            if "Dictionary mismatch" in message and frame.dictionary_id:
                return _DecoderLimitError("it needs a dictionary; unpack it with `zstd -d -D FILE`")
    return EOFError()


@contextmanager
def _zip_files(file: IO[bytes], name: str) -> Iterator[Iterator[ArchiveFile]]:
    from zipfile import BadZipFile, ZipFile

    if not file.seekable():
        raise UnsupportedPackingError(name, "a zip archive cannot be piped; name the file")

    def members(archive: ZipFile) -> Iterator[ArchiveFile]:
        for entry in archive.infolist():
            if entry.header_offset < 0:
                raise BadZipFile
            if not entry.filename.endswith("/") and not is_macos_metadata(entry.filename):
                with archive.open(entry) as member:
                    yield entry.filename, _chunks(member)

    try:
        with ZipFile(file) as archive:
            yield members(archive)
    except RuntimeError:
        raise UnsupportedPackingError(name, ZIP_UNREADABLE) from None


@contextmanager
def _tar_files(content: Iterator[bytes]) -> Iterator[Iterator[ArchiveFile]]:
    import tarfile

    with tarfile.open(fileobj=chunk_reader(content), mode="r|") as archive:
        files = (
            (entry.name, archive.extractfile(entry))
            for entry in archive
            if entry.isfile() and not is_macos_metadata(entry.name)
        )
        yield ((path, _chunks(file)) for path, file in files if file)
    for _ in content:  # the checksum of a .tar.gz is at its very end
        pass


def is_macos_metadata(name: str) -> bool:
    return name.rpartition("/")[2].startswith(("._", ".DS_Store"))


def _chosen(members: Iterator[ArchiveFile], name: str, select: Selector | None) -> Iterator[bytes]:
    """Yield the content of one file of an archive; nothing if ``select`` accepts none."""
    for head, content in (peek(chunks) for _, chunks in members):
        if select is None or select(head):
            yield from content
            break
    if select is None and next(members, None) is not None:
        raise UnsupportedPackingError(name, "the archive holds several files; unpack it first")
