"""Unpacks gzip, zlib, bzip2, xz, zstd, zip and tar as a stream, by content and not by name."""

# ruff: noqa: PLC0415 - a plain file must not pay for importing the decompressors

from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from io import BufferedIOBase, BufferedReader
from os import PathLike, fspath
from pathlib import Path
from typing import IO, Final, TypeAlias

from etcdscope.inputs.chunks import CHUNK_BYTES, chunk_reader, chunks_of, peek
from etcdscope.inputs.errors import (
    TemporarySpaceError,
    UnsupportedPackingError,
    reporting_damage,
)
from etcdscope.inputs.paths import expand_path, usable_bytes

# Chooses a file in an archive by its first bytes.
Selector: TypeAlias = Callable[[bytes], bool]
ArchiveFile: TypeAlias = tuple[str, Iterator[bytes]]  # its path in the archive, and its content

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
    files, content = _opened(file, name)
    if files is None:
        yield from content
        return
    yield from _chosen(files, name, select)
    for _ in content:  # the checksum of a .tar.gz is at its very end
        pass


def archive_files(file: IO[bytes], name: str) -> Generator[ArchiveFile, None, None]:
    """Yield the regular files of a zip or tar archive; nothing for any other file.

    Read each content before taking the next file. Errors: as ``unpacked_chunks``.
    """
    files, _ = _opened(file, name)
    yield from files or ()


def _opened(file: IO[bytes], name: str) -> tuple[Iterator[ArchiveFile] | None, Iterator[bytes]]:
    """Return the files if this is an archive, and the decompressed stream; a zip has none."""
    head, content = peek(chunks_of(file))
    packing = packing_of(head)
    if packing in _UNSUPPORTED:
        raise UnsupportedPackingError(name, _UNSUPPORTED[packing])
    if packing not in ("", *ARCHIVES):
        head, content = peek(_without_layer(content, name, packing))
    if packing != "zip" and packing_of(head) != "tar":
        return None, content
    from etcdscope.inputs.archives import tar_entries, zip_entries

    if packing == "zip":
        entries, content = zip_entries(file, name), iter(())
    else:
        entries = tar_entries(content, name)
    files = (
        (entry.path, entry.content)
        for entry in entries
        if entry.content is not None and not is_macos_metadata(entry.path)
    )
    return files, content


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
        yield from chunks_of(_decompressed(chunk_reader(chunks), name, packing))


def is_archive(path: Path) -> bool:
    """Return whether a regular file is a zip or a tar, compressed or not. Errors: OSError."""
    with path.open("rb") as file:
        head = next(decompressed_chunks(chunks_of(file), fspath(path)), b"")
    return packing_of(head) in ARCHIVES


def _decompressed(file: BufferedReader, name: str, packing: str) -> BufferedIOBase:
    import bz2
    import gzip
    import lzma

    if packing == "gzip":
        return gzip.GzipFile(fileobj=file, mode="rb")
    if packing == "bzip2":
        return bz2.BZ2File(file)
    if packing == "xz":
        return lzma.LZMAFile(file)
    return chunk_reader(_from_zlib(file) if packing == "zlib" else _from_zstd(file, name))


def _from_zlib(file: BufferedReader) -> Iterator[bytes]:
    import zlib

    stream = zlib.decompressobj()
    while not stream.eof:
        data = stream.unconsumed_tail or file.read(CHUNK_BYTES)
        chunk = stream.decompress(data, CHUNK_BYTES)
        if not data and not chunk:
            raise EOFError
        yield chunk


def _from_zstd(file: BufferedReader, name: str) -> Iterator[bytes]:
    from etcdscope.inputs import zstd

    latest = deque[bytes](maxlen=2)  # these have the header of a frame that is refused

    def remember(chunk: bytes) -> bytes:
        latest.append(chunk)
        return chunk

    try:
        yield from chunks_of(zstd.ZstdFile(chunk_reader(map(remember, chunks_of(file)))))
    except zstd.ZstdError as error:
        if advice := _zstd_advice(str(error), b"".join(latest)):
            raise UnsupportedPackingError(name, advice) from None
        raise


def _zstd_advice(message: str, data: bytes) -> str:
    """Return how to unpack a frame with a dictionary or a window above 128 MiB; "" for damage."""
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
                return f"its zstd window is too large; unpack it with `zstd -d --long={window_log}`"
            if "Dictionary mismatch" in message and frame.dictionary_id:
                return "it needs a dictionary; unpack it with `zstd -d -D FILE`"
    return ""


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
