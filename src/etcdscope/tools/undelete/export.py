"""Writes old values to files that only the user can read. It replaces no file."""

import os
from hashlib import sha256
from pathlib import Path
from typing import Final

from etcdscope.inputs.errors import reason_of
from etcdscope.tools.undelete.errors import KeyRejectedError, UndeleteError
from etcdscope.tools.undelete.target import ExportedFile

# File systems allow 255 bytes.
_MAX_NAME_LENGTH, _KEPT_END_LENGTH = 200, 20
_CREATE: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL


def prepare_directory(directory: Path) -> None:
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise UndeleteError(f"--export {directory}: {reason_of(error)}.") from None


def write_file(directory: Path, file: ExportedFile) -> Path:
    """Write the file and read it back. Errors: KeyRejectedError, UndeleteError."""
    path = directory / _fitting(file.name)
    try:
        if not os.path.lexists(path):
            _create(path, file.content)
        if path.is_symlink() or not path.is_file() or path.read_bytes() != file.content:
            raise KeyRejectedError("Its file exists with other content. Use an empty directory.")
    except OSError as error:
        raise UndeleteError(f"{path} cannot be written: {reason_of(error)}.") from None
    return path


def _create(path: Path, content: bytes) -> None:
    descriptor = os.open(path, _CREATE, 0o600)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
    except BaseException:
        path.unlink()  # a part of a value must not pass for the whole
        raise


def _fitting(name: str) -> str:
    if name.startswith((".", "-")):  # it would be hidden, a directory, or taken for a flag
        name = f"%{ord(name[0]):02X}{name[1:]}"
    if len(name) <= _MAX_NAME_LENGTH:
        return name
    digest = sha256(name.encode()).hexdigest()[:16]
    return f"{name[:_MAX_NAME_LENGTH]}~{digest}~{name[-_KEPT_END_LENGTH:]}"
