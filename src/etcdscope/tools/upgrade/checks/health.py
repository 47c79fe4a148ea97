"""Checks that the cluster is healthy enough to keep serving while each member restarts."""

from collections.abc import Iterable, Iterator

from etcdscope.core.diagnose.causes import ABSENT, ISOLATED, UNREACHABLE
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident, Level, Step
from etcdscope.model.knowledge.version import format_version
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.text.formatting import format_evidence, rough_duration
from etcdscope.tools.upgrade.checks.releases import required_before
from etcdscope.tools.upgrade.checks.seen import endpoints, labels, oldest, responding_members
from etcdscope.tools.upgrade.checks.steps import snapshot_step
from etcdscope.tools.upgrade.results import Check, UpgradeFacts

# Causes that block an upgrade even as warnings, because a member is missing or data may differ.
BLOCKING_CAUSES = frozenset(
    {
        *ABSENT,
        *ISOLATED,
        *UNREACHABLE,
        "apply-lag",
        "auth-diverged",
        "cluster-id-mixed",
        "data-diverged",
        "learner-stuck",
        "member-never-started",
        "member-removed-running",
        "member-restarting",
        "member-stopped",
        "members-returned",
        "membership-changing",
        "membership-diverged",
        "quorum-margin-zero",
    }
)
QUORUM_CAUSES = ISOLATED | {"quorum-lost", "quorum-margin-zero", "member-restarting"}
# Causes that a separate upgrade check covers, or that do not affect an upgrade.
IGNORED_CAUSES = frozenset(
    {
        "auth-off",
        "backup-stale",
        "db-fragmented",
        "flags-drift",
        "leader-misplaced",
        "learners-at-maximum",
        "pre-vote-off",
        "restart-would-fail",
        "tls-off",
        "version-known-bad",
        "version-skew",
        "voters-even",
        "voters-too-many",
    }
)
# If the upgrade fails and this snapshot is restored, all later writes are lost.
MAX_BACKUP_AGE_SECONDS = 24 * 3600.0


def check_incidents(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield a check for each open incident that affects the upgrade.

    Missing members come first, because other repairs may take another member down.
    """
    relevant = [
        i for i in facts.incidents if i.severity > Severity.INFO and i.cause not in IGNORED_CAUSES
    ]
    relevant.sort(key=lambda i: (not _blocks_upgrade(i), -i.severity))
    missing = {m.id for m in facts.verdict.members if not (m.reachable or m.is_learner)}
    urgent = [i for i in relevant if i.subject.name in missing or i.cause in QUORUM_CAUSES]
    yield from map(_incident_check, urgent)
    yield from _check_unreachable(facts, relevant)
    yield from (_incident_check(i) for i in relevant if i not in urgent)


def check_restarts(facts: UpgradeFacts) -> Iterator[Check]:
    """An upgrade restarts every member, so each of them must be able to come back."""
    blocking = {incident.cause for incident in facts.incidents if _blocks_upgrade(incident)}
    problems = (one for outlook in facts.restarts.values() for one in outlook.problems)
    for problem in dict.fromkeys(problems):
        if problem.cause not in blocking:
            yield Check(
                "restart-would-fail",
                Level.CRITICAL if problem.certain else Level.UNKNOWN,
                problem.summary.removesuffix("."),
                steps=(Step(problem.repair),),
            )


def _incident_check(incident: Incident) -> Check:
    return Check(
        incident.cause,
        Level.CRITICAL if _blocks_upgrade(incident) else Level.WARNING,
        incident.summary,
        tuple(format_evidence(e, incident.names) for e in incident.evidence if e.for_),
        incident.runbook,
    )


def _check_unreachable(facts: UpgradeFacts, relevant: Iterable[Incident]) -> Iterator[Check]:
    reported = {i.subject.name for i in relevant if _blocks_upgrade(i)}
    unreachable = [m for m in facts.verdict.members if not m.reachable and m.id not in reported]
    if unreachable and responding_members(facts):
        yield Check(
            "member-unreachable",
            Level.CRITICAL,
            f"etcdscope cannot reach {labels(facts, [m.id for m in unreachable])}",
            tuple(f"{m.name}: {m.why_not}" for m in unreachable if m.why_not),
            (
                Step(
                    "Remove the cause, and check that all voters answer: an upgrade needs every"
                    " member.",
                    f"etcdctl --endpoints {endpoints(facts)} endpoint status",
                ),
                *(_remove_learner_step(facts, m.id) for m in unreachable if m.is_learner),
            ),
        )


def explain_unknown_version(facts: UpgradeFacts) -> Iterator[Check]:
    """Yield the reason why no version is known although a member is running."""
    if responding_members(facts):
        yield Check(
            "version-unknown",
            Level.UNKNOWN,
            "No member reports its version",
            ("with authentication on, etcd may give its status only to root",),
            (Step("Run this again with --user root, or with a certificate whose CN is root."),),
        )
    elif facts.verdict.cluster and not facts.verdict.members:
        yield Check(
            "members-unknown",
            Level.UNKNOWN,
            "The endpoint answers, but does not list the members",
            ("a learner refuses that request",),
            (Step("Run this again with the endpoint of a voter."),),
        )


def _blocks_upgrade(incident: Incident) -> bool:
    return incident.severity is Severity.CRITICAL or incident.cause in BLOCKING_CAUSES


def check_learners(facts: UpgradeFacts) -> Iterator[Check]:
    members = [m for m in facts.verdict.members if m.is_learner]
    if not members:
        return
    names = labels(facts, [m.id for m in members])
    # Older releases write a promotion only to the v2 store, which 3.6 no longer reads.
    fixed_in = required_before((3, 6))
    must_wait = oldest(facts) < fixed_in <= facts.release
    condition = (
        f"all members run {format_version(fixed_in)} or later, and " * must_wait
        + "it has caught up"
    )
    promote = (
        remedy(Procedure.PROMOTE, f"Promote {m.name} once {condition}.", m.id) for m in members
    )
    yield Check(
        "learners",
        Level.CRITICAL if len(members) > 1 else Level.WARNING,
        f"{names} {'are learners' if len(members) > 1 else 'is a learner'}",
        ("a learner does not vote, and membership should not change during an upgrade",),
        (*promote, *(_remove_learner_step(facts, m.id) for m in members)),
    )


def _remove_learner_step(facts: UpgradeFacts, member: str) -> Step:
    return remedy(
        Procedure.REMOVE_LEARNER,
        f"Or remove the learner {labels(facts, [member])}, if it is no longer needed.",
        member,
    )


def check_data_compared(facts: UpgradeFacts) -> Iterator[Check]:
    """Report members whose data could not be compared. A diverged member may refuse to restart."""
    voters = [m.id for m in responding_members(facts) if not m.is_learner]  # learners refuse HashKV
    missing = [member for member in voters if member not in facts.hashed]
    if missing and len(facts.verdict.members) > 1:
        yield Check(
            "data-compared",
            Level.UNKNOWN,
            f"The data of {labels(facts, missing)} could not be compared with the other members",
            steps=(
                Step(
                    "Compare the hashes at a recent revision, from `endpoint status -w json`: they"
                    " must be equal.",
                    f"etcdctl --endpoints {endpoints(facts)} endpoint hashkv --rev REVISION",
                ),
            ),
        )


def check_backup(facts: UpgradeFacts) -> Iterator[Check]:
    """Report a backup that is missing, damaged, suspect or too old."""
    newest = facts.backup
    if (
        newest
        and newest.whole
        and not newest.suspect
        and facts.at - newest.at <= MAX_BACKUP_AGE_SECONDS
    ):
        return
    if newest and not newest.whole:
        summary = (
            f"The backup {newest.path} {newest.why}" if newest.path else f"No backup: {newest.why}"
        )
    elif newest and newest.suspect:
        summary = f"The newest backup is suspect, because {newest.suspect}: {newest.path}"
    elif newest:
        summary = f"The newest backup is {rough_duration(facts.at - newest.at)} old: {newest.path}"
    elif facts.backup_jobs:
        return
    else:
        summary = "No known backup; set --backup FILE or --snapshot FILE"
    level = Level.CRITICAL if newest else Level.UNKNOWN
    yield Check("backup", level, summary, steps=(snapshot_step("upgrade"),))
