"""Backups in S3 or a compatible object store. Needs the extra ``s3``."""

import os
import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from io import BufferedReader, RawIOBase
from pathlib import Path
from typing import TYPE_CHECKING, Final

from obstore.exceptions import BaseError
from obstore.store import S3Store

from etcdscope.backup.directory import file_chunks, require_temporary_space
from etcdscope.backup.results import Advance, BackupError, Progress
from etcdscope.backup.s3_settings import S3Settings
from etcdscope.etcd.bolt.pages import is_database
from etcdscope.etcd.snapshot import has_snapshot_content, has_snapshot_name, is_unfinished
from etcdscope.inputs.packed import CHUNK_BYTES, temporary_copy, unpacked_chunks
from etcdscope.inputs.text import read_text

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer
    from obstore import ObjectMeta
    from obstore.store import ClientConfig

_PART_BYTES: Final = 8 * 2**20  # S3 allows 10,000 parts, which makes 78 GiB
_PARALLEL_PARTS: Final = 3


class BackupBucket:
    """A ``BackupLocation``. For reading, the URL may also name a single object."""

    def __init__(self, settings: S3Settings) -> None:
        self._settings = settings
        options: ClientConfig = {
            "allow_http": settings.endpoint.startswith("http://"),
            "timeout": timedelta(minutes=5),  # of one part
        }
        if settings.ca_file:
            options["root_certificate"] = read_text(settings.ca_file)
        with self._translated():
            self._store = S3Store(
                settings.bucket, client_options=options, retry_config={"max_retries": 5}
            )

    def address(self, name: str = "") -> str:
        return f"s3://{self._settings.bucket}/{self._key(name)}"

    def snapshots(self) -> Iterator[str]:
        with self._translated():
            objects = self._objects()
            if not objects and self._settings.key and self._is_object():
                yield ""
            for name in sorted(objects, key=lambda n: (objects[n]["last_modified"], n))[::-1]:
                if not is_unfinished(name) and self._is_snapshot(name):
                    yield name

    @contextmanager
    def fetched(self, name: str, progress: Progress) -> Iterator[Path]:
        with ExitStack() as stack:
            with self._translated(), progress("downloading") as advance:
                file = self._open(name, _PART_BYTES, advance)
                chunks = unpacked_chunks(file, self.address(name), is_database)
                path = stack.enter_context(temporary_copy(chunks))
            yield path

    @contextmanager
    def staged(self, name: str, size: int) -> Iterator[Path]:  # noqa: ARG002
        """Spool locally: a slow upload must not keep etcd's read transaction open."""
        self.names()  # wrong credentials fail here, before etcd has to send anything
        require_temporary_space(size)
        with temporary_copy(()) as path:
            yield path

    def publish(self, staged: Path, name: str, progress: Progress) -> None:
        with self._translated():
            with progress("uploading") as advance:
                self._store.put(
                    self._key(name),
                    file_chunks(staged, advance),
                    chunk_size=_PART_BYTES,
                    max_concurrency=_PARALLEL_PARTS,
                )
            with progress("reading back") as advance, self._open(name, CHUNK_BYTES) as stored:
                parts = file_chunks(staged, advance, _PART_BYTES)
                same = all(stored.read(len(part)) == part for part in parts)
                same = same and not stored.read(1)
        if not same:
            self.delete(name)
            raise BackupError(f"{self.address(name)} differed from the upload and was deleted.")

    def names(self) -> list[str]:
        with self._translated():
            return [*self._objects()]

    def delete(self, name: str) -> None:
        with self._translated():
            self._store.delete(self._key(name))

    def _key(self, name: str) -> str:
        return f"{self._settings.key}/{name}".strip("/")

    def _objects(self) -> "dict[str, ObjectMeta]":
        listed = self._store.list_with_delimiter(self._settings.key or None)["objects"]
        # Web consoles create a folder as an empty object with the name of the prefix.
        files = (one for one in listed if one["path"] != self._settings.key)
        return {one["path"].rpartition("/")[2]: one for one in files}

    def _is_object(self) -> bool:
        try:
            self._store.head(self._settings.key)
        except FileNotFoundError:
            return False
        return True

    def _is_snapshot(self, name: str) -> bool:
        return has_snapshot_name(name) or has_snapshot_content(self._open(name, CHUNK_BYTES))

    def _open(self, name: str, buffer_bytes: int, advance: Advance | None = None) -> BufferedReader:
        return BufferedReader(_ObjectReader(self._store, self._key(name), advance), buffer_bytes)

    @contextmanager
    def _translated(self) -> Iterator[None]:
        try:
            yield
        except (BaseError, FileNotFoundError, ValueError) as error:
            raise BackupError(f"{self.address()}: {_summary(str(error))}") from None


def _summary(error: str) -> str:
    """Shorten an error of obstore. The XML of S3 can quote the request, with its session token."""
    if code := re.search(r"<Code>(\w+)</Code>", error):
        return f"S3 answered {code[1]}. Check the bucket, the credentials and AWS_REGION."
    return re.split(r"[<\n]", error)[0].rstrip(". ") + "."


class _ObjectReader(RawIOBase):
    """Reads an object by ranges, so that a failed request repeats only its own range."""

    def __init__(self, store: S3Store, key: str, advance: Advance | None) -> None:
        self._store = store
        self._key = key
        self._advance = advance
        self._size = store.head(key)["size"]
        self._position = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._position = max((0, self._position, self._size)[whence] + offset, 0)
        return self._position

    def readinto(self, buffer: "WriteableBuffer") -> int:
        target = memoryview(buffer)
        length = min(len(target), self._size - self._position)
        if length <= 0:
            return 0
        data = memoryview(self._store.get_range(self._key, start=self._position, length=length))
        target[: len(data)] = data
        self._position += len(data)
        if self._advance:
            self._advance(self._position, self._size)
        return len(data)
