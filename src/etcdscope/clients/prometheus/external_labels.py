"""Reads the external labels from the configuration that Prometheus shows."""

import re
from collections.abc import Mapping

import msgspec

# Prometheus formats the text itself. Its megabytes of scrape jobs need not be parsed.
_SECTION = re.compile(r"^  external_labels:\n((?:    .{1,1000}\n){1,100})", re.MULTILINE)


class _Config(msgspec.Struct):
    yaml: str


class _Answer(msgspec.Struct):
    data: _Config


def external_labels_in(body: bytes) -> Mapping[str, str]:
    """Return the labels in an answer of /api/v1/status/config, and none for any other answer."""
    try:
        section = _SECTION.search(msgspec.json.decode(body, type=_Answer).data.yaml)
        return msgspec.yaml.decode(section[1], type=dict[str, str]) if section else {}
    except (ValueError, RecursionError):
        return {}
