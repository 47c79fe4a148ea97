"""Finds etcd's files in support bundles, and puts each member's logs in order.

An archive can be read only once, and has current.log before previous.log. So etcd's files are
copied into one temporary file, which has no name.
"""

import os
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import chain
from tempfile import TemporaryFile
from typing import IO, Final, NamedTuple

from etcdscope.etcd.logs.files import first_timestamp
from etcdscope.etcd.logs.layouts import Location, location_of
from etcdscope.inputs.errors import FileContentError, TemporarySpaceError, reason_of
from etcdscope.inputs.packed import CHUNK_BYTES, decompressed_chunks, write_temporary
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.text import as_utf8
from etcdscope.inputs.trees import LimitError, Progress, TreeFile, TreeWalk
from etcdscope.model.text.regex import regex

MAX_ETCD_BYTES: Final = 4 * 2**30
MAX_ETCD_FILES: Final = 500
_HEAD_BYTES: Final = 4096
_LOG_SUFFIX: Final = regex(r"(?i)\.(?:log|txt|out|err|stdout|stderr)(?:[.\-][\w.\-]{1,40})?$")
# Manifests and snapshots have such names too, and can quote a log in the status of a pod.
_JSON_SUFFIX: Final = regex(r"(?i)\.(?:jsonl?|ndjson)(?:\.\w{1,4})?$")
_BARE_NAME: Final = regex(r"(?:^|/)etcd[^/.]*+$")
_JSON_LINES: Final = regex(rb'\{"[^\n]*+\n\{"')
# etcd's --enable-log-rotation puts the time before the suffix.
_ROTATION_TIME: Final = regex(r"-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}$")
_USUAL_FOLDERS: Final = regex(r"(?:/var/log)?(?:/etcd){1,2}$")
_SERVER_LINE: Final = regex(
    rb'(?:"caller\\?":\\?"| [A-Z] \| )(?:etcdserver|etcdmain|rafthttp|mvcc)'
)
_DATA_FILE: Final = "member/snap/db"
_NO_LOG: Final = (
    "no log of etcd was found in it. Collect the bundle from a control-plane node, or name the"
    " log file itself"
)
_IS_DATA: Final = "it has etcd's data, but no log; check the data with `etcdscope inspect`"


class BundleFile(NamedTuple):
    """One of etcd's files. ``extent`` is its place in the temporary file."""

    path: str
    location: Location
    by_layout: bool
    head: bytes
    extent: range


class Bundle:
    """The files of one etcd cluster. ``skipped`` says by path why others were not read."""

    def __init__(self, copies: IO[bytes]) -> None:
        self._copies = copies
        self.files: list[BundleFile] = []
        self.skipped: dict[str, str] = {}
        self._has_data = False

    @property
    def platform(self) -> str:
        return max(file.location.platform for file in self.files)

    def logs(self) -> dict[str, Iterator[bytes]]:
        """Return each member's log files as one text, oldest first."""
        return self._texts([file for file in self.files if not file.location.is_status])

    def statuses(self) -> dict[str, Iterator[bytes]]:
        """Return the outputs of the commands that ran when the bundle was collected."""
        return self._texts([file for file in self.files if file.location.is_status])

    def _texts(self, files: list[BundleFile]) -> dict[str, Iterator[bytes]]:
        by_member = defaultdict[str, list[Iterator[bytes]]](list)
        for file in files:
            by_member[file.location.member].append(self._text(file.extent))
        return {member: chain(*texts) for member, texts in by_member.items()}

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
        if not self.files:
            unread = "".join(f" ({path}: {why})" for path, why in list(self.skipped.items())[:1])
            raise FileContentError(names[0], _IS_DATA if self._has_data else _NO_LOG + unread)
        self.files = sorted(
            _without_copies(self._of_one_cluster()),
            key=lambda file: (file.location, first_timestamp(file.head) or "~", file.path),
        )

    def _search_one(self, name: str, prefix: str, progress: Progress) -> None:
        root = expand_path(name)
        walk, absolute = TreeWalk(root, progress), root.resolve()
        for file in walk.files():
            path = file.path.encode(errors="replace").decode()  # a name need not be UTF-8
            self._has_data |= path.endswith(_DATA_FILE)
            try:
                self._copy(
                    file._replace(path=prefix + path), location_of(f"{absolute}/{path}"), name
                )
            except (LimitError, TemporarySpaceError):
                raise
            except OSError as error:
                self.skipped[prefix + path] = reason_of(error)
        self.skipped |= {prefix + path: why for path, why in walk.unreadable.items()}

    def _copy(self, file: TreeFile, location: Location | None, bundle: str) -> None:
        """Copy a file if its path, or else its first lines, show that it is etcd's."""
        if not location and (self._has_known_layout() or not _may_be_log(file.path)):
            return
        chunks = as_utf8(decompressed_chunks(file.content, file.path))
        first = next(chunks, b"")
        if not first or not (location or _is_server_log(file.path, first)):
            return
        if len(self.files) == MAX_ETCD_FILES:
            raise LimitError(bundle, f"more than {MAX_ETCD_FILES} logs")
        start = self._copies.tell()
        for chunk in chain([first], chunks):
            if self._copies.tell() + len(chunk) > MAX_ETCD_BYTES:
                raise LimitError(bundle, f"more than {MAX_ETCD_BYTES >> 30} GiB of logs")
            write_temporary(self._copies, chunk)
        named = location or Location(_member_of(file.path))
        extent = range(start, self._copies.tell())
        self.files.append(BundleFile(file.path, named, bool(location), first[:_HEAD_BYTES], extent))

    def _has_known_layout(self) -> bool:
        return any(file.by_layout and not file.location.is_status for file in self.files)

    def _of_one_cluster(self) -> Iterator[BundleFile]:
        """Prefer the control plane's etcd to that of an application, and known paths to guesses."""
        is_known = self._has_known_layout()
        files = [file for file in self.files if file.by_layout or not is_known]
        namespace = min(file.location.namespace for file in files)
        for file in files:
            if file.location.namespace == namespace:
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


def _may_be_log(path: str) -> bool:
    return any(pattern.search(path) for pattern in (_LOG_SUFFIX, _JSON_SUFFIX, _BARE_NAME))


def _member_of(path: str) -> str:
    for ending in (_LOG_SUFFIX, _JSON_SUFFIX, _ROTATION_TIME, _USUAL_FOLDERS):
        path = ending.sub("", path) or path
    return path


def _is_server_log(path: str, chunk: bytes) -> bool:
    if not (_LOG_SUFFIX.search(path) or _JSON_LINES.match(chunk)):
        return False
    may_be = any(word in chunk for word in (b"etcd", b"rafthttp", b"mvcc"))  # far faster
    return may_be and bool(_SERVER_LINE.search(chunk))


def _without_copies(files: Iterator[BundleFile]) -> list[BundleFile]:
    """Keep the longest of a member's logs that begin alike: kind exports each one twice."""
    kept = list[BundleFile]()
    for file in sorted(files, key=lambda file: (len(file.extent), file.path), reverse=True):
        if not any(
            one.location == file.location and one.head.startswith(file.head) for one in kept
        ):
            kept.append(file)
    return kept
