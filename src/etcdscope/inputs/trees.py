"""Walks the files of a folder or an archive, and of the archives in it, within fixed limits."""

import os
import posixpath
import stat
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

from etcdscope.inputs.archives import ArchiveEntry, tar_entries, zip_entries
from etcdscope.inputs.chunks import chunks_of, peek
from etcdscope.inputs.errors import FileContentError, TemporarySpaceError, reason_of
from etcdscope.inputs.packed import (
    ARCHIVES,
    HEAD_BYTES,
    decompressed_chunks,
    is_macos_metadata,
    packing_of,
    temporary_copy,
)

# Passes on the chunks of a named file, and shows how far they are read.
Progress = Callable[[Iterator[bytes], str], Iterator[bytes]]

MAX_UNPACKED_BYTES: Final = 32 * 2**30
MAX_ENTRIES: Final = 200_000
MAX_NESTING: Final = 3
ARCHIVE_SUFFIXES: Final = (".zip", ".tar", ".tgz", ".tar.gz", ".tar.xz", ".tar.bz2", ".tar.zst")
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
            yield from self._files(tar_entries(content, str(self._root), self._count), prefix)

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

    def _zip(self, path: Path, prefix: str) -> Iterator[TreeFile]:
        with path.open("rb") as file:
            for one in self._files(zip_entries(file, str(self._root), self._count), prefix):
                yield one._replace(content=self._progress(one.content, ""))

    def _files(self, entries: Iterator[ArchiveEntry], prefix: str) -> Iterator[TreeFile]:
        """Yield the regular files of an archive, and list the links that lead out of it."""
        present, links = set[str](), dict[str, str]()
        for entry in entries:
            present |= {entry.path, posixpath.dirname(entry.path)}
            if entry.content is not None:
                yield TreeFile(prefix + entry.path, entry.content)
            elif entry.link:
                links[entry.path] = entry.link
        for link, target in links.items():
            resolved = posixpath.normpath(posixpath.join(posixpath.dirname(link), target))
            if resolved.lstrip("/") not in present:
                self.unreadable[prefix + link] = _LINK_IN_ARCHIVE


def _read(path: Path) -> Iterator[bytes]:
    with path.open("rb") as file:
        yield from chunks_of(file)
