"""The results as Markdown."""

import re
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from bench.markdown import table
from bench.width.cases import API, CLUSTER, Case, Command
from bench.width.groups import SCALES
from bench.width.measuring import Usage

THIS: Final = "this checkout"
_PLUMBING: Final = re.compile(
    r" --(agent|comment|listen|sha256|name|initial-cluster(?:-token)?|data-dir) \S+| --yes|\?a=\S+"
)


class Row(NamedTuple):
    """``usages``: by checkout and scale; None for a run that failed."""

    case: Case
    inputs: str
    usages: Mapping[tuple[str, int], Usage | None]
    peer: Usage | None = None

    @property
    def failed(self) -> bool:
        """A failure of the older commit does not count: it lacks what was added since."""
        return any(not usage for (version, _), usage in self.usages.items() if version == THIS)


def label(words: str) -> str:
    """Return a command or request as the manual would write it."""
    short = words.replace(f"{CLUSTER}/", "…/").replace(API, "")
    if "--agent" not in short.split()[:2]:
        short = _PLUMBING.sub("", short)
    return "`" + re.sub(r"\{(\w+)\}", lambda name: name[1].upper(), short) + "`"


def _cell(usage: Usage | None, case: Case) -> str:
    if not usage:
        return "–"
    digits = 2 if isinstance(case, Command) else 3
    return f"{usage.cpu_seconds:.{digits}f} / {usage.peak_mb:.0f}" + "?" * usage.unknown


def results(rows: Sequence[Row], versions: Sequence[str]) -> str:
    columns = [(version, scale) for version in versions for scale in SCALES]
    head = [
        f"{scale}×" if version == THIS else f"{version}, {scale}×" for version, scale in columns
    ]
    lines = []
    for case, inputs, usages, peer in rows:
        cells = [
            ""
            if key not in usages
            else "FAILED"
            if key[0] == THIS and not usages[key]
            else _cell(usages[key], case)
            for key in columns
        ]
        peer_words = case.peer if isinstance(case, Command) else None
        beside = f"{label(peer_words)} {_cell(peer, case)}" if peer_words else ""
        lines.append([label(case.words), inputs, *cells, beside])
    return table(["CPU s / peak MB", "input", *head, "peer, on the larger input"], lines)


def replay_speeds(row: Row, seconds: Mapping[tuple[str, int], float]) -> str:
    """Return a sentence with the recorded time for each second of CPU, start-up included."""
    speeds = (
        f"{seconds[version, scale] / usage.cpu_seconds:.0f} times"
        f" for {seconds[version, scale]:.0f} s ({version})"
        for (version, scale), usage in row.usages.items()
        if usage
    )
    return f"During faults, `replay` is faster than real time: {', '.join(speeds)}."
