"""Reads a saved log as UTF-8, however logrotate has packed it or PowerShell has encoded it."""

import fcntl
import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from io import BufferedReader
from typing import Final

from etcdscope.inputs.errors import FileContentError
from etcdscope.inputs.packed import CHUNK_BYTES, unpacked_chunks
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.text import as_utf8

_JOURNAL_MAGIC: Final = b"LPKSHHRH"


def chunks(where: str) -> Iterator[bytes]:
    """Yield the text of a file, or for ``-`` of standard input.

    Errors: OSError, with the name of the file.
    """
    try:
        # Only once: of a pipe, as in <(kubectl logs …), what was read would be lost.
        source = os.dup(sys.stdin.fileno()) if where == "-" else expand_path(where)
        with open(source, "rb") as file:  # noqa: PTH123
            _widen_pipe(file)
            if file.peek(len(_JOURNAL_MAGIC)).startswith(_JOURNAL_MAGIC):
                raise FileContentError(where, "it is a binary journal; pipe `journalctl --file`")
            yield from as_utf8(unpacked_chunks(file, where))
    except OSError as error:
        raise OSError(error.errno, error.strerror or str(error), where) from None


def _widen_pipe(file: BufferedReader) -> None:
    """Let the writer run ahead. With Linux's 64 KiB, each chunk waits three times for it."""
    if sys.platform == "linux":
        with suppress(OSError):  # it is no pipe
            fcntl.fcntl(file, fcntl.F_SETPIPE_SZ, 4 * CHUNK_BYTES)
