"""Reads a saved log as UTF-8, including compressed files and PowerShell's encodings."""

import fcntl
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from io import BufferedReader
from typing import Final

from etcdscope.inputs.chunks import CHUNK_BYTES, peek
from etcdscope.inputs.errors import FileContentError
from etcdscope.inputs.packed import (
    decompressed_chunks,
    is_archive,
    packing_of,
    temporary_copy,
    unpacked_chunks,
)
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.text import as_utf8

_JOURNAL_MAGIC: Final = b"LPKSHHRH"
_WAL_CRC_RECORD: Final = b"\x08\x04\x10"  # begins every segment, after its length
_FIRST_LINES_BYTES: Final = 4096


def chunks(path: str) -> Iterator[bytes]:
    """Yield the text of a file, or of standard input if ``path`` is ``-``.

    Errors: OSError, with the name of the file.
    """
    try:
        # Open it only once: a pipe such as <(kubectl logs …) cannot be read a second time.
        source = os.dup(sys.stdin.fileno()) if path == "-" else expand_path(path)
        with open(source, "rb") as file, ExitStack() as stack:  # noqa: PTH123
            _enlarge_pipe_buffer(file)
            head, content = peek(decompressed_chunks(unpacked_chunks(file, path), path))
            if packing_of(head):  # an archive that was compressed again
                copy = stack.enter_context(temporary_copy(content))
                inner = unpacked_chunks(stack.enter_context(copy.open("rb")), path)
                head, content = peek(decompressed_chunks(inner, path))
            if packing_of(head):
                raise FileContentError(path, "it holds another archive; unpack it first")
            refuse_binary_journal(head, path)
            _refuse_data(head, path)
            yield from as_utf8(content, path)
    except FileContentError:
        raise
    except OSError as error:
        raise OSError(error.errno, error.strerror or str(error), path) from None


def refuse_binary_journal(head: bytes, path: str) -> None:
    """Raise FileContentError if a file begins like those in /var/log/journal."""
    if head.startswith(_JOURNAL_MAGIC):
        raise FileContentError(path, "it is a binary journal; pipe `journalctl --file`")


def _refuse_data(head: bytes, path: str) -> None:
    """A database has the text of errors too, in the events and scripts that it stores."""
    if b"\0" not in head[:8]:
        return
    from etcdscope.clients.etcd.bolt.pages import is_database  # noqa: PLC0415  # rarely needed

    if is_database(head):
        raise FileContentError(
            path,
            "it is a snapshot or a database, not a log; check it with `etcdscope backup verify`",
        )
    if head[8:].startswith(_WAL_CRC_RECORD):
        raise FileContentError(
            path, "it is a WAL file; check its data directory with `etcdscope inspect`"
        )


def is_bundle(name: str) -> bool:
    """Return whether a path is a folder or an archive, other than that of a single plain file."""
    try:
        path = expand_path(name)
        if not (path.is_file() and is_archive(path)):
            return bool(name) and path.is_dir()
    except (OSError, ValueError):  # reading it as a file reports why
        return False
    from etcdscope.inputs.trees import TreeWalk  # noqa: PLC0415  # slow to import

    return not TreeWalk(path, lambda content, _: content).has_one_file()


def first_timestamp(text: bytes) -> str:
    """Return the first time in a log as text that sorts, or "" if its first lines have none."""
    from etcdscope.clients.etcd.logs.wrappings import parse  # noqa: PLC0415  # slow to import

    lines = text[:_FIRST_LINES_BYTES].decode(errors="replace").splitlines()
    return next(filter(None, (parse(line).stamp for line in lines)), "").replace("/", "-")


def _enlarge_pipe_buffer(file: BufferedReader) -> None:
    """Let the writer run ahead. With Linux's default of 64 KiB, a chunk blocks three times."""
    if sys.platform == "linux":
        with suppress(OSError):  # not a pipe
            fcntl.fcntl(file, fcntl.F_SETPIPE_SZ, 4 * CHUNK_BYTES)
