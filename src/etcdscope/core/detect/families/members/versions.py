"""Detects mixed etcd versions, unfinished downgrades, and versions with known defects."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.maintenance_calls import ever_requested
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.releases import Condition, Defect, releases
from etcdscope.model.knowledge.version import Version, format_version, version_of
from etcdscope.model.remedy import Procedure, remedy, restart_each
from etcdscope.model.signal import AUTH_ON, DOWNGRADE_TARGET, MEMBER_LIST, VERSION
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window

# A rolling upgrade takes minutes. After a day without progress it counts as stalled.
STALLED_UPGRADE_SECONDS = 86_400.0


def _member_versions(window: Window) -> dict[str, Version]:
    by_member = {
        m.id: version_of(window.string(m.id, VERSION, within=60.0)) for m in window.members
    }
    return {m: version for m, version in by_member.items() if version}


@detector(
    "version-skew",
    closes_after=5.0,
    kubernetes="no membership changes",
    impact="Features of the newer version stay off until the last member has it. A mixed cluster is"
    " supported only during an upgrade.",
    runbook=(
        restart_each("Upgrade the remaining members one at a time, one minor version at a time."),
        Step("List the versions.", "etcdctl --endpoints {endpoints} endpoint status -w table"),
    ),
)
def version_skew(window: Window, limits: Limits) -> Iterator[Finding]:
    """The members run different versions of etcd.

    Signal:  the version of every member, and since when they differ.
    Source:  Maintenance.Status; etcdscope's persisted state.
    Means:   An upgrade is under way; after a day without progress somebody forgot it. The cluster
             behaves as its oldest member. A rolling upgrade that makes progress is info.
    Next:    Finish the upgrade, member by member.
    """
    by_member = _member_versions(window)
    if len(set(by_member.values())) < 2:
        return
    oldest, newest = min(by_member.values()), max(by_member.values())
    oldest_members = window.labels(m for m, v in by_member.items() if v == oldest)
    last_upgrade_at = max((m.version_at for m in window.persisted.members), default=window.now)
    mixed_minor = newest[:2] != oldest[:2]
    skips_minor = mixed_minor and newest[1] - oldest[1] > 1
    stuck = mixed_minor and window.now - last_upgrade_at > STALLED_UPGRADE_SECONDS
    effect = f", so the cluster behaves as {oldest[0]}.{oldest[1]}" if mixed_minor else ""
    yield Finding(
        CLUSTER,
        Severity.WARNING if stuck or skips_minor else Severity.INFO,
        f"The members run etcd {format_version(oldest)} ({oldest_members}) to"
        f" {format_version(newest)}{effect}",
        tuple(window.evidence(m, VERSION, format_version(v)) for m, v in by_member.items()),
        confidence=1.0,
    )


@detector(
    "downgrade-running",
    closes_after=5.0,
    impact="The cluster behaves as the older version, and cannot be upgraded.",
    runbook=(
        restart_each(
            "To finish it, wait until every storage version shows the target. Then install that"
            " version on one member at a time.",
            "etcdctl --endpoints {endpoints} endpoint status -w table",
        ),
        Step(
            "Only to stay on the newer version, cancel it.",
            "etcdctl --endpoints {endpoints} downgrade cancel",
        ),
    ),
)
def downgrade_running(window: Window, limits: Limits) -> Iterator[Finding]:
    """A downgrade is enabled and not finished.

    Signal:  the target version of the downgrade.
    Source:  Maintenance.Status (etcd 3.6 and later).
    Means:   Somebody ran etcdctl downgrade enable. The downgrade ends by itself once every member
             runs the target version.
    """
    targets = {
        m.id: target for m in window.members if (target := window.string(m.id, DOWNGRADE_TARGET))
    }
    if targets:
        version = min(targets.values()).removesuffix(".0")
        yield Finding(
            CLUSTER,
            Severity.INFO,
            f"A downgrade to etcd {version} is enabled and not finished",
            tuple(window.evidence(m, DOWNGRADE_TARGET, target) for m, target in targets.items()),
            confidence=1.0,
        )


def _conditions(window: Window) -> dict[Condition, bool]:
    members = window.members
    return {
        "auth": any(window.number(m.id, AUTH_ON) == 1 for m in members),
        "defragmented": any(ever_requested(window, m.id, "Defragment") for m in members),
        "learners": any(m.is_learner for m in members),
        "one-member": len(members) == 1,
        "peers": len(members) > 1,
    }


@detector(
    "version-known-bad",
    period=SLOW_PERIOD_SECONDS,
    opens_after=1.0,
    closes_after=5.0,
    impact="None until the defect occurs.",
    runbook=(
        remedy(Procedure.SAVE_SNAPSHOT, "Save a snapshot first."),
        restart_each("Upgrade to the newest patch of this minor version, one member at a time."),
    ),
)
def version_known_bad(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster runs a version with a published defect that can affect it.

    Signal:  the version of every member compared with a dated list of defects, and whether
             learners, users or further members are there to trigger them.
    Source:  Maintenance.Status; etcd's changelogs.
    Means:   The severity depends on the defect. The finding names the most serious one first and is
             reported once.
    Not:     a defect that needs a rare event, such as a power cut at a certain moment, or a release
             that is newer than the list. etcdscope audit reports both.
    Next:    If the defect loses data, data-diverged shows whether it has.
    """
    by_member, known, holds = _member_versions(window), releases(), _conditions(window)
    affected_by: dict[Defect, list[str]] = {}
    for defect in known.defects:
        affected = [m for m, version in by_member.items() if defect.affects(version)]
        if affected and all(holds[condition] for condition in defect.needs):
            affected_by[defect] = affected
    reported = [defect for defect in affected_by if defect.level != "advice"]
    if not reported:
        return

    def fixed_in(defect: Defect) -> str:
        return defect.fixed_in(max(by_member[m] for m in affected_by[defect]))

    worst = max(reported, key=lambda d: d.level == "warning")  # a tie goes to the earlier entry
    members = affected_by[worst]
    versions = ", ".join(sorted({format_version(by_member[m]) for m in members}))
    more = f"{len(affected_by) - 1} more in the " if len(affected_by) > 1 else ""
    yield Finding(
        Subject.member(members[0]) if len(members) == 1 and len(by_member) > 1 else CLUSTER,
        Severity.WARNING if worst.level == "warning" else Severity.INFO,
        f"etcd {versions} has a known defect, {fixed_in(worst)}: {worst.summary} ({worst.id})"
        f" ({more}{known.name})",
        tuple(
            Evidence("defect", d.id, source=VERSION.source, says=f"{d.summary}; {fixed_in(d)}")
            for d in affected_by
        ),
        confidence=1.0,
    )


@detector(
    "members-returned",
    opens_after=1.0,
    closes_after=1.0,
    kubernetes="no membership changes",
    impact="None while they have no vote. etcd 3.7 gives them one: an upgrade to it can lose the"
    " quorum.",
    runbook=(
        Step("Do not upgrade to 3.7 before they are removed."),
        remedy(Procedure.SAVE_SNAPSHOT, "If you must remove any, save a snapshot first."),
        remedy(
            Procedure.REMOVE_MEMBER,
            "Remove each of them by its id, and no other member.",
            "MEMBER_ID",
        ),
    ),
)
def members_returned(window: Window, limits: Limits) -> Iterator[Finding]:
    """Members that were removed long ago are back in the member list.

    Signal:  members that the leader lists, but whose replication progress it does not track.
    Source:  Cluster.MemberList; the leader's progress at /debug/vars.
    Means:   An upgrade to 3.6 from 3.5.25 or earlier took them from the database file, where 3.5
             had left them (etcd-io/etcd#20967).
    Not:     a member that is being added: the leader tracks it before it lists it.
    """
    if not window.removed_but_listed:
        return
    names = join_with_and(sorted(f"{m.label} ({m.id})" for m in window.removed_but_listed))
    opening = "Removed members are" if len(window.removed_but_listed) > 1 else "A removed member is"
    yield Finding(
        CLUSTER,
        Severity.WARNING,
        f"{opening} back in the member list: {names}",
        tuple(
            Evidence("peer_urls", ", ".join(m.peer_urls), source=MEMBER_LIST.source, member=m.id)
            for m in window.removed_but_listed
        ),
        confidence=0.95,
    )
