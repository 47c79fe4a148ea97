"""The arguments that `registry` and `registry changes` share."""

from pathlib import Path

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.sizes import size_or_none


def bytes_per_second(text: str) -> float:
    """Return 20MB as a number."""
    rate = size_or_none(text.strip().removesuffix("/s"))
    if rate is None or rate >= 1e15:
        raise SettingsError(f"--rate {text} is not a size; write 20MB, or 0 for no limit.")
    return rate


def database_in(directory: Path) -> Path:
    for name in ("member/snap/db", "snap/db", "db"):
        if (directory / name).is_file():
            return directory / name
    raise SettingsError(
        f"registry: the directory {directory} has no member/snap/db; name a snapshot file."
    )
