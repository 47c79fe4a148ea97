"""Reads the YAML file that etcd takes with --config-file."""

from collections.abc import Mapping
from typing import Any

# The TLS sections, and the prefix of their corresponding flags.
_TRANSPORTS = {"client-transport-security": "", "peer-transport-security": "peer-"}


def file_settings(text: bytes) -> Mapping[str, str] | None:
    """Return the scalar settings as text by flag name, or None if the file is not a YAML mapping.

    Sections and lists are omitted, because no etcd version has removed any of them.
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
    import yaml  # noqa: PLC0415 - few commands need it

    try:
        root = yaml.compose(text, Loader=yaml.BaseLoader)  # builds no objects, expands no aliases
    except (yaml.YAMLError, RecursionError, ValueError, OverflowError):
        return None
    return list(root.value) if isinstance(root, yaml.MappingNode) else None


def _children(pairs: list[Any], kind: str) -> dict[str, Any]:
    return {
        name.value: node.value for name, node in pairs if (name.id, node.id) == ("scalar", kind)
    }
