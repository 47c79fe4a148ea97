"""The members' own member lists."""

from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import groupby

from etcdscope.core.detect.facts.leader import leader
from etcdscope.model.cluster import MemberList
from etcdscope.model.persisted import IdentityChange
from etcdscope.model.signal import CLUSTER_ID, MEMBER_LIST, PROGRESS_MATCH
from etcdscope.model.timeseries.window import Window, cached_per_window

# Member lists are read every 5 s: three in a row must agree.
STABLE_LIST_SECONDS = 11.0
# Installers add control-plane nodes one after the other, each within minutes.
NEW_MEMBER_SECONDS = 600.0


def reported_member_lists(
    window: Window, *, over: float | None = None
) -> Iterator[tuple[float, MemberList]]:
    """Yield each member's lists with their times, oldest first.

    Of a run of equal lists, only the first and the last are included.
    """
    for reporter in window.members:
        for point in window.changes(reporter.id, MEMBER_LIST, over=over):
            if isinstance(point.value, MemberList):
                yield point.at, point.value


def recently_removed(window: Window, *, over: float) -> dict[str, tuple[str, float]]:
    """Return the label and the last time listed for each id that a member no longer lists.

    Absence from the window's members is not enough, because a new id is also absent until a quorum
    has confirmed it.
    """
    present = {m.id for m in (*window.members, *window.removed_but_listed)}
    gone = {
        change.member: (str(change.before), change.at)
        for change in window.persisted.changes
        if change.what == "removed"
        and change.at > window.now - over
        and change.member not in present
    }
    for reporter in window.members:
        points = window.changes(reporter.id, MEMBER_LIST, over=over)
        lists = [(p.at, p.value.members) for p in points if isinstance(p.value, MemberList)]
        listed = {m.id: (m.label, at) for at, members in lists for m in members}
        remaining = present.union(*({m.id for m in members} for _, members in lists[-1:]))
        for member in sorted(listed.keys() - remaining):  # a replay must name the same member
            gone[member] = max(
                listed[member], gone.get(member, ("", 0.0)), key=lambda entry: entry[1]
            )
    return gone


def was_listed(window: Window, member: str) -> bool:
    """Return whether any member list in the window has this id."""
    return any(
        m.id == member for _, listed in reported_member_lists(window) for m in listed.members
    )


def seconds_listed(window: Window, member: str) -> float:
    """Return for how many seconds the id has been listed, or inf if nobody saw it being added."""
    lists = reported_member_lists(window)
    times = (at for at, listed in lists if any(m.id == member for m in listed.members))
    first = min(times, default=window.now)
    for change in reversed(window.persisted.changes):
        if (change.what, change.member) == ("added", member):
            return window.now - min(first, change.at)
    return float("inf") if first - window.began < 1.0 else window.now - first


def is_new(window: Window, member: str) -> bool:
    """Return whether the member is missing from any member list of the last ten minutes."""
    lists = (listed.members for _, listed in reported_member_lists(window, over=NEW_MEMBER_SECONDS))
    return any(all(m.id != member for m in members) for members in lists)


@cached_per_window
def stable_member_list(window: Window, member: str) -> frozenset[tuple[str, bool]] | None:
    """Return the ids and learner flags that a member has listed in three polls; None if they vary.

    Even a linearizable list is the member's own view: the member waits for the read index, and then
    reads its local store.
    """
    points = window.points(member, MEMBER_LIST, over=STABLE_LIST_SECONDS + 10.0)
    lists = [(p.at, p.value.members) for p in points if isinstance(p.value, MemberList)]
    changes = groupby(members for _, members in lists)
    distinct = {frozenset((m.id, m.is_learner) for m in members) for members, _ in changes}
    if len(distinct) != 1 or lists[-1][0] - lists[0][0] < STABLE_LIST_SECONDS - 2.0:
        return None
    return distinct.pop() if lists[-1][0] > window.now - STABLE_LIST_SECONDS else None


def forced_new_cluster(window: Window) -> IdentityChange | None:
    """Return the restart in which the only voter dropped all others, if there was one."""
    return next((change for change in window.persisted.changes if change.what == "voters"), None)


def still_listed(window: Window, member: str, since: float) -> bool | None:
    """Return whether the other members still list the member, or None if not polled since.

    A removed member exits before etcdscope reads the new member list, but it disappears from the
    leader's progress immediately. The other members' lists are used instead if there is no other
    leader, or if the member is polled through a pod.
    """
    leader_id = leader(window)
    if leader_id in ("", member) or window.through_pod(member):
        lists = [
            p.value
            for m in window.members
            if m.id != member
            and (p := window.last(m.id, MEMBER_LIST))
            and p.at > since
            and isinstance(p.value, MemberList)
        ]
        return (
            all(any(m.id == member for m in member_list.members) for member_list in lists)
            if lists
            else None
        )
    leader_match = window.last(leader_id, PROGRESS_MATCH, leader_id)
    if leader_match is None:
        return None
    member_match = window.last(leader_id, PROGRESS_MATCH, member, within=60.0)
    # A removed member never returns under the same id.
    if member_match is None or member_match.at < leader_match.at:
        return False
    return True if leader_match.at > since else None


def commonest_cluster_id(
    window: Window, members: Iterable[str], within: float | None = None
) -> str:
    """Return the cluster id that most of these members report, empty if none does."""
    votes = Counter(filter(None, (window.string(m, CLUSTER_ID, within=within) for m in members)))
    return max(votes, key=lambda cluster: (votes[cluster], cluster), default="")
