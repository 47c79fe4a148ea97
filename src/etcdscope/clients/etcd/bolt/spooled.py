"""Keeps a snapshot for the length of a run, without leaving its values readable on a disk."""

import os
import shutil
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile, gettempdir
from typing import Final

from cryptography.hazmat.primitives.ciphers import Cipher, CipherContext, algorithms, modes

from etcdscope.clients.etcd.bolt.file import BoltFile
from etcdscope.inputs.errors import reason_of
from etcdscope.model.text.formatting import size

_BLOCK_BYTES: Final = 16
# The temporary directory may be on etcd's own disk, which must not fill up.
_MAX_SHARE_OF_FREE_SPACE: Final = 0.5


class SpoolError(Exception):
    """The temporary directory cannot take the snapshot."""


class SpooledSnapshot:
    """A temporary file without a name, encrypted with a key that never leaves this process.

    Errors: SpoolError.
    """

    def __init__(self) -> None:
        self.size = 0
        self._algorithm = algorithms.AES(os.urandom(32))
        self._encryptor = self._cipher_at(0)
        try:
            self._file = TemporaryFile()  # noqa: SIM115 - see close()
        except OSError as error:
            raise _no_space(reason_of(error)) from None

    def close(self) -> None:
        with suppress(OSError):  # a full disk, which append() has reported
            self._file.close()

    def append(self, data: bytes, remaining_bytes: int) -> None:
        try:
            if not self.size:
                free = shutil.disk_usage(gettempdir()).free
                if remaining_bytes > _MAX_SHARE_OF_FREE_SPACE * free:
                    raise _no_space(f"its {size(remaining_bytes)} exceed half of the free space")
            self._file.write(self._encryptor.update(data))
            self._file.flush()
        except OSError as error:
            raise _no_space(reason_of(error)) from None
        self.size += len(data)

    def open(self) -> BoltFile:
        """Errors: FileError if it is not an etcd database."""
        return _DecryptedFile(self)

    def descriptor(self) -> int:
        return os.dup(self._file.fileno())

    def read(self, offset: int, length: int) -> bytes:
        block, skipped = divmod(offset, _BLOCK_BYTES)
        stored = os.pread(self._file.fileno(), skipped + length, offset - skipped)
        return self._cipher_at(block).update(stored)[skipped:]

    def _cipher_at(self, block: int) -> CipherContext:
        """In counter mode, decrypting is the same as encrypting."""
        return Cipher(self._algorithm, modes.CTR(block.to_bytes(_BLOCK_BYTES))).encryptor()


class _DecryptedFile(BoltFile):
    def __init__(self, spool: SpooledSnapshot) -> None:
        self._spool = spool
        self._start(Path("the snapshot"), spool.descriptor())

    def read(self, offset: int, size: int) -> bytes:
        return self._spool.read(offset, size)


def _no_space(reason: str) -> SpoolError:
    return SpoolError(
        f"A snapshot cannot be kept in the temporary directory: {reason}. Set TMPDIR to a"
        " directory with enough space."
    )
