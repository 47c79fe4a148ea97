"""Gets the database out of a file that may be compressed, archived or encrypted.

Such a file is called packed, and a bare bbolt database is called plain.
"""

import re
from collections.abc import Generator, Iterator
from contextlib import ExitStack, closing, contextmanager
from io import BufferedReader
from pathlib import Path
from typing import IO, Final

from etcdscope.clients.etcd.bolt import pages
from etcdscope.inputs.age import Identities, decrypted
from etcdscope.inputs.errors import FileContentError, UnsupportedPackingError
from etcdscope.inputs.packed import HEAD_BYTES, packing_of, temporary_copy, unpacked_chunks

# A member's file is longer than its pages, because bbolt allocates 16 MiB ahead.
_MAX_SURPLUS_BYTES: Final = 32 * 2**20
# These formats have no single magic number, so only the suffix distinguishes them from damage.
ENCRYPTED_SUFFIXES: Final = "age|gpg|pgp|enc|encrypted|aes|crypt"
UNKNOWN_COMPRESSION_SUFFIXES: Final = "z|lzw|lz|lz4|lzo|lzma|br|sz|s2|snappy"
# OpenPGP begins with a session key packet: its tag, its length and its version.
_OPENPGP: Final = re.compile(rb"(\x84.|\x85..|\xc1..?)[\x03\x06]|[\x8c\xc3].[\x04-\x06]", re.DOTALL)


class OversizedError(FileContentError):
    """A packed file continues far beyond the end of its database."""


@contextmanager
def database_path(path: Path, identities: Identities = ()) -> Iterator[Path]:
    """Yield the file itself if it is plain, or else a plain copy. Errors: as ``database_copy``."""
    with path.open("rb") as file:
        head = file.peek(HEAD_BYTES)
        if file.seekable() and not packing_of(head):
            _refuse_unknown_format(head, str(path))
            yield path
        else:
            with database_copy(file, str(path), identities) as copy:
                yield copy


@contextmanager
def database_copy(file: BufferedReader, name: str, identities: Identities = ()) -> Iterator[Path]:
    """Yield an unpacked, anonymous copy in $TMPDIR, freed when the block or the process ends.

    Errors: OSError; UnsupportedPackingError if the file may be intact but cannot be opened;
    any other FileContentError if it is damaged.
    """
    with ExitStack() as result:
        with ExitStack() as steps:
            source: IO[bytes] = file
            if packing_of(file.peek(HEAD_BYTES)) == "age":
                source = steps.enter_context(decrypted(file, name, identities))
            chunks = steps.enter_context(closing(database_chunks(source, name)))
            copy = result.enter_context(temporary_copy(chunks))
        yield copy


def database_chunks(file: IO[bytes], name: str) -> Generator[bytes, None, None]:
    """Yield the unpacked content, or only its first chunk if it is not a database.

    Errors: as ``database_copy``.
    """
    with closing(unpacked_chunks(file, name, pages.is_database)) as chunks:
        head = next(chunks, b"")
        _refuse_unknown_format(head, name)
        if head:
            yield head
        metas = pages.valid_metas(lambda offset, size: head[offset : offset + size])
        if not metas and not pages.is_database(head):
            return
        declared = max((meta.pages * meta.page_size for meta in metas), default=0)
        size = len(head)
        for chunk in chunks:
            size += len(chunk)
            if size > declared + _MAX_SURPLUS_BYTES:
                raise OversizedError(name, "it is far longer than its meta pages declare")
            yield chunk


def _refuse_unknown_format(head: bytes, name: str) -> None:
    if not any(head[:HEAD_BYTES]) or pages.is_database(head):
        return
    suffix = name.lower().removesuffix(".final").rpartition(".")[2]
    if inner := packing_of(head):
        raise UnsupportedPackingError(name, f"it holds a further layer ({inner}); unpack it first")
    if _OPENPGP.match(head):
        raise UnsupportedPackingError(name, "it is encrypted; decrypt it with `gpg -d`")
    if re.fullmatch(ENCRYPTED_SUFFIXES, suffix) and suffix != "age":  # age has a magic number
        raise UnsupportedPackingError(name, "its name says that it is encrypted; decrypt it first")
    if re.fullmatch(UNKNOWN_COMPRESSION_SUFFIXES, suffix):
        raise UnsupportedPackingError(name, "its compression is not supported; unpack it first")
