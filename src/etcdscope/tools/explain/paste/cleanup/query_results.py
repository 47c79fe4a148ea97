"""Converts the JSON response of a Prometheus query to the text exposition format."""

import json
from typing import Final

from etcdscope.model.text.regex import regex

_ENVELOPE: Final = regex(r'\{\s*+"status":[^\[]{0,100}+\[')
_SERIES: Final = regex(
    r'\{\s*+"metric":\s*+(\{[^{}]*+\}),\s*+"value":\s*+\[[\d\s.]++,\s*+"([^"]++)"\s*+\]\s*+\}'
)


def convert_query_results(text: str) -> str:
    """Return the text with a line for each series of an instant vector."""
    if '"__name__"' not in text or not _SERIES.search(text):
        return text
    return _SERIES.sub(
        lambda match: _format_sample(match[1], match[2]) or match[0], _ENVELOPE.sub("", text)
    )


def _format_sample(metric: str, value: str) -> str:
    try:
        labels = json.loads(metric)
    except (ValueError, RecursionError):
        return ""
    name = labels.pop("__name__", "")
    pairs = ",".join(f'{label}="{label_value}"' for label, label_value in labels.items())
    return f"\n{name}{{{pairs}}} {value}\n"
