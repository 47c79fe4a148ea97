"""Reads the YAML file that etcd takes with --config-file."""

from collections.abc import Mapping


def file_settings(text: bytes) -> Mapping[str, str] | None:
    """Return the plain settings by their flag's name, as written; None if it is no such file.

    Sections and lists are left out: no version has dropped one.
    """
    import yaml  # noqa: PLC0415 - only `upgrade` needs it

    try:
        root = yaml.compose(text, Loader=yaml.BaseLoader)  # builds no objects, expands no aliases
    except (yaml.YAMLError, RecursionError, ValueError, OverflowError):
        return None
    if not isinstance(root, yaml.MappingNode):
        return None
    plain = (pair for pair in root.value if all(isinstance(one, yaml.ScalarNode) for one in pair))
    return {name.value: value.value for name, value in plain}
