"""Parses etcd versions, and holds the version facts that detectors and ``explain`` share."""

import re

Version = tuple[int, int, int]
_VERSION = re.compile(r"(\d{1,9})\.(\d{1,9})\.(\d{1,9})")
DEFAULT_QUOTA_BYTES = 2.0 * 1024**3  # the same in every version


def version_of(text: str | None) -> Version | None:
    """Return (major, minor, patch), or None if the text does not start with a version."""
    match = _VERSION.match(text or "")
    return (int(match[1]), int(match[2]), int(match[3])) if match else None


def series_text(version: tuple[int, ...]) -> str:
    return f"{version[0]}.{version[1]}"


def format_version(version: tuple[int, ...]) -> str:
    return ".".join(map(str, version))


# From etcd's recovery guide: more revisions than a week of 1,500 writes a second.
USUAL_BUMP = 1_000_000_000
