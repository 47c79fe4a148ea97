"""Turns the bytes of a file into text: UTF-8, or UTF-16 with a byte order mark, in any locale."""

import re
from collections.abc import Iterable, Iterator
from itertools import chain
from os import PathLike
from typing import Final

import webencodings

from etcdscope.inputs.errors import FileContentError
from etcdscope.inputs.packed import open_unpacked
from etcdscope.inputs.paths import expand_path

MAX_TEXT_BYTES: Final = 64 * 2**20
MAX_SECRET_BYTES: Final = 2**20
# These two encodings are decoded without an error, to text with NULs between its letters.
_HAS_NULS: Final = (
    "it has NUL characters, like UTF-32 or UTF-16 without a byte order mark; save it as UTF-8"
)
_SPACED_BY_NULS: Final = re.compile(r"(?:[\t\n\r -~]\x00{1,3}){4}")
_HEAD_CHARS: Final = 64
# Such as 14.4µs. With a replacement character in its unit, a duration would be left out unnoticed.
_MICROSECONDS_IN_LATIN: Final = re.compile(rb"\xb5s(?<=[\d.]{2}\d\xb5s)")
_IS_LATIN: Final = "its µ is not UTF-8, but Windows-1252 or the like; save it as UTF-8"


def decode_text(data: bytes, path: str | PathLike[str]) -> str:
    """Decode the content of a file and normalize its line endings. Errors: FileContentError."""
    try:
        text, _ = webencodings.decode(data, webencodings.UTF8, "strict")
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(error.encoding).count("\n") + 1
        raise FileContentError(
            path, f"line {line} is not valid {error.encoding.upper()}; save the file as UTF-8"
        ) from None
    if "\0" in text:
        raise FileContentError(path, _HAS_NULS)
    return without_marks(text.replace("\r\n", "\n").replace("\r", "\n"))


def as_utf8(chunks: Iterable[bytes], path: str | PathLike[str]) -> Iterator[bytes]:
    """Convert a stream, such as a log, to UTF-8. Errors: FileContentError.

    Stray bytes and runs of NULs do not stop it: a crash or a rotation leaves them in a log.
    """

    def checked(chunk: bytes) -> bytes:
        if _MICROSECONDS_IN_LATIN.search(chunk):
            raise FileContentError(path, _IS_LATIN)
        return chunk

    pieces, _ = webencodings.iter_decode(map(checked, chunks), webencodings.UTF8, "replace")
    first = next(pieces, "")
    if _SPACED_BY_NULS.search(first, 0, _HEAD_CHARS):
        raise FileContentError(path, _HAS_NULS)
    return (text.encode() for piece in chain([first], pieces) if (text := without_marks(piece)))


def without_marks(text: str) -> str:
    """Remove the byte order marks that begin lines, as `cat a b` or a paste leaves them."""
    return text.replace("\n\ufeff", "\n").lstrip("\ufeff")


def read_text(path: str | PathLike[str], max_bytes: int = MAX_TEXT_BYTES) -> str:
    """Read a text file, which may be packed or a pipe. Errors: OSError."""
    with open_unpacked(path) as file:
        data = file.read(max_bytes + 1)
    return decode_text(_within(data, max_bytes, path), path)


def read_secret(path: str | PathLike[str]) -> str:
    """Read a password or token without the white space around it; it may be empty.

    Errors: OSError. No error quotes the content.
    """
    with expand_path(path).open("rb") as file:
        data = file.read(MAX_SECRET_BYTES + 1)
    return decode_text(_within(data, MAX_SECRET_BYTES, path), path).strip()


def _within(data: bytes, max_bytes: int, path: str | PathLike[str]) -> bytes:
    if len(data) > max_bytes:
        raise FileContentError(path, f"it exceeds the limit of {max_bytes / 2**20:g} MiB")
    return data
