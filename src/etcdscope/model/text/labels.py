"""The labels that users give their clusters."""

import re
from collections.abc import Mapping


def prometheus_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels under names that every Prometheus and Alertmanager accepts."""
    return {_sanitize_name(name): value for name, value in labels.items() if name and value}


def _sanitize_name(name: str) -> str:
    name = re.sub(r"\W|^(?=\d)", "_", name, flags=re.ASCII)
    return re.sub(r"^__+", "_", name)  # two leading underscores are reserved
