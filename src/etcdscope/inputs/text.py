"""Text files in UTF-8, UTF-16 or UTF-32, with or without a byte order mark, in any locale."""

import codecs
from collections.abc import Iterator
from itertools import chain
from os import PathLike
from typing import Final

from etcdscope.inputs.errors import FileContentError
from etcdscope.inputs.packed import open_unpacked
from etcdscope.inputs.paths import expand_path

MAX_TEXT_BYTES: Final = 64 * 2**20
MAX_SECRET_BYTES: Final = 2**20
# UTF-32 comes first, because its little-endian mark begins with that of UTF-16.
_MARKS: Final = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)


def encoding_of(head: bytes) -> str:
    """Return the codec for a text that begins with these bytes. The codec drops the mark."""
    for mark, encoding in _MARKS:
        if head.startswith(mark):
            return encoding
    # UTF-16 without a mark: every other byte of ASCII text is zero.
    even, odd = head[0:8:2], head[1:8:2]
    if odd and all(even) and not any(odd):
        return "utf-16-le"
    if odd and all(odd) and not any(even):
        return "utf-16-be"
    return "utf-8-sig"


def decode_text(data: bytes, path: str | PathLike[str]) -> str:
    """Decode the content of a file and normalize its line endings. Errors: FileContentError."""
    encoding = encoding_of(data)
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(encoding, "replace").count("\n") + 1
        name = encoding.removesuffix("-sig").upper()
        raise FileContentError(
            path, f"line {line} is not valid {name}; save the file as UTF-8"
        ) from None
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    # `cat a b` leaves the mark of the second file at the start of a line.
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


def as_utf8(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Convert a stream, such as a log, to UTF-8. Invalid bytes do not stop it."""
    first = next(chunks, b"")
    encoding = encoding_of(first)
    if encoding == "utf-8-sig":
        return chain([first.removeprefix(codecs.BOM_UTF8)], chunks)
    return map(str.encode, codecs.iterdecode(chain([first], chunks), encoding, "replace"))


def _within(data: bytes, max_bytes: int, path: str | PathLike[str]) -> bytes:
    if len(data) > max_bytes:
        raise FileContentError(path, f"it exceeds the limit of {max_bytes / 2**20:g} MiB")
    return data
