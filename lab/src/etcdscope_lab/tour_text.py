"""The demo's tour as text: captions between the lines of `watch`, and the table of results."""

from collections.abc import Sequence
from datetime import tzinfo

from rich.text import Text

from etcdscope.model.incident import Level
from etcdscope.model.text.formatting import clock, duration
from etcdscope.surfaces.lines import fold, line
from etcdscope.surfaces.symbols import DIM, LEVELS, OK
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
    rows = [_cells(result) for result in results]
    widths = [max(len(row[i]) for row in (HEADS, *rows)) for i in range(len(HEADS))]
    lines = [
        Text("  ".join(f"{head:{widths[i]}}" for i, head in enumerate(HEADS)).rstrip(), style=DIM)
    ]
    for result, row in zip(results, rows, strict=True):
        text = Text()
        sign = OK if result.correct else LEVELS[Level.CRITICAL]
        for i, cell in enumerate(row):
            text.append(f"{cell:{widths[i]}}  ", style=sign.style if HEADS[i] == "CORRECT" else "")
        text.rstrip()
        lines.append(text)
    return lines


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
