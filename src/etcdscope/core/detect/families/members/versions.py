"""Detects mixed etcd versions, unfinished downgrades, and versions with known defects."""

from collections.abc import Callable, Iterator
from functools import partial

from msgspec import Struct

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.maintenance_calls import ever_requested
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.defrag_defects import DEFRAG_DEFECTS, DefragDefect
from etcdscope.model.knowledge.version import WRITE_LOSS_VERSION_RANGE, Version, version_of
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


def _format_version(version: Version) -> str:
    return ".".join(map(str, version))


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
        f"The members run etcd {_format_version(oldest)} ({oldest_members}) to"
        f" {_format_version(newest)}{effect}",
        tuple(window.evidence(m, VERSION, _format_version(v)) for m, v in by_member.items()),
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


def _always(_: Window) -> bool:
    return True


class Defect(Struct, frozen=True):
    """A published defect of the versions from ``first`` up to, but not including, ``fixed``.

    ``applies``: whether the defect can affect this cluster.
    """

    first: Version
    fixed: Version
    issue: str
    summary: str
    severity: Severity = Severity.INFO
    applies: Callable[[Window], bool] = _always


def _has_one_member(window: Window) -> bool:
    return len(window.members) == 1


def _has_peers(window: Window) -> bool:
    return len(window.members) > 1


def _has_learners(window: Window) -> bool:
    return any(m.is_learner for m in window.members)


def _has_auth_enabled(window: Window) -> bool:
    return any(window.number(m.id, AUTH_ON) == 1 for m in window.members)


def _exposed_by_defrag(defect: DefragDefect, window: Window) -> bool:
    requested = (ever_requested(window, m.id, "Defragment") for m in window.members)
    return any(requested) and (_has_peers(window) or not defect.needs_peers)


_LEASE_REVOCATION_SUMMARY = "a leader that was stalled can revoke leases that clients are renewing"
# Taken from etcd's changelogs and the issues that they cite, most severe first.
DEFECTS = (
    Defect(*WRITE_LOSS_VERSION_RANGE, "etcd-io/etcd#13766",
           "after a crash under load, a member can have different data from the rest",
           Severity.WARNING),
    Defect((3, 5, 0), (3, 5, 5), "etcd-io/etcd#14370",
           "a single member can lose an acknowledged write when it crashes",
           Severity.WARNING, _has_one_member),
    *(Defect(d.first, d.fixed, d.issue, d.summary, Severity.WARNING,
             _has_peers if d.needs_peers else _always)
      for d in DEFRAG_DEFECTS if not d.avoidable),
    Defect((3, 5, 0), (3, 5, 6), "etcd-io/etcd#14571",
           "with auth on, a member that recovers from a snapshot can have different data",
           Severity.WARNING, _has_auth_enabled),
    Defect((3, 5, 0), (3, 5, 13), "etcd-io/etcd#15247", _LEASE_REVOCATION_SUMMARY),
    Defect((3, 5, 0), (3, 5, 13), "etcd-io/etcd#17529",
           "a watch can miss events after a compaction"),
    Defect((3, 5, 1), (3, 5, 20), "etcd-io/etcd#19557",
           "a restart can undo the promotion of a learner", applies=_has_learners),
    Defect((3, 5, 0), (3, 5, 26), "etcd-io/etcd#20967",
           "an upgrade to 3.6 can bring back removed members: upgrade to 3.5.26 first",
           applies=_has_peers),
    Defect((3, 6, 0), (3, 6, 5), "etcd-io/etcd#15247", _LEASE_REVOCATION_SUMMARY),
    *(Defect(d.first, d.fixed, d.issue, d.summary, applies=partial(_exposed_by_defrag, d))
      for d in DEFRAG_DEFECTS if d.avoidable),
)  # fmt: skip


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

    Signal:  the version of every member compared with a table of defects, and whether learners,
             users or further members are there to trigger them.
    Source:  Maintenance.Status; etcd's changelogs.
    Means:   The severity depends on the defect. The finding names the most serious one first and is
             reported once.
    Next:    If the defect loses data, data-diverged shows whether it has.
    """
    by_member = _member_versions(window)
    affected_by: dict[Defect, list[str]] = {}
    for defect in DEFECTS:
        affected = [m for m, v in by_member.items() if defect.first <= v < defect.fixed]
        if affected and defect.applies(window):
            affected_by[defect] = affected
    if not affected_by:
        return
    worst = max(affected_by, key=lambda d: d.severity)  # a tie goes to the earlier entry
    members = affected_by[worst]
    versions = ", ".join(sorted({_format_version(by_member[m]) for m in members}))
    more = f" ({len(affected_by) - 1} more known)" if len(affected_by) > 1 else ""
    yield Finding(
        Subject.member(members[0]) if len(members) == 1 and len(by_member) > 1 else CLUSTER,
        worst.severity,
        f"etcd {versions} has a known defect, fixed in {_format_version(worst.fixed)}:"
        f" {worst.summary}"
        f" ({worst.issue}){more}",
        tuple(
            Evidence("defect", d.issue, source=VERSION.source,
                     says=f"{d.summary}; fixed in {_format_version(d.fixed)}")
            for d in affected_by
        ),
        confidence=1.0,
    )  # fmt: skip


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
