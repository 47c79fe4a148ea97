"""Runs the upgrade checks in the order in which their steps apply, and builds the report."""

from collections.abc import Callable, Iterator, Sequence

from etcdscope.model.incident import Level
from etcdscope.model.knowledge.releases import releases
from etcdscope.model.knowledge.version import format_version
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.upgrade.checks import config_files, flags, health, stores, versions
from etcdscope.tools.upgrade.checks.releases import newest_patch, required_before, upgrade_path
from etcdscope.tools.upgrade.checks.seen import (
    labels,
    newest,
    oldest,
    responding_members,
    without_version,
)
from etcdscope.tools.upgrade.checks.seen import versions as versions_of
from etcdscope.tools.upgrade.checks.steps import install, snapshot_step
from etcdscope.tools.upgrade.results import Check, UpgradeFacts, UpgradeReport

CHECKS: tuple[Callable[[UpgradeFacts], Iterator[Check]], ...] = (
    health.check_incidents,
    health.check_restarts,
    versions.check_versions_known,
    versions.check_pending_downgrade,
    versions.check_mixed_versions,
    versions.check_storage_version,
    health.check_learners,
    health.check_data_compared,
    health.check_backup,
    versions.check_auth,
    versions.check_required_patch,
    stores.check_stored_members,
    stores.check_v2_data,  # deleting v2 keys needs --enable-v2, so this comes first
    stores.check_v2_enabled,
    flags.check_flags,
    flags.check_revocation_lists,
    config_files.check_settings,
    stores.check_v2_requests,  # after v2 is disabled, so that no new requests reach the WAL
    versions.check_skipped_minors,
    versions.check_target_defects,
)
# Within a minor version flags and files stay as they are.
PATCH_CHECKS = (
    health.check_incidents,
    health.check_restarts,
    versions.check_versions_known,
    versions.check_pending_downgrade,
    health.check_data_compared,
    health.check_backup,
    versions.check_target_defects,
)


def evaluate_upgrade(facts: UpgradeFacts) -> UpgradeReport:
    """Return whether the cluster is ready, what prevents the upgrade, and the steps in order."""
    report, adapt = _report(facts), facts.deployment.fit
    already_adapted = {incident.runbook for incident in facts.incidents}
    checks = (
        c if c.steps in already_adapted else replace(c, steps=adapt(c.steps)) for c in report.checks
    )
    return replace(report, checks=tuple(checks), steps=adapt(report.steps))


def _report(facts: UpgradeFacts) -> UpgradeReport:
    name = format_version(facts.release[:2])
    if not responding_members(facts) or not versions_of(facts):
        unresponsive = tuple(health.explain_unknown_version(facts))
        checks = (*health.check_incidents(facts), *unresponsive)
        critical = any(check.level is Level.CRITICAL for check in checks)
        level = Level.CRITICAL if critical else Level.UNKNOWN
        readiness = (
            f"Not ready for etcd {name}" if critical else f"Readiness for etcd {name} unknown"
        )
        reason = (
            f"{unresponsive[0].summary}."
            if unresponsive and not critical
            else facts.verdict.sentence
        )
        summary = f"{readiness}. {reason}"
        return UpgradeReport(name, level, summary, facts.verdict, facts.at, checks=checks)
    if not facts.exact:
        facts = replace(facts, release=newest_patch(facts, facts.release))
    lowest, path = oldest(facts), upgrade_path(facts)
    if newest(facts)[:2] > facts.release[:2]:
        return _downgrade_report(facts, name)
    applicable = CHECKS if path else PATCH_CHECKS
    path = path or (facts.release,) * (facts.exact and lowest < facts.release)
    if not path:
        return _up_to_date_report(facts, name)
    results = [check for run_check in applicable for check in run_check(facts)]
    checks = tuple(sorted(results, key=lambda check: _minor(check.before)))
    level = _level(checks)
    ready = level is not Level.CRITICAL
    return UpgradeReport(
        name,
        level,
        _summary(name if applicable is CHECKS else format_version(facts.release), checks, level),
        facts.verdict,
        facts.at,
        tuple(map(format_version, path)),
        checks,
        (snapshot_step(format_version(facts.release)), *install(facts, facts.release))
        if ready
        else (),
        tuple(_notes(facts)),
        facts.blind_spots,
    )


def _minor(before: str) -> int:
    """Return the sort key of a check. Those without a version concern the cluster as it is now."""
    return int(before.partition(".")[2] or 0)


def _level(checks: Sequence[Check]) -> Level:
    levels = {check.level for check in checks}
    if Level.CRITICAL in levels:
        return Level.CRITICAL
    return Level.WARNING if levels else Level.OK


def _summary(name: str, checks: Sequence[Check], level: Level) -> str:
    def count(wanted: Level, singular: str, plural: str) -> str:
        number = sum(1 for check in checks if check.level is wanted)
        return f"{number} {singular if number == 1 else plural}" if number else ""

    unknown = count(Level.UNKNOWN, "unknown", "unknowns")
    if level is Level.CRITICAL:
        blockers = count(Level.CRITICAL, "blocker", "blockers")
        return f"Not ready for etcd {name}: {join_with_and(filter(None, (blockers, unknown)))}."
    if level is Level.OK:
        return f"Ready for etcd {name}."
    warnings = count(Level.WARNING, "warning", "warnings")
    if unknown:  # it may hide a blocker
        rest = join_with_and(filter(None, (unknown, warnings)))
        return f"Ready for etcd {name} only as far as it could be checked: {rest}."
    return f"Ready for etcd {name}, with {warnings}."


def _notes(facts: UpgradeFacts) -> Iterator[str]:
    yield from facts.unread
    yield from _dated(facts)
    if oldest(facts) < required_before((3, 6)) and facts.release >= (3, 6, 0) and not facts.stored:
        yield (
            "the member list in the database files was not checked (--snapshot FILE); check it"
            f" once all members run {format_version(required_before((3, 6)))} or later"
        )
    unchecked = sorted(m.name for m in responding_members(facts) if _without_variables(facts, m.id))
    if unchecked:
        yield (
            f"ETCD_* variables of {join_with_and(unchecked)} are unknown; run etcdscope on the"
            " member's host"
        )
    yield from stores.notes_on_wal(facts)
    if len(facts.verdict.members) == 1:
        yield "a single member: etcd is down for some seconds while it restarts"
    yield "keep all data directories: the upgrade needs them"


def _dated(facts: UpgradeFacts) -> Iterator[str]:
    """Yield the date of the list, and the versions that run although it does not know them."""
    known = releases()
    series = known.by_minor[facts.release[:2]]
    yield (
        f"releases and defects are from the {known.name}, whose newest patch of"
        f" {format_version(facts.release[:2])} is {format_version(series.newest)}"
        f" ({series.released})"
    )
    for version in sorted(set(filter(known.is_older_than, versions_of(facts).values()))):
        yield f"the defects of etcd {format_version(version)} are not known: it is newer than that"


def _without_variables(facts: UpgradeFacts, member: str) -> bool:
    options = facts.options.get(member)
    return options is not None and options.variables is None and not options.config_file


def _up_to_date_report(facts: UpgradeFacts, name: str) -> UpgradeReport:
    if unknown := labels(facts, without_version(facts)):
        summary = (
            f"Whether the whole cluster runs etcd {name} is unknown."
            f" The version of {unknown} is not known."
        )
        found = (*health.check_incidents(facts), *versions.check_versions_known(facts))
        return UpgradeReport(name, Level.UNKNOWN, summary, facts.verdict, facts.at, checks=found)
    checks = tuple(
        replace(check, level=Level.WARNING) for check in versions.check_pending_downgrade(facts)
    )
    caveat = ", but a downgrade is enabled" if checks else ""
    summary = f"The cluster runs etcd {format_version(oldest(facts))} already{caveat}."
    notes = tuple(_dated(facts))
    return UpgradeReport(
        name, _level(checks), summary, facts.verdict, facts.at, checks=checks, notes=notes
    )


def _downgrade_report(facts: UpgradeFacts, name: str) -> UpgradeReport:
    checks = (*health.check_incidents(facts), versions.plan_downgrade(facts))
    level = _level(checks)
    readiness = "Not ready" if level is Level.CRITICAL else "Ready"
    summary = f"{readiness} for etcd {name}: that is a downgrade."
    notes = tuple(_dated(facts))
    return UpgradeReport(name, level, summary, facts.verdict, facts.at, checks=checks, notes=notes)
