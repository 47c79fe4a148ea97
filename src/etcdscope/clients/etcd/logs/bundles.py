"""Finds etcd's files in support bundles, and puts each member's logs in order.

An archive can be read only once, and has current.log before previous.log. So etcd's files are
copied into one temporary file, which has no name.
"""

import os
import posixpath
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import chain
from tempfile import TemporaryFile
from typing import IO, Final, NamedTuple

from etcdscope.clients.etcd.logs.contents import ContentKind, EtcdContent, etcd_content
from etcdscope.clients.etcd.logs.layouts import (
    Location,
    container_at,
    is_named_like_etcd_log,
    may_be_of_etcd,
    member_of,
    platform_at,
)
from etcdscope.inputs.chunks import CHUNK_BYTES, peek
from etcdscope.inputs.errors import FileContentError, TemporarySpaceError, reason_of
from etcdscope.inputs.packed import write_temporary
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.trees import LimitError, Progress, TreeFile, TreeWalk

MAX_ETCD_BYTES: Final = 4 * 2**30
MAX_ETCD_FILES: Final = 500
_HEAD_BYTES: Final = 4096
_DATA_FILE: Final = "member/snap/db"
_NO_LOG: Final = "no log of etcd was found in it. "
_COLLECT_AGAIN: Final = "Collect the bundle from a control-plane node, or name the log file itself"
_IS_DATA: Final = "it has etcd's data, but no log; check the data with `etcdscope inspect`"
_NO_LINE: Final = "no line in it looks like etcd's; name the file to have it read"


class BundleFile(NamedTuple):
    """One of etcd's files. ``extent`` is its place in the temporary file."""

    path: str
    kind: ContentKind
    location: Location
    began: str
    head: bytes
    extent: range


class Bundle:
    """The files of one etcd cluster. ``skipped`` says by path why others were not read."""

    def __init__(self, copies: IO[bytes]) -> None:
        self._copies = copies
        self.files: list[BundleFile] = []
        self.skipped: dict[str, str] = {}
        self.platform = ""
        self._has_data = False
        # The files that only their path shows to be etcd's logs: their member, and what they hold.
        self._blank: dict[str, tuple[str, str]] = {}

    def logs(self) -> dict[str, Iterator[bytes]]:
        """Return each member's log files as one text, oldest first."""
        return self._texts((file.location.member, file) for file in self._of_kind("log"))

    def statuses(self) -> dict[str, Iterator[bytes]]:
        """Return the metrics by file, and the outputs of etcdctl by folder.

        Settings join the nearest outputs, so that they are compared with the member list.
        """
        outputs = [(_folder_of(file.path), file) for file in self._of_kind("output")]
        settings = [
            (_nearest(file.path, outputs) or file.path, file) for file in self._of_kind("settings")
        ]
        metrics = [(file.path, file) for file in self._of_kind("metrics")]
        return self._texts(outputs + settings + metrics)

    def _of_kind(self, kind: ContentKind) -> list[BundleFile]:
        return [file for file in self.files if file.kind == kind]

    def _texts(self, files: Iterable[tuple[str, BundleFile]]) -> dict[str, Iterator[bytes]]:
        by_name = defaultdict[str, list[Iterator[bytes]]](list)
        for name, file in files:
            by_name[name].append(self._text(file.extent))
        return {name: chain(*texts) for name, texts in by_name.items()}

    def _text(self, extent: range) -> Iterator[bytes]:
        chunk = b""
        for start in extent[::CHUNK_BYTES]:
            chunk = os.pread(self._copies.fileno(), min(CHUNK_BYTES, extent.stop - start), start)
            yield chunk
        if not chunk.endswith(b"\n"):
            yield b"\n"

    def search(self, names: Sequence[str], progress: Progress) -> None:
        """Copy etcd's files from these folders and archives. Errors: OSError."""
        for name in names:
            self._search_one(name, f"{name.rstrip('/')}/" if len(names) > 1 else "", progress)
        self._copies.flush()
        self.files = sorted(
            _without_copies(self._of_one_cluster()),
            key=lambda file: (file.kind, file.location.member, file.began or "~", file.path),
        )
        members = {file.location.member for file in self._of_kind("log")}
        blank = {path: why for path, (member, why) in self._blank.items() if member not in members}
        self.skipped = dict(sorted((self.skipped | blank).items()))
        if self.files == self._of_kind("settings"):
            unread = (f"{path} was not read: {why}" for path, why in self.skipped.items())
            reason = _IS_DATA if self._has_data else _NO_LOG + next(unread, _COLLECT_AGAIN)
            raise FileContentError(names[0], reason)

    def _search_one(self, name: str, prefix: str, progress: Progress) -> None:
        root = expand_path(name)
        walk, absolute = TreeWalk(root, progress), root.resolve()
        for file in walk.files():
            path = _printable(file.path)
            self._has_data |= path.endswith(_DATA_FILE)
            try:
                self._examine(file._replace(path=prefix + path), f"{absolute}/{path}", name)
            except (LimitError, TemporarySpaceError):
                raise
            except OSError as error:
                walk.unreadable[path] = reason_of(error)
        self.skipped |= {
            prefix + _printable(path): why
            for path, why in walk.unreadable.items()
            if may_be_of_etcd(path)
        }

    def _examine(self, file: TreeFile, absolute_path: str, bundle: str) -> None:
        """Copy a file if it is etcd's."""
        location = container_at(absolute_path) or Location(member_of(file.path))
        head, chunks = peek(file.content)
        if content := etcd_content(chunks, file.path, is_log=location.is_etcd):
            self._copy(file.path, location, content, bundle)
            self.platform = max(self.platform, platform_at(absolute_path))
        elif location.is_etcd or (not location.container and is_named_like_etcd_log(file.path)):
            self._blank[file.path] = location.member, _NO_LINE if head else "it is empty"

    def _copy(self, path: str, location: Location, content: EtcdContent, bundle: str) -> None:
        if len(self.files) == MAX_ETCD_FILES:
            raise LimitError(bundle, f"more than {MAX_ETCD_FILES} logs")
        start = self._copies.tell()
        first, chunks = peek(content.text)
        for chunk in chunks:
            if self._copies.tell() + len(chunk) > MAX_ETCD_BYTES:
                raise LimitError(bundle, f"more than {MAX_ETCD_BYTES >> 30} GiB of logs")
            write_temporary(self._copies, chunk)
        extent, head = range(start, self._copies.tell()), first[:_HEAD_BYTES]
        self.files.append(BundleFile(path, content.kind, location, content.began, head, extent))

    def _of_one_cluster(self) -> Iterator[BundleFile]:
        """Prefer the control plane's etcd to that of an application, and etcd to its sidecars."""
        logs = [file.location for file in self._of_kind("log")]
        pods = {(log.namespace, log.member) for log in logs if log.is_etcd}
        namespace = min((log.namespace for log in logs if log.container), default="")
        for file in self.files:
            at = file.location
            is_other_container = at.container and not at.is_etcd
            if is_other_container and (file.kind != "log" or (at.namespace, at.member) in pods):
                continue
            if not at.container or at.namespace == namespace:
                yield file
            else:
                self.skipped[file.path] = "it belongs to another etcd cluster"


@contextmanager
def open_bundle(names: Sequence[str], progress: Progress) -> Iterator[Bundle]:
    """Search folders and archives as one bundle. Errors: OSError, also if etcd is not in them."""
    with TemporaryFile() as copies:
        bundle = Bundle(copies)
        try:
            bundle.search(names, progress)
        except TemporarySpaceError as error:
            raise FileContentError(names[0], reason_of(error)) from None
        yield bundle


def _printable(path: str) -> str:
    return path.encode(errors="replace").decode()  # a name need not be UTF-8


def _folder_of(path: str) -> str:
    return posixpath.dirname(path) or "the top folder"


def _nearest(path: str, files: Sequence[tuple[str, BundleFile]]) -> str:
    """Return the name of the file whose path begins most like this one, or "" if there is none."""
    shared = {name: len(posixpath.commonprefix([path, file.path])) for name, file in files}
    return max(shared, key=shared.__getitem__, default="")


def _without_copies(files: Iterator[BundleFile]) -> list[BundleFile]:
    """Keep the longest of a member's logs that begin alike: kind exports each one twice."""
    kept = list[BundleFile]()
    for file in sorted(files, key=lambda file: (len(file.extent), file.path), reverse=True):
        if not any(
            one.location == file.location and one.head.startswith(file.head) for one in kept
        ):
            kept.append(file)
    return kept
