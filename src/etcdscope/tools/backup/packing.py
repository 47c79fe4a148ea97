"""Compresses and encrypts a verified snapshot, in the formats of the stock zstd and age."""

import os
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from shutil import copyfileobj
from typing import Final

from etcdscope.clients.etcd.bolt.unpacking import database_chunks
from etcdscope.clients.etcd.snapshot import check_trailer
from etcdscope.inputs import zstd
from etcdscope.inputs.age import Recipients, encrypt
from etcdscope.inputs.chunks import chunk_reader
from etcdscope.inputs.packed import temporary_copy
from etcdscope.tools.backup.directory import file_chunks
from etcdscope.tools.backup.results import BackupError, Progress


@dataclass(frozen=True, slots=True)
class Packing:
    compress: bool = False
    recipients: Recipients = ()

    @property
    def suffix(self) -> str:
        """Empty for a plain file."""
        return (".zst" if self.compress else "") + (".age" if self.recipients else "")


PLAIN: Final = Packing()


def compressed(plain: Path, stack: ExitStack, progress: Progress) -> Path:
    """Return a temporary copy that is proven to unpack to the snapshot again."""
    with progress("compressing") as advance:
        chunks = _zstd_frame(file_chunks(plain, advance), plain.stat().st_size)
        copy = stack.enter_context(temporary_copy(chunks))
    with progress("checking the compression") as advance:
        unpacked = database_chunks(chunk_reader(file_chunks(copy, advance)), "the snapshot")
        if problem := check_trailer(unpacked).problem:
            raise BackupError(f"The compressed snapshot {problem}.")
    return copy


def _zstd_frame(chunks: Iterable[bytes], size_bytes: int) -> Iterator[bytes]:
    compressor = zstd.ZstdCompressor(options=zstd.WITH_CHECKSUM)
    compressor.set_pledged_input_size(size_bytes)
    yield from map(compressor.compress, chunks)
    yield compressor.flush()


def write_stored(source: Path, target: Path, recipients: Recipients, progress: Progress) -> None:
    """Copy a file durably, and encrypt it if there are recipients."""
    with progress("encrypting" if recipients else "writing") as advance, target.open("r+b") as file:
        content = chunk_reader(file_chunks(source, advance))
        if recipients:
            encrypt(content, file, recipients)
        else:
            copyfileobj(content, file)
        file.flush()
        os.fsync(file.fileno())
