"""Reads the YAML file that etcd takes with --config-file."""

from collections.abc import Mapping
from typing import Any

# The sections with TLS settings, and how the names of their flags begin.
_TRANSPORTS = {"client-transport-security": "", "peer-transport-security": "peer-"}


def file_settings(text: bytes) -> Mapping[str, str] | None:
    """Return the plain settings by their flag's name, as written; None if it is no such file.

    Sections and lists are left out: no version has dropped one.
    """
    root = _root(text)
    return None if root is None else _children(root, "scalar")


def transport_settings(text: bytes) -> Mapping[str, str]:
    """Return the settings of the two TLS sections by their flag's name."""
    sections = _children(_root(text) or [], "mapping")
    return {
        prefix + name: value
        for section, prefix in _TRANSPORTS.items()
        for name, value in _children(sections.get(section, []), "scalar").items()
    }


def _root(text: bytes) -> list[Any] | None:
    """Return the pairs of nodes at the top level."""
    import yaml  # noqa: PLC0415 - only `upgrade` and `audit` need it

    try:
        root = yaml.compose(text, Loader=yaml.BaseLoader)  # builds no objects, expands no aliases
    except (yaml.YAMLError, RecursionError, ValueError, OverflowError):
        return None
    return list(root.value) if isinstance(root, yaml.MappingNode) else None


def _children(pairs: list[Any], kind: str) -> dict[str, Any]:
    return {
        name.value: node.value for name, node in pairs if (name.id, node.id) == ("scalar", kind)
    }
