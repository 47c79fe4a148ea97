"""Grades and summarizes the lines of a section of the review."""

from collections.abc import Iterable
from typing import Final

from etcdscope.model.changes.wording import plural
from etcdscope.model.incident import Level
from etcdscope.model.public.audit import AuditLine, AuditSection, Judgement, SectionId
from etcdscope.tools.audit.review.rules import SETS_FLAGS

LEVELS: Final[dict[Judgement, Level]] = {
    "danger": Level.CRITICAL,
    "advice": Level.WARNING,
    "unknown": Level.UNKNOWN,
    "fine": Level.OK,
}
TO_ACT_ON: Final[tuple[Judgement, ...]] = ("danger", "advice")


def section_of(name: SectionId, lines: Iterable[AuditLine], how_to_change: str) -> AuditSection:
    """What was not seen decides the level only if nothing else was."""
    ordered = tuple(sorted(lines, key=lambda line: [*LEVELS].index(line.level)))
    first = next((line for line in ordered if line.level != "unknown"), None)
    if first is None:
        summary = f"Not seen: {ordered[0].value}." if ordered else "Skipped."
        return AuditSection(id=name, level="unknown", summary=summary, lines=ordered)
    fine = [line for line in ordered if line.level == "fine"]
    if first.level != "fine":
        summary = first.value
    elif name == "settings":
        summary = f"{plural(len(fine), 'check')} passed."
    else:
        summary = " ".join(line.value for line in fine if not line.member) or first.value
    changes_flag = any(line.level in TO_ACT_ON and line.id in SETS_FLAGS for line in ordered)
    return AuditSection(
        id=name,
        level=first.level,
        summary=summary,
        lines=ordered,
        how_to_change=how_to_change if changes_flag else "",
    )
