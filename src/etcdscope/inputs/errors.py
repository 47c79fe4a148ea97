"""Errors in a setting or in the content of a file."""

# ruff: noqa: PLC0415 - a plain file must not pay for importing the decompressors

import errno
from collections.abc import Iterator
from contextlib import contextmanager
from os import PathLike, fspath


class SettingsError(Exception):
    """A wrong setting, in one sentence: where, what, and what to use instead."""


class NoHomeError(SettingsError):
    """The user has no home directory, as in many containers."""


class FileContentError(OSError):
    """A file was opened, but its content cannot be used.

    It is an OSError, so that callers handle it together with a missing or unreadable file.
    """

    def __init__(self, path: str | PathLike[str], reason: str) -> None:
        super().__init__(errno.EINVAL, reason, fspath(path))
        self.reason = reason

    def __str__(self) -> str:
        return f"{self.filename}: {self.reason}."


class UnsupportedPackingError(FileContentError):
    """The file may be intact, but etcdscope cannot unpack or decrypt its format."""


class TemporarySpaceError(OSError):
    """The temporary directory is too small for an unpacked or downloaded copy of a file."""

    # ruff: noqa: PLC0415 - a plain file must not pay for importing the decompressors

    def __init__(self, directory: str) -> None:
        super().__init__(
            errno.ENOSPC, f"{directory} has too little free space; set TMPDIR to a larger directory"
        )

    def __str__(self) -> str:
        return f"{self.strerror}."


def reason_of(error: OSError) -> str:
    """Return why a file cannot be used, as the part of a sentence that follows its name."""
    if isinstance(error, (FileContentError, TemporarySpaceError)):
        return str(error.strerror)
    return (error.strerror or "it cannot be read").lower()


@contextmanager
def reporting_damage(name: str, packing: str) -> Iterator[None]:
    """Turn the errors of the decompressors and archive readers into FileContentError."""
    import zlib
    from lzma import LZMAError
    from tarfile import TarError
    from zipfile import BadZipFile

    from etcdscope.inputs.zstd import ZstdError  # zipfile raises it too, from Python 3.14 on

    damage = OSError, EOFError, UnicodeError, zlib.error, LZMAError, ZstdError, TarError, BadZipFile
    try:
        yield
    except damage as error:
        if isinstance(error, LZMAError) and "unsupported" in str(error).lower():
            reason = "it uses a filter of a newer xz; unpack it with `xz -d`"
            raise UnsupportedPackingError(name, reason) from None
        if isinstance(error, OSError) and error.errno:  # gzip and bz2 raise theirs without one
            raise
        raise FileContentError(name, f"its {packing} data is truncated or damaged") from None
