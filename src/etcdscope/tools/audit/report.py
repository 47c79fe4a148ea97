"""The result of an audit, which is also its JSON."""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Final, Literal, NamedTuple

from msgspec import Struct

from etcdscope.model.changes.wording import plural
from etcdscope.model.incident import Level
from etcdscope.model.public.audit import AuditLine, AuditSection, Judgement
from etcdscope.model.public.reshaping import Moment, moment
from etcdscope.model.records import replace
from etcdscope.tools.audit.review.lines import section_of
from etcdscope.tools.audit.review.rules import ALL_RULES
from etcdscope.tools.audit.rules import CIS_EDITION, RULES

AuditStatus = Literal["fail", "unknown", "pass"]
WORST_FIRST: Final[tuple[AuditStatus, ...]] = ("fail", "unknown", "pass")


class Assessment(NamedTuple):
    """A status, and the observation that it rests on."""

    status: AuditStatus
    evidence: str


class AuditCheck(Struct, frozen=True, kw_only=True):
    """One check of one member. ``member`` is empty for the cluster, ``fix`` unless it fails."""

    id: str
    cis: str
    title: str
    status: AuditStatus
    member: str
    evidence: str
    fix: str


class SecretCount(Struct, frozen=True, kw_only=True):
    """Kubernetes Secrets by how they are stored. ``providers`` counts the encrypted ones.

    ``unencrypted_revisions``: of overwritten or deleted Secrets, unless ``history_error`` says why
    they were not counted. ``unencrypted_in_free_pages``: compacted revisions that are still in the
    file; they are searched only in a snapshot.
    ``history_partial``: the history was too long to watch, so Secrets that were both written and
    deleted since the last compaction are not counted.
    ``complete``: false if some of the data could not be read.
    """

    total: int
    unencrypted: int
    providers: dict[str, int]
    unencrypted_revisions: int = 0
    complete: bool = True
    history_error: str = ""
    unencrypted_in_free_pages: int = 0
    free_pages_searched: bool = False
    history_partial: bool = False


class AuditReport(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What ``etcdscope audit --json`` prints. ``status`` is the worst of all checks.

    ``target``: the cluster id, an endpoint or the snapshot. ``complete``: every member answered, or
    the whole snapshot was read. ``checks``: those of security, and a failed one for each danger in
    ``sections``. A snapshot has no ``sections`` and no ``headline``.
    """

    at: Moment
    target: str
    status: AuditStatus
    summary: str
    complete: bool
    cis_edition: str
    checks: tuple[AuditCheck, ...]
    skipped: tuple[str, ...]
    notes: tuple[str, ...]
    secrets: SecretCount | None = None
    headline: str = ""
    sections: tuple[AuditSection, ...] = ()
    cluster_name: str = ""  # only if several clusters were audited

    @property
    def level(self) -> Level:
        """Return the level of the exit code, or a warning if there is only advice."""
        if code := self.exit_code():
            return Level.CRITICAL if code == Level.CRITICAL.exit_code else Level.UNKNOWN
        return Level.WARNING if any(one.level == "advice" for one in self.sections) else Level.OK

    def exit_code(self, *, strict: bool = False) -> int:
        if self.status == "fail":
            return 2
        observed = self.complete and any(check.status == "pass" for check in self.checks)
        return 0 if observed and (self.status == "pass" or not strict) else 3


def passes_if(holds: bool, evidence: str) -> Assessment:
    return Assessment("pass" if holds else "fail", evidence)


def unknown(why: str) -> Assessment:
    return Assessment("unknown", why)


def worst(statuses: Iterable[AuditStatus]) -> AuditStatus:
    return min(statuses, key=WORST_FIRST.index, default="unknown")


def check_of(rule_id: str, member: str, *parts: Assessment) -> AuditCheck:
    """Combine the assessments of several ports or files: the worst ones decide."""
    rule, status = RULES[rule_id], worst(part.status for part in parts)
    evidence = dict.fromkeys(part.evidence.rstrip(".") for part in parts if part.status == status)
    return AuditCheck(
        id=rule.id,
        cis=rule.cis,
        title=rule.title,
        status=status,
        member=member,
        evidence="; ".join(evidence),
        fix=rule.fix if status == "fail" else "",
    )


def report_of(
    target: str,
    checks: Iterable[AuditCheck],
    now: float,
    *,
    complete: bool,
    skip: Collection[str] = (),
    notes: Iterable[str] = (),
    secrets: SecretCount | None = None,
    sections: Sequence[AuditSection] = (),
) -> AuditReport:
    """Return the report. ``checks``: those of security. ``sections``: the others."""
    whole = AuditReport(
        at=moment(now),
        target=target,
        status="unknown",
        summary="",
        complete=complete,
        cis_edition=CIS_EDITION,
        checks=tuple(checks),
        skipped=(),
        notes=tuple(notes),
        secrets=secrets,
        sections=tuple(sections),
    )
    return without(whole, skip)


def without(report: AuditReport, skip: Collection[str]) -> AuditReport:
    """Leave out these ids, and sum up the rest, with the rules that fail first."""
    security = [check for check in report.checks if check.id in RULES and check.id not in skip]
    sections = [
        section_of(one.id, (line for line in one.lines if line.id not in skip), one.how_to_change)
        for one in report.sections
        if one.id != "security"
    ]
    kept = [
        *(_failed(line, one) for one in sections for line in one.lines if line.level == "danger"),
        *security,
    ]
    by_rule = _by_rule(kept)
    order = {rule: place for place, rule in enumerate(ALL_RULES)}
    kept.sort(key=lambda c: (WORST_FIRST.index(by_rule[c.id]), order.get(c.id, 0), c.member))
    report = replace(
        report,
        status=worst(by_rule.values()),
        summary=_counts(kept),
        checks=tuple(kept),
        skipped=tuple(sorted({*report.skipped, *skip})),
        sections=(*sections, _security(security)) if sections else (),
    )
    return replace(report, headline=_headline(report)) if sections else report


def _by_rule(checks: Sequence[AuditCheck]) -> dict[str, AuditStatus]:
    return {one.id: worst(c.status for c in checks if c.id == one.id) for one in checks}


def _counts(checks: Sequence[AuditCheck]) -> str:
    count = Counter(_by_rule(checks).values())
    return f"{count['fail']} failed, {count['unknown']} unknown, {count['pass']} passed."


def _failed(line: AuditLine, section: AuditSection) -> AuditCheck:
    return AuditCheck(
        id=line.id,
        cis="",
        title=ALL_RULES[line.id].title,
        status="fail",
        member=line.member,
        evidence=line.value.rstrip("."),
        fix=f"{line.change} {section.how_to_change}".strip(),
    )


def _security(checks: Sequence[AuditCheck]) -> AuditSection:
    statuses = [*_by_rule(checks).values()]
    level: Judgement = (
        "danger" if "fail" in statuses else "fine" if "pass" in statuses else "unknown"
    )
    passed = f"{plural(len(statuses), 'check')} passed."
    summary = passed if set(statuses) == {"pass"} else _counts(checks)
    return AuditSection(id="security", level=level, summary=summary)


def _headline(report: AuditReport) -> str:
    lines = [line for section in report.sections for line in section.lines]
    if danger := next((line for line in lines if line.level == "danger"), None):
        return f"Not ready for its next bad day. {danger.value}"
    if failed := {check.id for check in report.checks if check.status == "fail"}:
        return f"{plural(len(failed), 'security check')} failed."
    if report.level is Level.UNKNOWN:
        return "The audit is incomplete."
    if advice := sum(line.level == "advice" for line in lines):
        return f"No danger was found, but {plural(advice, 'change')} would make it safer."
    return "No danger was found, and nothing that was seen needs a change."
