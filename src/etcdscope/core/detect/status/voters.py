"""Which voters count toward the quorum, given their statuses."""

from collections.abc import Sequence

from msgspec import Struct

from etcdscope.core.detect.facts.leader import (
    has_quorum,
    last_read_sent_at,
    leader_reported_by,
)
from etcdscope.core.detect.facts.liveness import (
    PortState,
    failed_by,
    port_state,
    refused_since,
    responds,
    silence_duration,
)
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach
from etcdscope.core.detect.status.members import status
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    RAFT_LEAD,
)
from etcdscope.model.status import Condition, Indication, MemberStatus, Service
from etcdscope.model.timeseries.window import Window, cached_per_window

# A hypervisor that migrates a machine pauses it for about a second.
VM_PAUSE_SECONDS = 1.8


# In these conditions a member takes no part in Raft, unless its peers say otherwise.
_ABSENT = frozenset(
    {
        Condition.NEVER_STARTED,
        Condition.STOPPED,
        Condition.STARTING,
        Condition.FROZEN,
        Condition.DOWN,
    }
)
_UNEXPLAINED = frozenset({Condition.JOINING, Condition.SILENT, Condition.UNKNOWN})


class Voters(Struct, frozen=True):
    """Ids of the voters by what their status means for the quorum."""

    available: tuple[str, ...]  # it works, as etcdscope or its peers see
    lagging: tuple[str, ...]  # it responds, but needs a snapshot first, or its disk hangs
    unavailable: tuple[str, ...]  # it takes no part in Raft
    unsure: tuple[str, ...]  # it may vote, but nothing shows that it works


@cached_per_window
def voters(window: Window) -> Voters:
    """Return the voters of the trusted member list by their present state."""
    by_id = {m.id: status(window, m.id) for m in window.voters}
    others_serve = any(one.completes_requests for one in by_id.values())
    groups = {member: _group(one, others_serve=others_serve) for member, one in by_id.items()}
    names = Voters.__struct_fields__
    return Voters(*(tuple(m for m, group in groups.items() if group == name) for name in names))


def _group(one: MemberStatus, *, others_serve: bool) -> str:
    """Return the name of the ``Voters`` field that a member belongs in."""
    if one.condition in _ABSENT:
        return "unsure" if one.seen.may_vote else "unavailable"
    if one.condition in _UNEXPLAINED:
        return "unavailable" if one.seen.heard is False else "unsure"
    if one.indication in (
        Indication.NOT_FOLLOWING,
        Indication.HEARS_NOBODY,
        Indication.LOST_LEADER,
    ):
        return "unavailable"
    if one.indication in (Indication.NEEDS_SNAPSHOT, Indication.RAFT_BLOCKED):
        return "lagging"
    # In an outage every member fails its clients, which says nothing about its vote.
    return "unsure" if others_serve and one.service is Service.NOT_AT_ALL else "available"


def unpolled_voters(window: Window) -> tuple[str, ...]:
    """Return the voters whose first poll is under way."""
    waiting = (
        m.id for m in window.voters if status(window, m.id).indication is Indication.NOT_ASKED
    )
    return tuple(member for member in waiting if not is_out_of_reach(window, member))


@cached_per_window
def seconds_without_leader(window: Window) -> float | None:
    """Return for how many seconds the voters have had no leader, or None if they may have one.

    A member with a blocked raft loop keeps reporting a leader that has stepped down or died.
    """
    reported = {
        m.id: window.string(m.id, RAFT_LEAD) for m in window.voters if responds(window, m.id)
    }
    seconds = [
        window.held_seconds(m, RAFT_LEAD, "")
        for m, leader_id in reported.items()
        if leader_id == ""
    ]
    if not seconds:
        return None
    for leader_id in filter(None, set(reported.values())):
        if reported.get(leader_id) == "":
            continue
        if leader_id in reported or leader_id not in voters(window).unavailable:
            return None
        seconds.append(silence_duration(window, leader_id))
    return min(seconds)


def may_be_paused(window: Window) -> bool:
    """Return whether all voters have just stopped responding, and none refuses connections.

    Then etcdscope's machine, or the one that all members run on, may have been paused.
    """
    members = [m.id for m in window.voters]
    refused = any(port_state(window, m) is PortState.REFUSED for m in members)
    return not refused and min(silence_duration(window, m) for m in members) < VM_PAUSE_SECONDS


def closed_since(window: Window, member: str) -> float:
    """Return since when both ports of the member have refused connections, or 0 if they do not."""
    both = port_state(window, member) is port_state(window, member, "peer") is PortState.REFUSED
    return (refused_since(window, member) or 0.0) if both else 0.0


def served_read_since(window: Window, member: str, since: float) -> bool:
    """Return whether the member just served a linearizable read that was sent after ``since``."""
    point = window.last(member, LINEARIZABLE_OK, within=2.5)
    leader_id = window.string(member, RAFT_LEAD)
    if not (point and point.value == 1 and point.at > window.now - 0.9 and leader_id):
        return False
    # Compare the send time. From a distant member, the response to a read from before the failure
    # can arrive after the refused connection that reveals the failure.
    return last_read_sent_at(window, member) > since


def read_proves_quorum(window: Window) -> bool:
    """Return whether linearizable reads have succeeded since the missing voters last responded."""
    states = voters(window)
    missing = (*states.unavailable, *states.unsure)
    since = max((failed_by(window, m) for m in missing if window.last_response_at(m)), default=0.0)
    return any(
        has_quorum(window, member, since) and leader_reported_by(window, member) != ""
        for member in states.available
    )


def quorum_loss_summary(window: Window, missing: Sequence[str]) -> str:
    """Return the sentence that names the voters without which the quorum is lost."""
    return (
        f"Quorum lost: {len(missing)} of {len(window.voters)} members"
        f" {'is' if len(missing) == 1 else 'are'} unreachable ({window.labels(missing)})"
    )
