"""Markdown tables for the benchmarks' results."""

from collections import Counter
from collections.abc import Iterable, Sequence


def table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    return "\n".join(map(row, (head, ["---"] * len(head), *rows)))


def row(cells: Sequence[object]) -> str:
    return f"| {' | '.join(map(str, cells))} |"


def outcome(*, met: bool) -> str:
    return "met" if met else "MISSED"


def by_cause(pages: Counter[str]) -> str:
    return ", ".join(f"{count} {cause}" for cause, count in pages.most_common()) or "0"
