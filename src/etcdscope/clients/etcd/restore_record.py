"""The empty file beside the backups whose time is that of the last successful test restore."""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

RECORD_NAME: Final = ".etcdscope-restored"


def record_restore(snapshot: Path) -> None:
    """Do nothing for a pipe or a URL. Errors: OSError."""
    if snapshot.is_file():
        (snapshot.parent / RECORD_NAME).touch()


def last_restore_at(locations: Iterable[Path]) -> float:
    """Return the latest time that these directories or files have recorded, or 0. Blocks."""
    times = [0.0]
    for location in locations:
        with suppress(OSError):
            directory = location if location.is_dir() else location.parent
            times.append((directory / RECORD_NAME).stat().st_mtime)
    return max(times)
