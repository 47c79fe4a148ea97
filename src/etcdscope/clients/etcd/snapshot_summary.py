"""The hidden file beside a compressed or encrypted snapshot that ``backup save`` wrote.

Its SHA-256 of the stored bytes reveals damage without the private key.
"""

import hashlib
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

MAX_SUMMARY_BYTES: Final = 2**20
CHANGED: Final = "has changed since it was saved: its summary has another SHA-256"


class SnapshotSummary(Struct, frozen=True, kw_only=True):
    """What a later run must know of a snapshot. It is stored, so fields can only be added.

    ``key_sample``: the lowest hashes of the keys without a lease.
    ``reliable``: its pages are intact, and it has no CORRUPT alarm.
    ``sha256``: of the file as it is stored. Version 0.3.0 recorded none.
    """

    revision: int
    unleased_keys: int
    key_sample: tuple[Annotated[int, Meta(ge=0, lt=2**32)], ...]
    reliable: bool
    sha256: str = ""


def summary_name(snapshot: str) -> str:
    return f".{snapshot}.json"


def parse_summary(stored: bytes) -> SnapshotSummary | None:
    """Return None if it is damaged."""
    with suppress(msgspec.DecodeError, UnicodeError, RecursionError):
        return msgspec.json.decode(stored, type=SnapshotSummary)
    return None


def summary_beside(snapshot: Path) -> SnapshotSummary | None:
    """Return None if it is missing or damaged. Errors: OSError."""
    path = snapshot.parent / summary_name(snapshot.name)
    with suppress(FileNotFoundError), path.open("rb") as file:
        return parse_summary(file.read(MAX_SUMMARY_BYTES))
    return None


def sha256_of(chunks: Iterable[bytes]) -> str:
    digest = hashlib.sha256()
    for chunk in chunks:
        digest.update(chunk)
    return digest.hexdigest()
