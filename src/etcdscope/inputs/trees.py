"""Walks the files of a folder or an archive, and of the archives in it, within fixed limits.

A path in an archive is only a label: nothing is ever created under that name.
"""

import os
import posixpath
import stat
import tarfile
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import partial
from io import BufferedReader, FileIO
from pathlib import Path
from typing import IO, Final, NamedTuple, cast
from zipfile import BadZipFile, ZipFile, ZipInfo

from etcdscope.inputs.errors import FileContentError, TemporarySpaceError, reason_of
from etcdscope.inputs.packed import (
    ARCHIVES,
    CHUNK_BYTES,
    HEAD_BYTES,
    ZIP_UNREADABLE,
    chunk_reader,
    decompressed_chunks,
    is_macos_metadata,
    packing_of,
    peek,
    reporting_damage,
    temporary_copy,
)

# Passes on the chunks of a named file, and shows how far they are read.
Progress = Callable[[Iterator[bytes], str], Iterator[bytes]]

MAX_UNPACKED_BYTES: Final = 32 * 2**30
MAX_ENTRIES: Final = 200_000
MAX_NESTING: Final = 3
# tarfile reads an extended header into memory, and zipfile the list of all entries.
_MAX_TAR_HEADER_BYTES, _MAX_ZIP_INDEX_BYTES = 2**20, 32 * 2**20
ARCHIVE_SUFFIXES: Final = (".zip", ".tar", ".tgz", ".tar.gz", ".tar.xz", ".tar.bz2", ".tar.zst")
_MAX_PATH_BYTES: Final = 4096
_BROKEN_LINK: Final = "it is a link to a file that does not exist"
_LINK_IN_ARCHIVE: Final = (
    "it is a link to a file that is not in the archive; pack the files themselves with `tar -h`"
)


class LimitError(FileContentError):
    """A folder or an archive is too large to search."""

    def __init__(self, path: str, excess: str) -> None:
        super().__init__(path, f"it has {excess}; name a folder with only etcd's logs instead")


class TreeFile(NamedTuple):
    """A regular file, decompressed. Read ``content``, if at all, before taking the next file."""

    path: str
    content: Iterator[bytes]


class TreeWalk:
    """The files below ``root``. ``unreadable`` says by path why something was left out."""

    def __init__(self, root: Path, progress: Progress) -> None:
        self._root, self._progress = root, progress
        self._entries = self._bytes = 0
        self.unreadable: dict[str, str] = {}

    def files(self) -> Iterator[TreeFile]:
        """Yield the files, with paths from the root. Errors: OSError, such as LimitError."""
        if self._root.is_dir():
            return self._with_inner_files(self._folder(), depth=0)
        return self._with_inner_files(self._root_archive(), depth=1)

    def has_one_file(self) -> bool:
        """Return whether the root, an intact archive, holds just one file that is no archive."""
        try:
            files = (file for file in self._root_archive() if not is_macos_metadata(file.path))
            if not (first := next(files, None)):
                return False
            head = next(decompressed_chunks(first.content, first.path), b"")
            is_plain = packing_of(head) not in ARCHIVES
            return is_plain and next(files, None) is None and not self.unreadable
        except OSError:
            return False

    def _root_archive(self) -> Iterator[TreeFile]:
        with self._root.open("rb") as file:
            is_zip = packing_of(file.read(HEAD_BYTES)) == "zip"
        if is_zip:
            return self._zip(self._root, "")
        content = self._progress(_read(self._root), str(self._root))
        return self._archive(decompressed_chunks(content, str(self._root)), "")

    def _with_inner_files(self, files: Iterable[TreeFile], depth: int) -> Iterator[TreeFile]:
        for file in files:
            if is_macos_metadata(file.path):
                continue
            try:
                yield from self._opened(file, depth)
            except (LimitError, TemporarySpaceError):
                raise
            except OSError as error:
                self.unreadable[file.path] = reason_of(error)

    def _opened(self, file: TreeFile, depth: int) -> Iterator[TreeFile]:
        """Yield the file itself, or the files in it if its content is an archive."""
        head, content = peek(file.content)
        if is_compressed := packing_of(head) not in ("", *ARCHIVES):
            head, content = peek(decompressed_chunks(content, file.path))
        if packing_of(head) in ARCHIVES:
            if depth == MAX_NESTING:
                raise LimitError(str(self._root), f"archives nested more than {MAX_NESTING} deep")
            yield from self._with_inner_files(self._archive(content, f"{file.path}/"), depth + 1)
        elif file.path.lower().endswith(ARCHIVE_SUFFIXES):
            self.unreadable[file.path] = "it is not an archive" if head else "it is empty"
        else:
            yield TreeFile(file.path, self._counted(content) if is_compressed else content)

    def _archive(self, chunks: Iterator[bytes], prefix: str) -> Iterator[TreeFile]:
        head, content = peek(chunks)
        if packing_of(head) == "zip":  # its index is at its end
            with temporary_copy(self._counted(content)) as copy:
                yield from self._zip(copy, prefix)
        else:
            yield from self._tar(content, prefix)

    def _counted(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            self._count(0, len(chunk))
            yield chunk

    def _count(self, entries: int, size_bytes: int = 0) -> None:
        self._entries += entries
        self._bytes += size_bytes
        if self._entries > MAX_ENTRIES:
            raise LimitError(str(self._root), f"more than {MAX_ENTRIES:,} entries")
        if self._bytes > MAX_UNPACKED_BYTES:
            raise LimitError(str(self._root), f"more than {MAX_UNPACKED_BYTES >> 30} GiB unpacked")

    def _folder(self) -> Iterator[TreeFile]:
        def skip(error: OSError) -> None:
            self.unreadable[os.path.relpath(error.filename, self._root)] = reason_of(error)

        root = self._root.resolve()
        for folder, subfolders, names in os.walk(self._root, onerror=skip):
            self._count(len(subfolders) + len(names))
            subfolders.sort()
            for path in (Path(folder, name) for name in sorted(names + subfolders)):
                label = str(path.relative_to(self._root))
                try:
                    mode = path.stat().st_mode
                except OSError as error:
                    is_broken = isinstance(error, FileNotFoundError)
                    self.unreadable[label] = _BROKEN_LINK if is_broken else reason_of(error)
                    continue
                if stat.S_ISREG(mode):
                    yield TreeFile(label, self._progress(_read(path), str(path)))
                elif stat.S_ISDIR(mode) and not path.resolve().is_relative_to(root):
                    self.unreadable[label] = "it is a link to a folder; name that folder too"

    def _note_links(self, links: Mapping[str, str], paths: Collection[str], prefix: str) -> None:
        """List the links that lead out of an archive. The target of any other is read anyway."""
        if not links:
            return
        present = {*paths, *links, *map(posixpath.dirname, paths)}
        for link, target in links.items():
            resolved = posixpath.normpath(posixpath.join(posixpath.dirname(link), target))
            if resolved.lstrip("/") not in present:
                self.unreadable[prefix + link] = _LINK_IN_ARCHIVE

    def _zip(self, path: Path, prefix: str) -> Iterator[TreeFile]:
        name = str(self._root)

        def content(archive: ZipFile, entry: ZipInfo) -> Iterator[bytes]:
            with reporting_damage(name, "zip"):
                if entry.header_offset < 0:
                    raise BadZipFile
                try:
                    yield from _chunks(archive.open(entry))
                except RuntimeError:
                    raise FileContentError(name, ZIP_UNREADABLE) from None

        with reporting_damage(name, "zip"), _ZipReader(FileIO(path)) as file:
            try:
                archive = ZipFile(file)
            except NotImplementedError:
                raise FileContentError(name, ZIP_UNREADABLE) from None
            entries = archive.infolist()
            self._count(len(entries), sum(entry.file_size for entry in entries))
            paths, links = list[str](), dict[str, str]()
            for entry in entries:
                label = entry.filename.replace("\\", "/")  # as PowerShell writes it
                paths.append(label.rstrip("/"))
                if stat.S_ISLNK(entry.external_attr >> 16):
                    target = next(content(archive, entry), b"")[:_MAX_PATH_BYTES]
                    links[label] = target.decode(errors="replace")
                elif not label.endswith("/"):
                    yield TreeFile(prefix + label, self._progress(content(archive, entry), ""))
            self._note_links(links, paths, prefix)

    def _tar(self, chunks: Iterator[bytes], prefix: str) -> Iterator[TreeFile]:
        name = str(self._root)

        def content(archive: tarfile.TarFile, entry: tarfile.TarInfo) -> Iterator[bytes]:
            with reporting_damage(name, "tar"):
                yield from _chunks(cast("IO[bytes]", archive.extractfile(entry)))

        paths, links = list[str](), dict[str, str]()
        stream = cast("IO[bytes]", _TarReader(chunks))
        with reporting_damage(name, "tar"), tarfile.TarFile(fileobj=stream) as archive:
            while entry := archive.next():
                vars(archive)["members"].clear()  # tarfile would keep every header
                self._count(1, max(entry.size, 0) + entry.offset_data - entry.offset)
                paths.append(label := entry.name.removeprefix("./")[-_MAX_PATH_BYTES:])
                if entry.isfile():
                    yield TreeFile(prefix + label, content(archive, entry))
                elif entry.issym() or entry.islnk():  # a hard link's target begins at the top
                    links[label] = "/" * entry.islnk() + entry.linkname[:_MAX_PATH_BYTES]
            # tarfile takes a damaged or missing header for the end, which has two blocks of zeros.
            if stream.read(HEAD_BYTES) != bytes(HEAD_BYTES):
                raise tarfile.ReadError
        for chunk in chunks:  # the checksum of a .tar.gz is at its very end
            self._count(0, len(chunk))
        self._note_links(links, paths, prefix)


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


class _ZipReader(BufferedReader):
    def read(self, size: int | None = -1, /) -> bytes:
        if size and size > _MAX_ZIP_INDEX_BYTES:
            raise LimitError(str(self.name), f"an index over {_MAX_ZIP_INDEX_BYTES >> 20} MiB")
        return super().read(size)


def _read(path: Path) -> Iterator[bytes]:
    yield from _chunks(path.open("rb"))


def _chunks(file: IO[bytes]) -> Iterator[bytes]:
    with file:
        yield from iter(partial(file.read, CHUNK_BYTES), b"")
