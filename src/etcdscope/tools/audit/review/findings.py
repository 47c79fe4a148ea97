"""Turns the findings of detectors into lines, so that the review decides nothing a second time."""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from etcdscope.core.diagnose.member_state import member_state
from etcdscope.model.cluster import Member
from etcdscope.model.finding import Finding, Severity
from etcdscope.model.public.audit import AuditLine, Judgement
from etcdscope.model.signal import FLAGS
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.audit.review.rules import REVIEW_RULES

NO_RESPONSE: Final = "No response came from there. For the reason, run etcdscope check."


def lines_of(window: Window, findings: Iterable[Finding], ids: Collection[str]) -> list[AuditLine]:
    return [line_of(window, finding) for finding in findings if finding.detector in ids]


def line_of(window: Window, finding: Finding) -> AuditLine:
    names = {member.id: member.label for member in window.members}
    # The audit may have read a flag from a variable or a file, and not from the command line.
    sources = (
        "the members' settings" if FLAGS.name in (one.signal, one.derived_from) else one.source
        for one in finding.evidence
    )
    return AuditLine(
        finding.detector,
        "danger" if finding.severity is Severity.CRITICAL else "advice",
        f"{finding.text}.",
        next((source(name) for name in sources if name), ""),
        REVIEW_RULES[finding.detector].fix,
        names.get(finding.subject.name, ""),
    )


def judged(rule: str, level: Judgement, value: str, basis: str = "", member: str = "") -> AuditLine:
    """Return a line with the usual change of its rule, unless it is fine."""
    return AuditLine(rule, level, value, basis, REVIEW_RULES[rule].fix * (level != "fine"), member)


def source(name: str) -> str:
    return f"Source: {name}."


def not_seen(rule: str, what: str, remedy: str) -> AuditLine:
    return AuditLine(rule, "unknown", what, change=remedy)


def responding(window: Window, members: Iterable[Member]) -> list[str]:
    """Return their ids. Root on its host shows no more of a member whose process is gone."""
    return [member.id for member in members if member_state(window, member).reachable]


def not_seen_of(
    window: Window, rule: str, what: str, members: Collection[Member], remedy: str
) -> Iterator[AuditLine]:
    """``remedy``: for the members that respond."""
    up = responding(window, members)
    down = [member.id for member in members if member.id not in up]
    for ids, advice in ((up, remedy), (down, NO_RESPONSE)):
        if ids:
            yield not_seen(rule, f"{what} of {window.labels(ids)}", advice)
