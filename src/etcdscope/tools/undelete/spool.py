"""Keeps values for the length of a run, so that a compaction cannot take them away."""

from contextlib import suppress
from tempfile import SpooledTemporaryFile, gettempdir
from typing import Final

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from etcdscope.inputs.errors import reason_of
from etcdscope.tools.undelete.errors import UndeleteError

MEMORY_BYTES: Final = 16 << 20
_BLOCK_BYTES: Final = 256 << 10
_NONCE_BYTES: Final = 12


class ValueSpool:
    """A temporary file without a name, encrypted with a key that never leaves this process."""

    def __init__(self) -> None:
        self._file = SpooledTemporaryFile(MEMORY_BYTES)  # noqa: SIM115 - see close()
        self._cipher = AESGCM(AESGCM.generate_key(256))
        self._written_bytes = 0
        self._tail = bytearray()  # whole records, which wait until they fill a block

    def close(self) -> None:
        with suppress(OSError):  # a full disk, which append() has reported
            self._file.close()

    def append(self, value: bytes) -> tuple[int, int]:
        """Return the offset and length of the new record. The offset is also its nonce."""
        offset = self._written_bytes + len(self._tail)
        record = self._cipher.encrypt(offset.to_bytes(_NONCE_BYTES), value, None)
        self._tail += record
        if len(self._tail) >= _BLOCK_BYTES:
            self._write_tail()
        return offset, len(record)

    def read(self, offset: int, length: int) -> bytes:
        if (begin := offset - self._written_bytes) >= 0:
            record = bytes(self._tail[begin : begin + length])
        else:
            self._file.seek(offset)
            record = self._file.read(length)
        return self._cipher.decrypt(offset.to_bytes(_NONCE_BYTES), record, None)

    def _write_tail(self) -> None:
        try:
            self._file.seek(self._written_bytes)
            self._file.write(self._tail)
            self._file.flush()
        except OSError as error:
            raise UndeleteError(
                f"The old values cannot be kept in {gettempdir()}: {reason_of(error)}. Set TMPDIR"
                " to a directory with enough space."
            ) from None
        self._written_bytes += len(self._tail)
        self._tail.clear()
