"""What the statuses of all voters mean for the clients of the cluster."""

from math import inf
from typing import Final

from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.status.members import status
from etcdscope.model.status import MemberStatus, Service
from etcdscope.model.timeseries.window import Window, cached_per_window

# With etcd's default timeouts, an election after the loss of the leader takes 1 to 2 s.
ELECTION_SECONDS: Final = 2.5


def _of_voters(window: Window) -> list[MemberStatus]:
    """A learner serves no linearizable requests in any case."""
    return [status(window, voter.id) for voter in window.voters]


@cached_per_window
def failing_voters(window: Window) -> tuple[str, ...]:
    """Return the voters that serve their clients badly, or not at all."""
    return tuple(voter.id for voter in window.voters if status(window, voter.id).fails_clients)


@cached_per_window
def outage_since(window: Window) -> float:
    """Return since when no member has completed a request, or infinity if one may have."""
    voters = _of_voters(window)
    failing = [one.unserved_since for one in voters if one.service is Service.NOT_AT_ALL]
    # Members that etcdscope cannot see may be a quorum of their own.
    if len(voters) - len(failing) >= window.quorum or any(one.completes_requests for one in voters):
        return inf
    return max(failing, default=inf)


def no_member_serves(window: Window) -> bool:
    """Return whether no member has completed a request for longer than an election takes."""
    return window.now - outage_since(window) >= ELECTION_SECONDS


def no_member_serves_well(window: Window) -> bool:
    """Return whether the problem is the cluster's, and not that of single members."""
    voters = _of_voters(window)
    others = [one for one in voters if not one.fails_clients]
    well = any(one.service is Service.WELL for one in others)
    return bool(voters) and not well and len(others) < window.quorum


def voters_not_following(window: Window) -> tuple[str, ...]:
    """Return the responding voters whose latest poll names another leader than most, or none."""
    leader_id = leader(window)
    responding = (m.id for m in window.voters if status(window, m.id).responds)
    return tuple(m for m in responding if leader_reported_by(window, m) not in (None, leader_id))


def voters_agree(window: Window) -> bool:
    """Return whether all voters follow one leader; True if that cannot be read."""
    reported = {leader_reported_by(window, voter.id) for voter in window.voters} - {None}
    return len(reported) <= 1 and "" not in reported
