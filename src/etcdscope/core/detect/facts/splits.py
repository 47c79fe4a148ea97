"""Members that lead a cluster of their own, beside the one that they were part of."""

from collections.abc import Iterator

from etcdscope.core.detect.facts.leader import READ_IN_FLIGHT_SECONDS, has_quorum, leader
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.model.cluster import MemberList
from etcdscope.model.signal import LINEARIZABLE_OK, MEMBER_LIST, RAFT_STATE
from etcdscope.model.timeseries.window import Window


def rival_leaders(window: Window) -> Iterator[tuple[str, str]]:
    """Yield each member that has split off, with the leader of the original side."""
    leader_id = leader(window)
    for member in window.members if leader_id else ():
        if (
            member.id == leader_id
            or not _claims_leadership(window, member.id)
            or not _claims_leadership(window, leader_id)
        ):
            continue
        since = window.now - min(
            window.held_seconds(claimant, RAFT_STATE, "leader")
            for claimant in (member.id, leader_id)
        )
        if all(_served_as_leader(window, claimant, since) for claimant in (member.id, leader_id)):
            # When the original side loses a voter, the forced member can count as the leader.
            if has_dropped(window, leader_id, member.id) and not has_dropped(
                window, member.id, leader_id
            ):
                yield leader_id, member.id
            else:
                yield member.id, leader_id


def has_dropped(window: Window, member: str, other: str) -> bool:
    """Return whether a member's own member list is known, and lacks the other member."""
    own_list = window.typed_value(member, MEMBER_LIST, MemberList)
    return own_list is not None and all(listed.id != other for listed in own_list.members)


def _claims_leadership(window: Window, member: str) -> bool:
    return responds(window, member) and window.string(member, RAFT_STATE) == "leader"


def _served_as_leader(window: Window, member: str, since: float) -> bool:
    """Return whether the member served a linearizable read and then still claimed leadership.

    The order matters. A frozen leader still claims leadership when it resumes, but serves reads
    only after it has become a follower of the new leader.
    """
    state_polled_at = window.columns(member, RAFT_STATE).newest.at
    reads = window.points(member, LINEARIZABLE_OK, over=window.now - since)
    return has_quorum(window, member, since) and any(
        read.value == 1 and since + READ_IN_FLIGHT_SECONDS < read.at <= state_polled_at
        for read in reads
    )
