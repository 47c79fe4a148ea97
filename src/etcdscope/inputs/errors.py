"""Errors in a setting or in the content of a file."""

import errno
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
