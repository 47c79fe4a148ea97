"""The files of a host as a member's next start would see them, with its mounts and its user."""

import os
import stat
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from posixpath import dirname, join, normpath
from typing import Final, NamedTuple

from etcdscope.clients.etcd.start_settings import StartError

READ, WRITE, EXECUTE = 4, 2, 1
_MAX_LINKS: Final = 40  # as in Linux
_MAX_FILE_BYTES: Final = 4 << 20
_WRITTEN: Final = (".wal", "/snap/db", ".log")
_VERBS: Final = {READ: "read", WRITE: "write to", READ | WRITE: "write to", EXECUTE: "use"}

FileStamp = tuple[int, ...]


class FileUser(NamedTuple):
    """The user of a process. With ``uid`` 0, no permission is checked."""

    uid: int = 0
    groups: frozenset[int] = frozenset()


def stamp_of(path: str) -> FileStamp:
    """Return a value that changes with the content, owner or mode of a file."""
    try:
        found = os.lstat(path)
    except (OSError, ValueError):
        return ()
    # A member writes all the time. The entries of a directory count only if it ends in a dot.
    is_busy = not path.endswith("/.") if stat.S_ISDIR(found.st_mode) else path.endswith(_WRITTEN)
    return found.st_ino, found.st_mode, found.st_uid, found.st_gid, is_busy or found.st_ctime_ns


@dataclass(frozen=True)
class StartFiles:
    """Resolves paths below ``root``, where the kernel would follow links out of it.

    ``mounts``: where etcdscope finds each volume of a pod; "" for one that would be empty.
    ``read_only``: by directory, whether it is.
    ``stamps`` collects everything that was looked at, and is shared with copies.

    The methods raise PermissionError if etcdscope itself lacks a permission.
    """

    root: str
    cwd: str = "/"
    user: FileUser = field(default_factory=FileUser)
    mounts: Mapping[str, str] = field(default_factory=dict)
    read_only: Mapping[str, bool] = field(default_factory=dict)
    stamps: dict[str, FileStamp] = field(default_factory=dict)

    def find(self, path: str) -> str:
        """Return where etcdscope can open a file or directory; "" if it does not exist."""
        return self._walk(path)[0]

    def names(self, directory: str) -> list[str]:
        if not (found := self.find(directory)) or not Path(found).is_dir():
            return []
        self.stamps[f"{found}/."] = stamp_of(f"{found}/.")
        return sorted(entry.name for entry in Path(found).iterdir())

    def content(self, path: str) -> bytes | None:
        """Return a regular file, whoever may read it; None if there is none."""
        if not (found := self.find(path)) or not Path(found).is_file():
            return None
        with os.fdopen(os.open(found, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
            return file.read(_MAX_FILE_BYTES)

    def read(self, path: str, named_by: str) -> bytes:
        """Return a file that the start needs. Errors: StartError."""
        self.require(path, READ, named_by)
        if (content := self.content(path)) is None:
            raise StartError(f"{path} is not a file", f"Correct {named_by}.")
        return content

    def require(self, path: str, access: int, named_by: str) -> str:
        """Return where a file is, if the member may use it in this way. Errors: StartError."""
        found, barrier = self._walk(path)
        if not found:
            raise StartError(
                f"{path} does not exist" + (" in the pod" if self.mounts else ""),
                f"Put it back, or correct {named_by}.",
            )
        if barrier or not self._allows(found, access):
            raise StartError(
                f"its user (uid {self.user.uid}) may not {_VERBS[access]} {path}",
                f"Correct the owner or the mode of {barrier or path}.",
            )
        rule = _nearest(normpath(join(self.cwd, path)), self.read_only)
        if access & WRITE and self.read_only.get(rule):
            raise StartError(
                f"{path} would be read-only",
                "Remove readOnly from its volume."
                if self.mounts
                else f"Add {path} to ReadWritePaths of the unit.",
            )
        return found

    def _walk(self, path: str) -> tuple[str, str]:
        """Return the outer path or "", and the first directory that the user may not enter."""
        parts = join(self.cwd, path).split("/")[::-1]
        current, barrier, links = "/", "", 0
        while parts:
            if (part := parts.pop()) in ("", "."):
                continue
            inner = dirname(current) if part == ".." else join(current, part)
            is_above = any(mount.startswith(f"{inner}/") for mount in self.mounts)
            if is_above and not self.mounts.get(_nearest(inner, self.mounts)):
                current = inner  # the runtime creates the directories above a volume
                continue
            outer = self._outer(inner)
            try:
                mode = os.lstat(outer).st_mode
            except PermissionError:
                raise
            except (OSError, ValueError):
                mode = 0
            self.stamps[outer] = stamp_of(outer)
            if not mode or links > _MAX_LINKS:
                return "", barrier
            if stat.S_ISLNK(mode):
                links += 1
                parts += join(current, str(Path(outer).readlink())).split("/")[::-1]
                current = "/"
                continue
            if any(parts) and not self._allows(outer, EXECUTE):
                barrier = barrier or inner
            current = inner
        return self._outer(current), barrier

    def _outer(self, path: str) -> str:
        if not (above := _nearest(path, self.mounts)):
            return self.root + path
        return self.mounts[above] and self.mounts[above] + path.removeprefix(above.rstrip("/"))

    def _allows(self, outer: str, access: int) -> bool:
        found = Path(outer).stat()
        if self.user.uid == 0:
            return access != EXECUTE or stat.S_ISDIR(found.st_mode) or bool(found.st_mode & 0o111)
        if found.st_uid == self.user.uid:
            return found.st_mode >> 6 & access == access
        with suppress(OSError):  # the mode shows only the most that an access list may allow
            os.getxattr(outer, "system.posix_acl_access")
            return (found.st_mode >> 3 | found.st_mode) & access == access
        return found.st_mode >> (3 if found.st_gid in self.user.groups else 0) & access == access


def _nearest(path: str, directories: Iterable[str]) -> str:
    """Return the longest of the directories that is the path or contains it; "" if none does."""
    above = (one for one in directories if f"{path}/".startswith(f"{one.rstrip('/')}/"))
    return max(above, key=len, default="")
