"""Holds an incident whose cause is over, while members or controllers have not recovered."""

from collections.abc import Mapping

from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.replication import replication_lag
from etcdscope.core.detect.facts.shutdown import disconnects
from etcdscope.core.detect.families.consensus.quorum import cluster_unreachable
from etcdscope.core.detect.status.absence import RECOVERY_STABLE_SECONDS
from etcdscope.core.detect.status.members import status
from etcdscope.core.diagnose.causes import DISTURBING, SYMPTOMS
from etcdscope.core.diagnose.holding.case import Recovering, Undetected
from etcdscope.core.diagnose.impact import awaited_controllers
from etcdscope.core.diagnose.lifecycle.rules import RECOVERY_SECONDS
from etcdscope.model.cluster import MemberList
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.signal import (
    MEMBER_LIST,
    PROGRESS_STATE,
    PROPOSALS_FAILED,
)
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window

# Failing writes show up in the polls within this time.
FAILED_WRITES_LOOKBACK_SECONDS = 3.0
# A read confirms a lower revision, and its incident opens, within this time.
DATA_JUDGED_SECONDS = 3.0


def controllers_not_back(case: Undetected) -> Recovering | None:
    """It is not known yet what the fault did to the controllers of Kubernetes."""
    awaited = awaited_controllers(case.incident)
    return Recovering(awaited) if awaited else None


def data_not_judged(case: Undetected) -> Recovering | None:
    """etcd has just returned, and may have lost its data.

    It has another id or a lower revision, or its members are not known yet, so neither would show.
    """
    window, track = case.window, case.track
    changes = (one for one in window.persisted.changes if one.what in ("cluster", "revision"))
    is_new = any(0 <= window.now - one.at < DATA_JUDGED_SECONDS for one in changes)
    was_unreachable = case.incident.cause == cluster_unreachable.id
    is_recent = track is not None and window.now - track.observed < RECOVERY_SECONDS
    is_unlisted = was_unreachable and is_recent and window.persisted.members and not window.members
    if (is_new or is_unlisted) and case.incident.severity > Severity.INFO:
        return Recovering("it is not known yet whether etcd has kept its data")
    return None


def member_not_recovered(case: Undetected) -> Recovering | None:
    """A member that the fault has disturbed responds again, but is not well yet."""
    cause, subject = case.open.cause
    if cause not in DISTURBING | SYMPTOMS or case.open.keys.isdisjoint(case.tracking.tracks):
        return None
    for member, effect in recovering_members(case.window).items():
        if subject == CLUSTER or subject.touches(member):
            return Recovering(effect)
    return None


@cached_per_window
def recovering_members(window: Window) -> Mapping[str, str]:
    """Return the reason why each recovering member is not healthy yet, by member id."""
    leader_id = leader(window)
    reasons = {
        m.id: _sole_member_reason(window, m.id) or _recovery_reason(window, leader_id, m.id)
        for m in window.voters
        # A member that has split off never catches up, and has its own incident.
        if not any(c.what == "split" and c.member == m.id for c in window.persisted.changes)
    }
    return {member: reason for member, reason in reasons.items() if reason}


def _sole_member_reason(window: Window, member: str) -> str:
    """Return a reason if this member alone responds, and lists only itself.

    After --force-new-cluster, the window keeps the former members for some seconds.
    """
    own_list = window.typed_value(member, MEMBER_LIST, MemberList)
    if own_list is None or len(own_list.members) > 1 or len(window.members) == 1:
        return ""
    responding = [m.id for m in window.members if status(window, m.id).responds]
    return f"{window.label(member)} lists no other member" if responding == [member] else ""


def _recovery_reason(window: Window, leader_id: str, member: str) -> str:
    name = window.label(member)
    if not status(window, member).responds:
        return ""  # reported as a separate finding
    if leader_reported_by(window, member) == "":
        return f"{name} has no leader yet"
    progress = window.points(leader_id, PROGRESS_STATE, member, over=RECOVERY_STABLE_SECONDS)
    if any(p.value == "snapshot" for p in progress) or replication_lag(window, leader_id, member):
        return f"{name} has not caught up with the leader yet"
    one = status(window, member)
    is_back = window.now - max(one.away.until, one.absence.returned_at) < RECOVERY_STABLE_SECONDS
    if is_back or disconnects(window, member, RECOVERY_STABLE_SECONDS):
        return f"{name} has been back for less than {RECOVERY_STABLE_SECONDS:.0f} s"
    if one.was_leaderless(RECOVERY_STABLE_SECONDS):
        return f"{name} has had a leader again for less than {RECOVERY_STABLE_SECONDS:.0f} s"
    # TCP may still be retransmitting to the leader. In scrapes, only failed proposals show that.
    failed = Measurements(window, member).increase(
        PROPOSALS_FAILED,
        over=RECOVERY_STABLE_SECONDS if window.interval else FAILED_WRITES_LOOKBACK_SECONDS,
    )
    return f"writes through {name} have just failed" if failed else ""
