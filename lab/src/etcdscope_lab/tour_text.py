"""The demo's tour as text: captions between the lines of `watch`, and the table of results."""

from collections.abc import Sequence
from datetime import tzinfo

from rich.text import Text

from etcdscope.model.incident import Level
from etcdscope.model.text.formatting import clock, duration
from etcdscope.output.terminal.columns import Cell, columns
from etcdscope.output.terminal.lines import fold, line
from etcdscope.output.terminal.symbols import DIM, LEVELS, OK
from etcdscope_lab.tour import StopResult

# A cause that is named later than this after the detection has its own time in the table.
NAMED_LATER = 0.5
HEADS = ("FAULT", "MEMBER", "DETECTED IN", "CAUSE", "CORRECT", "CLOSED IN")


def caption(
    at: float, title: str, text: str, width: int | None, zone: tzinfo | None = None
) -> list[Text]:
    words = f"{title} {text}".strip()
    return fold([line(f"{clock(at, zone)}  ▸ ", (words, "bold cyan"))], width)


def summary(results: Sequence[StopResult]) -> list[Text]:
    """Return the table: each fault, the cause that was reported, and the times."""
    rows: list[list[Cell]] = [[(head, DIM) for head in HEADS]]
    for result in results:
        sign = OK if result.correct else LEVELS[Level.CRITICAL]
        cells = zip(HEADS, _cells(result), strict=True)
        rows.append([(cell, sign.style if head == "CORRECT" else "") for head, cell in cells])
    return fold(columns(rows), None)


def _cells(result: StopResult) -> tuple[str, ...]:
    return (
        result.fault,
        ", ".join(result.members) or "–",
        _seconds(result.detected_after),
        _cause(result),
        "yes" if result.correct else f"no: {result.expected}",
        _seconds(result.closed_after),
    )


def _cause(result: StopResult) -> str:
    detected, named = result.detected_after, result.named_after
    if detected is None or named is None:
        return result.cause or "none"
    if named - detected > NAMED_LATER:
        return f"{result.cause} ({duration(named)})"
    return result.cause


def _seconds(seconds: float | None) -> str:
    return "–" if seconds is None else duration(seconds)
