"""Backups in S3 or a compatible object store. Needs the extra ``s3``."""

import html
import os
import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import timedelta
from functools import partial
from io import BufferedReader, RawIOBase
from pathlib import Path
from typing import TYPE_CHECKING, Final

from obstore.exceptions import BaseError
from obstore.store import S3Store

from etcdscope.clients.etcd.bolt.unpacking import database_copy
from etcdscope.clients.etcd.snapshot import has_snapshot_content, has_snapshot_name, is_unfinished
from etcdscope.clients.etcd.snapshot_marks import saved_at
from etcdscope.clients.etcd.snapshot_summary import (
    MAX_SUMMARY_BYTES,
    SnapshotSummary,
    parse_summary,
    sha256_of,
    summary_name,
)
from etcdscope.inputs.age import Identities
from etcdscope.inputs.chunks import CHUNK_BYTES
from etcdscope.inputs.packed import temporary_copy
from etcdscope.inputs.text import read_text
from etcdscope.model.text.redact import without_secrets
from etcdscope.tools.backup.directory import file_chunks, require_temporary_space
from etcdscope.tools.backup.results import Advance, BackupError, Progress
from etcdscope.tools.backup.s3_settings import S3Settings

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer
    from obstore import ObjectMeta
    from obstore.store import ClientConfig, S3Config

_PART_BYTES: Final = 8 * 2**20  # S3 allows 10,000 parts, which makes 78 GiB
_PARALLEL_PARTS: Final = 3
_MAX_REASON_CHARACTERS: Final = 300
_CHECKSUM_DEMANDED: Final = re.compile(r"content-?md5|x-amz-checksum", re.IGNORECASE)
_ACCESS_ERROR: Final = re.compile(r"Access|Signature|Token|Authorization|NoSuchBucket|Redirect")
_SECRET_VARIABLES: Final = ("AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
_TOKEN: Final = re.compile(r"[A-Za-z0-9+/=%]{40,}")  # of a role, which is in no variable


class BackupBucket:
    """A ``BackupLocation``. For reading, the URL may also name a single object."""

    def __init__(self, settings: S3Settings) -> None:
        self._settings = settings
        # Object Lock requires checksums, but some compatible servers reject them.
        self._store = self._connect(checksums=not settings.endpoint)

    def _connect(self, *, checksums: bool) -> S3Store:
        settings = self._settings
        config: S3Config = {"disable_bulk_delete": True}  # Google Cloud Storage lacks it
        if checksums:
            config["checksum_algorithm"] = os.environ.get("AWS_CHECKSUM_ALGORITHM") or "sha256"
        options: ClientConfig = {
            "allow_http": settings.endpoint.startswith("http://"),
            "timeout": timedelta(minutes=5),  # of one part
        }
        if settings.ca_file:
            options["root_certificate"] = read_text(settings.ca_file)
        with self._translated():
            return S3Store(
                settings.bucket,
                config=config,
                client_options=options,
                retry_config={"max_retries": 5},
            )

    def address(self, name: str = "") -> str:
        return f"s3://{self._settings.bucket}/{self._key(name)}"

    def snapshots(self) -> Iterator[str]:
        with self._translated():
            objects = self._objects()
            if not objects and self._settings.key and self._is_object():
                yield ""
            times = {n: saved_at(n, one["last_modified"].timestamp()) for n, one in objects.items()}
            for name in sorted(times, key=lambda n: (times[n], n), reverse=True):
                if not is_unfinished(name) and self._is_snapshot(name):
                    yield name

    def saved_at(self, name: str) -> float:
        with self._translated():
            modified = self._store.head(self._key(name))["last_modified"]
        return saved_at(self._key(name).rpartition("/")[2], modified.timestamp())

    @contextmanager
    def fetched(self, name: str, progress: Progress, identities: Identities = ()) -> Iterator[Path]:
        with ExitStack() as stack:
            with self._translated(), progress("downloading") as advance:
                file = self._open(name, _PART_BYTES, advance)
                path = stack.enter_context(database_copy(file, self.address(name), identities))
            yield path

    @contextmanager
    def staged(self, name: str, size: int) -> Iterator[Path]:  # noqa: ARG002
        """Spool locally: a slow upload must not keep etcd's read transaction open."""
        require_temporary_space(size)
        with temporary_copy(()) as path:
            yield path

    def publish(self, staged: Path, name: str, progress: Progress) -> None:
        with self._translated():
            with progress("uploading") as advance:
                self._put(name, lambda: file_chunks(staged, advance))
            with progress("reading back") as advance, self._open(name, CHUNK_BYTES) as stored:
                parts = file_chunks(staged, advance, _PART_BYTES)
                same = all(stored.read(len(part)) == part for part in parts)
                same = same and not stored.read(1)
        if not same:
            self.delete(name)
            raise BackupError(f"{self.address(name)} differed from the upload and was deleted.")

    def sha256(self, name: str, progress: Progress) -> str:
        with self._translated(), progress("downloading") as advance:
            stored = self._open(name, _PART_BYTES, advance)
            return sha256_of(iter(partial(stored.read, CHUNK_BYTES), b""))

    def summary(self, name: str) -> SnapshotSummary | None:
        prefix, slash, snapshot = self._key(name).rpartition("/")
        with self._translated(), suppress(FileNotFoundError):
            stored = _ObjectReader(self._store, prefix + slash + summary_name(snapshot), None)
            return parse_summary(BufferedReader(stored, CHUNK_BYTES).read(MAX_SUMMARY_BYTES))
        return None

    def write(self, name: str, data: bytes) -> None:
        with self._translated():
            self._put(name, lambda: data)

    def names(self) -> list[str]:
        with self._translated():
            return [*self._objects()]

    def delete(self, name: str) -> None:
        with self._translated():
            self._store.delete(self._key(name))

    def _put(self, name: str, content: Callable[[], bytes | Iterator[bytes]]) -> None:
        def upload() -> None:
            self._store.put(
                self._key(name), content(), chunk_size=_PART_BYTES, max_concurrency=_PARALLEL_PARTS
            )

        try:
            upload()
        except BaseError as error:
            if not _CHECKSUM_DEMANDED.search(str(error)):
                raise
            self._store = self._connect(checksums=True)
            upload()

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
        answer = f"S3 answered {code[1]}"
        if message := re.search(r"<Message>([^<]+)</Message>", error):
            answer += f": {_redacted(html.unescape(message[1]))}"
        if _ACCESS_ERROR.search(code[1]):
            return f"{answer}. Check the bucket, the credentials and AWS_REGION."
        return f"{answer}."
    if reason := re.search(r"InvalidCertificate\(\s*(?:Other\w*\(\s*)*(\w+)", error):
        return (
            f"The server's certificate was rejected ({reason[1]}). Check AWS_ENDPOINT_URL, and set"
            " AWS_CA_BUNDLE to the certificate of its CA."
        )
    return re.split(r"[<\n]", error)[0].rstrip(". ") + "."


def _redacted(message: str) -> str:
    message = without_secrets(message, filter(None, map(os.environ.get, _SECRET_VARIABLES)))
    return " ".join(_TOKEN.sub("…", message).split())[:_MAX_REASON_CHARACTERS].rstrip(".")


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
