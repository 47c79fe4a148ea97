"""A line of a view."""

from typing import NamedTuple

from rich.text import Text


class Row(NamedTuple):
    """A line. With a key it is selectable; lines with the same key are selected together."""

    text: Text
    key: str = ""


def plain(*texts: Text) -> list[Row]:
    """Return lines that are not selectable."""
    return [Row(text) for text in texts]
