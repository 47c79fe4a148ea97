"""What the agent's own polls, port probes and the member's peers indicate."""

from itertools import takewhile

from etcdscope.core.detect.facts.flags import election_timeout
from etcdscope.core.detect.facts.host import state_evidence
from etcdscope.core.detect.facts.leader import (
    leader,
    leader_reported_by,
    quorum_excluding,
    stays_leaderless,
)
from etcdscope.core.detect.facts.liveness import (
    RESPONSE_IN_FLIGHT_SECONDS,
    SILENCE_THRESHOLD_SECONDS,
    PortState,
    accepts_connections,
    failed_by,
    host_is_silent,
    is_joining,
    is_starting,
    others_responding,
    port_state,
    refused_since,
    responds,
    silence_duration,
)
from etcdscope.core.detect.facts.member_lists import still_listed
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach, peer_connections
from etcdscope.core.detect.facts.raft_loop import blocked_raft_loop
from etcdscope.core.detect.facts.reachability import (
    NotFollowing,
    PeerReachability,
    keeps_quorum,
    not_following,
    peer_reachability,
    reports_newer_leader,
)
from etcdscope.core.detect.facts.replication import needs_snapshot
from etcdscope.core.detect.facts.responses import may_answer_late
from etcdscope.core.detect.facts.shutdown import (
    graceful_shutdown_age,
    may_be_draining,
    may_drain_unobserved,
)
from etcdscope.core.detect.facts.sources import fails_handshake, rejects_polls
from etcdscope.core.detect.facts.waits import waits
from etcdscope.core.detect.status import pods
from etcdscope.model.reading import CONNECTION_FAILURES, Failure
from etcdscope.model.signal import ACTIVE_PEERS, DISCONNECT, LINEARIZABLE_OK, PORT_STATE, RAFT_LEAD
from etcdscope.model.source import FAST_POLL_SOURCES
from etcdscope.model.status import Condition, Indication, Sighting
from etcdscope.model.timeseries.window import Window

# A member learns of a new leader from its first message. If it reports no leader in two polls while
# a quorum follows one, it is isolated.
MIN_LEADERLESS_SECONDS = 0.4
# Followers time out after one to two election timeouts. The last follower therefore notices an
# isolated leader up to one timeout after the first, and etcdscope sees that one poll later.
POLL_DELAY_SECONDS = 0.6
# The other members learn of a new leader within this time.
LEADER_PROPAGATION_SECONDS = 0.2
# A member that has lost its leader requests votes at once. A scrape shows the replies within this
# time.
CAMPAIGN_SECONDS = 1.0
# After a first refusal, the peer port and the other client URLs are tried within this time.
FIRST_TRIES_SECONDS = 1.0


def sighting(window: Window, member: str) -> Sighting:
    if is_out_of_reach(window, member):
        return _from_peers(window, member)
    if responds(window, member):
        return Sighting(_of_responding(window, member))
    if _may_be_wrong_url(window, member):
        return Sighting(Indication.NOT_ASKED)
    return _of_absent(window, member)


def _of_absent(window: Window, member: str) -> Sighting:
    refuses = port_state(window, member) is PortState.REFUSED
    seen = _of_refusing(window, member) if refuses else _of_silent(window, member)
    if not refuses and seen.heard is None and _is_back_unseen(window, member):
        seen = Sighting(Indication.FAILS_HANDSHAKE)
    if seen.indication in (Indication.REMOVED, Indication.FAILS_HANDSHAKE):
        return seen
    if is_joining(window, member):
        return Sighting(Indication.NEW, False if refuses and not seen.heard else seen.heard)
    if graceful_shutdown_age(window, member) is None:
        return seen
    drains = refuses and seen.indication is not Indication.REFUSES
    return Sighting(Indication.CLIENT_PORT_CLOSED if drains else Indication.SHUT_DOWN, seen.heard)


def _may_be_wrong_url(window: Window, member: str) -> bool:
    """A client URL that has never worked says nothing until the other addresses were tried."""
    listed, before = window.member(member), window.statuses.get(member)
    if listed is None or window.last_response_at(member) is not None:
        return False
    is_judged = before is not None and before.condition is not Condition.UNKNOWN
    if is_judged or window.now - refusing_since(window, member) >= FIRST_TRIES_SECONDS:
        return False
    awaits_peer_port = window.last(member, PORT_STATE, "peer") is None
    refuses = port_state(window, member) is PortState.REFUSED
    return len(listed.client_urls) > 1 or (refuses and awaits_peer_port)


def _is_back_unseen(window: Window, member: str) -> bool:
    """A process that fails the handshake runs, whatever became of the one before it."""
    has_exited = window.last_response_at(member) and refused_since(window, member)
    before = window.statuses.get(member)
    was_gone = before is not None and before.condition in (Condition.DOWN, Condition.FROZEN)
    return bool(has_exited or was_gone) and fails_handshake(window, member)


def _heard(peers: PeerReachability) -> bool | None:
    return True if peers.reached else False if peers.lost else None


def _from_peers(window: Window, member: str) -> Sighting:
    """Nobody can poll this member, so its silence is no evidence."""
    heard = _heard(peer_connections(window, member))
    if heard is None:
        return Sighting(Indication.NOT_ASKED)
    return Sighting(Indication.SEEN_BY_PEERS if heard else Indication.LOST_BY_PEERS, heard)


# --- a member that responds ----------------------------------------------------------------------


def _of_responding(window: Window, member: str) -> Indication:
    if blocked_raft_loop(window, member):
        return Indication.RAFT_BLOCKED
    leader_id = leader(window)
    off = _off_leader(window, member, leader_id) if leader_id not in ("", member) else None
    if off is not Indication.NOT_FOLLOWING and leader_reported_by(window, member) == "":
        is_alone = window.network.hears_nobody(member)
        return Indication.HEARS_NOBODY if is_alone else off or Indication.NO_LEADER
    if off:
        return off
    if needs_snapshot(window, leader_id, member):
        return Indication.NEEDS_SNAPSHOT
    return Indication.FOLLOWS


def _off_leader(window: Window, member: str, leader_id: str) -> Indication | None:
    """Return the indication if the member has not followed the known leader for a while."""
    loss = not_following(window, member, leader_id)
    if (loss and _is_cut_off(window, member, leader_id, loss)) or quorum_excluding(window, member):
        return Indication.NOT_FOLLOWING
    reported = window.string(member, RAFT_LEAD)
    if reported in (None, leader_id) or _just_elected(window, leader_id, member):
        return None
    # A late agent may not have asked the others since the election that replaced a dead leader.
    if not responds(window, leader_id) and reports_newer_leader(window, member, leader_id):
        return None
    lasting = window.held_seconds(member, RAFT_LEAD, reported) > SILENCE_THRESHOLD_SECONDS
    return Indication.LOST_LEADER if lasting else None


def _is_cut_off(window: Window, member: str, leader_id: str, loss: NotFollowing) -> bool:
    read = window.last(member, LINEARIZABLE_OK)
    read_failed = read is not None and read.value == 0 and read.at > loss.since - 0.5
    if loss.seconds < MIN_LEADERLESS_SECONDS and not read_failed:
        return False
    has_quorum = keeps_quorum(window, leader_id, member, loss.since)
    if not is_within_election(window, leader_id, loss):
        return has_quorum is not False
    # The leader may be cut off, and the others have not noticed yet. Or the new leader's messages
    # wait in the member's queue.
    return bool(has_quorum) and not waits(window, member).is_late


def is_within_election(window: Window, leader_id: str, loss: NotFollowing) -> bool:
    """Return whether the other followers may yet lose the leader too."""
    return loss.seconds < election_timeout(window, leader_id)[0] + POLL_DELAY_SECONDS


def _just_elected(window: Window, leader_id: str, member: str) -> bool:
    """Return whether the member was last polled before it could know of the leader."""
    claim = window.last(leader_id, RAFT_LEAD)
    since = (
        claim.at - window.held_seconds(leader_id, RAFT_LEAD, leader_id)
        if claim and claim.value == leader_id
        else 0.0
    )
    return window.columns(member, RAFT_LEAD).newest.at < since + LEADER_PROPAGATION_SECONDS


# --- a member that refuses connections -----------------------------------------------------------


def refusing_since(window: Window, member: str) -> float:
    return refused_since(window, member) or window.last_response_at(member) or window.began


def _peer_port_closed_at(window: Window, member: str) -> float:
    """Return when the peer port was seen to close, or 0 if it was not, or has opened again."""
    probes = [p for p in window.changes(member, PORT_STATE, "peer") if p.value != "silent"]
    closed = [*takewhile(lambda probe: probe.value == PortState.REFUSED.value, reversed(probes))]
    return closed[-1].at if 0 < len(closed) < len(probes) else 0.0


def _of_refusing(window: Window, member: str) -> Sighting:
    since = refusing_since(window, member)
    if still_listed(window, member, since) is False:
        return Sighting(Indication.REMOVED)  # the next member list will lack it
    if peer_reachability(window, member, since).lost:
        return Sighting(Indication.REFUSES, heard=False)
    # What its peers received while it drained says nothing once its peer port has closed too.
    peers = peer_reachability(window, member, max(since, _peer_port_closed_at(window, member)))
    if peers.reached:
        drains = may_drain_unobserved(window, member)
        return Sighting(
            Indication.CLIENT_PORT_CLOSED if drains else Indication.HEARD_BY_PEERS, heard=True
        )
    # etcd keeps voting while it drains its clients' streams.
    probe = window.last(member, PORT_STATE, "peer")
    if probe is None or probe.at < since or probe.value != PortState.OPEN.value:
        return Sighting(Indication.REFUSES)
    closed = (
        Indication.CLIENT_PORT_CLOSED if may_be_draining(window, member) else Indication.NO_RESPONSE
    )
    return Sighting(closed if window.last_response_at(member) else Indication.ONLY_PEER_PORT)


# --- a member that is silent ---------------------------------------------------------------------


def _of_silent(window: Window, member: str) -> Sighting:
    starting = is_starting(window, member)
    if not starting and silence_duration(window, member) < SILENCE_THRESHOLD_SECONDS:
        asked = window.last_response_at(member) is not None
        return Sighting(Indication.NO_RESPONSE if asked else Indication.NOT_ASKED)
    heard = _heard(peer_reachability(window, member, failed_by(window, member)))
    if starting:
        return Sighting(Indication.PORT_REOPENED, heard)
    if _is_frozen(window, member):
        return Sighting(Indication.ONLY_ACCEPTS, heard, may_answer_late(window, member))
    if heard:
        return Sighting(Indication.HEARD_BY_PEERS, heard)
    if heard is False and (gone := _how_it_is_gone(window, member)):
        return Sighting(gone, heard)
    lost = heard is False or _others_cannot_elect(window, member)
    return Sighting(Indication.NO_RESPONSE, False if lost else None)


def _how_it_is_gone(window: Window, member: str) -> Indication | None:
    """Return what else shows that a member is down, given that its peers have lost it."""
    if host_is_silent(window, member):
        peer_port_open = port_state(window, member, "peer") is PortState.OPEN
        return None if peer_port_open else Indication.HOST_SILENT
    return Indication.NODE_SILENT if pods.node_is_silent(window, member) else None


def _is_frozen(window: Window, member: str) -> bool:
    """Return whether the member accepts connections, and has had time to respond on them."""
    return (
        accepts_connections(window, member)
        and _timed_out(window, member)
        and not rejects_polls(window, member)
        and not _just_reconnected(window, member)
        and not pods.relay_may_hang(window, member)
    )


def is_freeze_proven(window: Window, member: str) -> bool:
    """Return whether anything besides an open, silent port shows that the member is frozen.

    A member that starts without its peers has such a port too, but it has closed its connections.
    One without free descriptors still sends on those that it has.
    """
    responded_at = window.last_response_at(member)
    disconnected_at = window.columns(member, DISCONNECT).newest.at
    if responded_at and disconnected_at < responded_at - RESPONSE_IN_FLIGHT_SECONDS:
        return True
    return bool(state_evidence(window, member) or idle_streams(window, member))


def idle_streams(window: Window, member: str) -> list[str]:
    """Return the peers whose streams to the member are open, while nothing from it arrives."""
    peers = peer_reachability(window, member, failed_by(window, member))
    still_open = [peer for peer in peers.lost if window.number(peer, ACTIVE_PEERS, member) == 1]
    return [] if peers.reached else still_open


def _timed_out(window: Window, member: str) -> bool:
    """Return whether a poll timed out, or has been pending for longer than usual."""
    targets = [t for source, t in window.targets_of(member).items() if source in FAST_POLL_SOURCES]
    # It has never responded, so the first poll of each source must have ended.
    if window.last_response_at(member) is None:
        expected = 1 if window.through_pod(member) else len(FAST_POLL_SOURCES)
        return len(targets) >= expected and any(t.failure is Failure.TIMEOUT for t in targets)
    overdue = window.now - SILENCE_THRESHOLD_SECONDS
    return any(t.failure in CONNECTION_FAILURES for t in targets) or all(
        t.at < overdue for t in targets
    )


def _just_reconnected(window: Window, member: str) -> bool:
    """Return whether the client port was unreachable, and no poll has failed since it recovered."""
    if window.through_pod(member):
        return pods.just_reconnected(window, member)
    last_response_at = window.last_response_at(member) or window.began
    polls = [t for source, t in window.targets_of(member).items() if source in FAST_POLL_SOURCES]
    probes = window.changes(member, PORT_STATE, "client", over=window.now - last_response_at)
    for before, cut, restored in reversed(
        [*zip((None, *probes), probes, probes[1:], strict=False)]
    ):
        if (
            before
            and before.value == PortState.OPEN.value
            and before.at > last_response_at + SILENCE_THRESHOLD_SECONDS
        ):
            continue  # the member was already frozen, and the network lost a single probe
        if (cut.value, restored.value) == (PortState.SILENT.value, PortState.OPEN.value):
            return all(poll.at < restored.at + SILENCE_THRESHOLD_SECONDS for poll in polls)
    return False


def _others_cannot_elect(window: Window, member: str) -> bool:
    """Return whether all responding members are leaderless, and their campaigns fail.

    Followers exchange no messages, so this is their only sign that another follower is lost.
    """
    others = others_responding(window, member)
    return bool(others) and all(
        stays_leaderless(window, other)
        or window.held_seconds(other, RAFT_LEAD, "") >= CAMPAIGN_SECONDS
        for other in others
    )
