"""Reads a saved log as UTF-8, however logrotate has packed it or PowerShell has encoded it."""

import codecs
import errno
import fcntl
import importlib
import os
import sys
import zlib
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from io import BufferedReader
from itertools import chain
from typing import Final

CHUNK: Final = 2**18  # fits the cache of a CPU
# By the first bytes of a file: the module that unpacks it, or else the command.
_MODULES: Final = {b"\x1f\x8b": "gzip", b"\xfd7zXZ": "lzma", b"BZh9": "bz2"}
_COMMANDS: Final = {
    b"\x28\xb5\x2f\xfd": "zstdcat",
    b"PK\x03\x04": "unzip -p",
    b"LPKSHHRH": "journalctl --file",
}


def chunks(where: str) -> Iterator[bytes]:
    """Yield the text of a file, or for ``-`` of standard input.

    Errors: OSError, with the name of the file.
    """
    try:
        # Only once: of a pipe, as in <(kubectl logs …), what was read would be lost.
        with open(os.dup(sys.stdin.fileno()) if where == "-" else where, "rb") as file:  # noqa: PTH123
            _widen_pipe(file)
            yield from _as_utf8(_unpacked(file))
    except OSError as error:
        raise OSError(error.errno, error.strerror or str(error), where) from None


def _widen_pipe(file: BufferedReader) -> None:
    """Let the writer run ahead. With Linux's 64 KiB, each chunk waits three times for it."""
    if sys.platform == "linux":
        with suppress(OSError):  # it is no pipe
            fcntl.fcntl(file, fcntl.F_SETPIPE_SZ, 4 * CHUNK)


def _unpacked(file: BufferedReader) -> Iterator[bytes]:
    begins = file.peek(8).startswith
    if command := next((one for magic, one in _COMMANDS.items() if begins(magic)), ""):
        raise OSError(errno.EINVAL, f"it is no text; read it with `{command}`, and pipe that")
    if not (name := next((one for magic, one in _MODULES.items() if begins(magic)), "")):
        yield from iter(partial(file.read, CHUNK), b"")
        return
    module = importlib.import_module(name)
    try:
        with module.open(file) as unpacked:
            yield from iter(partial(unpacked.read, CHUNK), b"")
    except (EOFError, getattr(module, "LZMAError", zlib.error)) as error:
        raise OSError(errno.EINVAL, str(error)) from None


def _as_utf8(rest: Iterator[bytes]) -> Iterator[bytes]:
    first = next(rest, b"")
    if not first.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return chain([first.removeprefix(codecs.BOM_UTF8)], rest)
    return map(str.encode, codecs.iterdecode(chain([first], rest), "utf-16", "replace"))
