"""Charts in one line of text: bars for numbers, symbols for roles. Pure functions."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby, repeat
from operator import itemgetter
from typing import NamedTuple, TypeVar

from rich.text import Text

from etcdscope.model.cluster import Role
from etcdscope.output.terminal.symbols import BARS, DIM, GAP, ROLES

T = TypeVar("T")
_ROLE_STYLES: Mapping[str, str] = {Role.LEADER: "bold", Role.FOLLOWER: DIM}


class SparkPoint(NamedTuple):
    """A value at one time, None without data."""

    at: float
    value: float | str | None


@dataclass(frozen=True, slots=True)
class Axis:
    """The time axis: ``span`` seconds up to ``end``, in ``columns`` columns."""

    end: float
    span: float
    columns: int

    def column(self, at: float) -> int | None:
        """Return the column of a time.

        Columns start at multiples of their width, so that charts scroll evenly.
        """
        step = self.span / self.columns
        index = self.columns - 1 - (int(self.end / step) - int(at / step))
        return index if 0 <= index < self.columns else None


def slowest(points: Iterable[SparkPoint], axis: Axis) -> list[float | None]:
    seen: list[float | None] = [None] * axis.columns
    for at, value in points:
        index = axis.column(at)
        if index is not None and isinstance(value, (int, float)):
            seen[index] = max(seen[index] or 0.0, float(value))
    return seen


def latest(points: Iterable[SparkPoint], axis: Axis) -> list[str]:
    words = [""] * axis.columns
    for at, value in points:
        index = axis.column(at)
        if index is not None and isinstance(value, str):
            words[index] = value
    return words


def bars(values: Sequence[float | None], tallest: float, styles: Sequence[str] = ()) -> Text:
    """Return one bar a column, each in its style; gaps mean no data."""
    began = next((i for i, v in enumerate(values) if v is not None), len(values))
    return _joined(
        (GAP if i > began else " ", DIM) if value is None else (_bar(value, tallest), style)
        for i, (value, style) in enumerate(zip(values, styles or repeat(""), strict=False))
    )


def _bar(value: float, tallest: float) -> str:
    return BARS[min(int(value / tallest * len(BARS)), len(BARS) - 1)]


def role_chart(words: Sequence[str]) -> Text:
    return _joined((ROLES.get(word, " "), _ROLE_STYLES.get(word, "red")) for word in words)


def _joined(signs: Iterable[tuple[str, str]]) -> Text:
    """Join the characters; neighbours of the same style share a span."""
    text = Text()
    for style, run in groupby(signs, key=itemgetter(1)):
        text.append("".join(sign for sign, _ in run), style=style)
    return text
