"""Walks the entries of a zip or a tar archive.

A path in an archive is only a label: nothing is ever created under that name.
"""

import stat
import tarfile
from collections.abc import Callable, Iterator
from typing import IO, Final, NamedTuple, TypeAlias, cast
from zipfile import BadZipFile, ZipFile, ZipInfo

from etcdscope.inputs.chunks import CHUNK_BYTES, chunk_reader, chunks_of
from etcdscope.inputs.errors import UnsupportedPackingError, reporting_damage

# Is told a number of entries and their unpacked bytes before they are read, and may raise.
Count: TypeAlias = Callable[[int, int], None]

# tarfile reads an extended header into memory, and zipfile the list of all entries.
_MAX_TAR_HEADER_BYTES, _MAX_ZIP_INDEX_BYTES = 2**20, 32 * 2**20
_MAX_PATH_BYTES: Final = 4096
_ZIP_UNREADABLE: Final = (
    "the zip archive is encrypted or uses an unknown method; unpack it with `unzip`"
)


class ArchiveEntry(NamedTuple):
    """Only a regular file has ``content``. Read it, if at all, before taking the next entry.

    ``link``: the target of a link. One that begins with a slash is relative to the archive's top.
    """

    path: str
    content: Iterator[bytes] | None = None
    link: str = ""


def zip_entries(
    file: IO[bytes], name: str, count: Count = lambda *_: None
) -> Iterator[ArchiveEntry]:
    """Yield the entries of a zip. Errors: OSError, such as FileContentError with ``name``."""
    if not file.seekable():
        raise UnsupportedPackingError(name, "a zip archive cannot be piped; name the file")

    def content(archive: ZipFile, entry: ZipInfo) -> Iterator[bytes]:
        with reporting_damage(name, "zip"):
            if entry.header_offset < 0:
                raise BadZipFile
            try:
                with archive.open(entry) as member:
                    yield from chunks_of(member)
            except RuntimeError:
                raise UnsupportedPackingError(name, _ZIP_UNREADABLE) from None

    with reporting_damage(name, "zip"):
        try:
            archive = ZipFile(cast("IO[bytes]", _ZipReader(file, name)))
        except NotImplementedError:
            raise UnsupportedPackingError(name, _ZIP_UNREADABLE) from None
    entries = archive.infolist()
    count(len(entries), sum(entry.file_size for entry in entries))
    for entry in entries:
        path = entry.filename.replace("\\", "/")  # as PowerShell writes it
        if stat.S_ISLNK(entry.external_attr >> 16):
            target = next(content(archive, entry), b"")[:_MAX_PATH_BYTES]
            yield ArchiveEntry(path, link=target.decode(errors="replace"))
        elif path.endswith("/"):
            yield ArchiveEntry(path.rstrip("/"))
        else:
            yield ArchiveEntry(path, content(archive, entry))


def tar_entries(
    chunks: Iterator[bytes], name: str, count: Count = lambda *_: None
) -> Iterator[ArchiveEntry]:
    """Yield the entries of a tar that is not compressed. Errors: as ``zip_entries``."""

    def content(archive: tarfile.TarFile, entry: tarfile.TarInfo) -> Iterator[bytes]:
        with reporting_damage(name, "tar"), cast("IO[bytes]", archive.extractfile(entry)) as member:
            yield from chunks_of(member)

    stream = cast("IO[bytes]", _TarReader(chunks))
    with reporting_damage(name, "tar"), tarfile.TarFile(fileobj=stream) as archive:
        while entry := archive.next():
            vars(archive)["members"].clear()  # tarfile would keep every header
            count(1, max(entry.size, 0) + entry.offset_data - entry.offset)
            path = entry.name.removeprefix("./")[-_MAX_PATH_BYTES:]
            if entry.issym() or entry.islnk():  # a hard link's target begins at the top
                yield ArchiveEntry(
                    path, link="/" * entry.islnk() + entry.linkname[:_MAX_PATH_BYTES]
                )
            else:
                yield ArchiveEntry(path, content(archive, entry) if entry.isfile() else None)
        # tarfile takes a damaged or missing header for the end, which has two blocks of zeros.
        if stream.read(tarfile.BLOCKSIZE) != bytes(tarfile.BLOCKSIZE):
            raise tarfile.ReadError
    for chunk in chunks:  # the checksum of a .tar.gz is at its very end
        count(0, len(chunk))


class _TarReader:
    """Lets tarfile skip forward in a stream. Its own stream mode copies each byte several times."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._file, self._position = chunk_reader(chunks), 0

    def tell(self) -> int:
        return self._position

    def read(self, size: int) -> bytes:
        if not 0 <= size <= _MAX_TAR_HEADER_BYTES:
            raise tarfile.ReadError
        data = self._file.read(size)
        self._position += len(data)
        return data

    def seek(self, position: int) -> None:
        while self._position != position:
            if not self.read(min(position - self._position, CHUNK_BYTES)):
                raise EOFError


class _ZipReader:
    """Limits what zipfile reads at once, which is its index."""

    def __init__(self, file: IO[bytes], name: str) -> None:
        self._file, self._name = file, name
        self.seek, self.tell, self.seekable = file.seek, file.tell, file.seekable

    def read(self, size: int = -1) -> bytes:
        if size > _MAX_ZIP_INDEX_BYTES:
            excess = f"an index over {_MAX_ZIP_INDEX_BYTES >> 20} MiB"
            raise UnsupportedPackingError(self._name, f"it has {excess}; unpack it with `unzip`")
        return self._file.read(size)
