"""Finds a member's files in a data directory or in an archive of one."""

import os
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path, PurePosixPath
from typing import Final, NamedTuple

from etcdscope.clients.etcd.wal import segments_of
from etcdscope.inputs.errors import FileContentError
from etcdscope.inputs.packed import archive_files, temporary_copy
from etcdscope.inputs.paths import expand_path

DATABASE: Final = "db"
_MEMBER: Final = "member"
_FOLDERS: Final = ("wal", "snap")
_NO_DATA: Final = "it has neither member/wal nor member/snap; name etcd's --data-dir"
_NO_ARCHIVE: Final = (
    "it is not a data directory, or a tar or zip archive of one;"
    " check a snapshot with `etcdscope backup verify`"
)


class MemberFiles(NamedTuple):
    """The files of member/wal and member/snap by name. ``path``: as the user named it.

    ``data_dir``: the directory that holds `member`; "" in an archive.
    """

    path: str
    wal: Mapping[str, Path]
    snap: Mapping[str, Path]
    data_dir: str = ""
    emptied: bool = False

    def total_bytes(self) -> int:
        return sum(file.stat().st_size for file in (*self.wal.values(), *self.snap.values()))

    def in_use(self) -> bool:
        """Return whether etcd holds its lock on the WAL. Asking takes no lock."""
        for segment in segments_of(self.wal)[-1:]:
            with segment.path.open("rb") as file:
                try:
                    os.lockf(file.fileno(), os.F_TEST, 0)
                except OSError as error:  # other errors: the file system has no locks
                    return isinstance(error, BlockingIOError | PermissionError)
        return False


@contextmanager
def member_files(path: str, wal_dir: Path | None = None) -> Iterator[list[MemberFiles]]:
    """Yield the files of each member at a path; an archive may hold several. Errors: OSError."""
    with ExitStack() as stack:
        found = [_in_directory(path)] if expand_path(path).is_dir() else _in_archive(path, stack)
        if wal_dir:
            wal = {} if _is_absent(wal_dir) else _listing(wal_dir)
            found = [one._replace(wal=wal) for one in found]
        yield found


def _is_absent(path: Path) -> bool:
    """Unlike ``Path.exists``, this raises every other error."""
    try:
        path.stat()
    except FileNotFoundError:
        return True
    return False


def _is_data_file(name: str) -> bool:
    return name == DATABASE or (name.endswith((".wal", ".snap", ".snap.db")) and name[0] != ".")


def _listing(folder: Path) -> dict[str, Path]:
    files = {file.name: file for file in folder.iterdir() if _is_data_file(file.name)}
    for file in files.values():
        if not file.is_file():
            raise FileContentError(file, "it is not a regular file")
    return files


def _in_directory(path: str) -> MemberFiles:
    directory = expand_path(path).absolute()
    if directory.name not in (_MEMBER, *_FOLDERS) and _is_emptied(directory):
        return MemberFiles(path, {}, {}, str(directory), emptied=True)
    member = _member_folder(expand_path(path)).absolute()
    present = {entry.name for entry in member.iterdir()}
    wal, snap = (_listing(member / name) if name in present else {} for name in _FOLDERS)
    return MemberFiles(path, wal, snap, str(member.parent) if member.name == _MEMBER else "")


def _is_emptied(directory: Path) -> bool:
    """Data that was set aside, such as member.old, does not count."""
    return all(one.name.startswith(("lost+found", f"{_MEMBER}.")) for one in directory.iterdir())


def _member_folder(directory: Path) -> Path:
    """Accept the data directory, its `member`, and the folders in that."""
    names = {entry.name for entry in directory.iterdir()}
    if "member" in names:
        return directory / "member"
    if any(name in names and _listing(directory / name) for name in _FOLDERS):
        return directory
    if directory.resolve().name in _FOLDERS and _listing(directory):
        return directory.resolve().parent
    below = sorted(str(member.parent) for member in directory.glob("*/member"))
    raise FileContentError(directory, f"{_NO_DATA}, such as {below[0]}" if below else _NO_DATA)


def _in_archive(path: str, stack: ExitStack) -> list[MemberFiles]:
    """Unpack into files without a name, so that no path in the archive is ever written to."""
    folders = defaultdict[PurePosixPath, dict[str, Path]](dict)
    with expand_path(path).open("rb") as file, closing(archive_files(file, path)) as entries:
        for name, chunks in entries:
            entry = PurePosixPath(name)
            if entry.parent.name in _FOLDERS and _is_data_file(entry.name):
                folders[entry.parent][entry.name] = stack.enter_context(temporary_copy(chunks))
    members = sorted({folder.parent for folder in folders})
    if not members:
        raise FileContentError(path, _NO_ARCHIVE)
    return [
        MemberFiles(
            path if len(members) == 1 else f"{path}:{member}",
            folders[member / "wal"],
            folders[member / "snap"],
        )
        for member in members
    ]
