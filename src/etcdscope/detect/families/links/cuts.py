"""Detects cut links between members: in both directions, in one, or only for new connections.

In rafthttp the receiver opens the connection. A follower's replies therefore use a connection that
the leader opened, and the leader's entries use one that the follower opened.
"""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.detect.causality import LOSS, SLOW_REQUESTS, on_any_subject, on_member_or_its_links
from etcdscope.detect.detector import detector, without_none
from etcdscope.detect.facts.follower_links import INITIAL_POLL_SECONDS, cut_follower_links
from etcdscope.detect.facts.leader import followed_for, leader
from etcdscope.detect.facts.links import (
    LINK_RECONNECT_SECONDS,
    LINK_SILENCE_SECONDS,
    MAX_TCP_BACKOFF_SECONDS,
    MIN_LEADERSHIP_SECONDS,
    MIN_PROGRESS_SAMPLES,
    RUNBOOK,
    has_unacknowledged_entries,
    in_tcp_backoff,
    link_silence,
    loses_packets,
    replies_lost,
    was_disconnected,
)
from etcdscope.detect.facts.liveness import responds
from etcdscope.detect.facts.reachability import (
    LINK_CUT_SECONDS,
    NotFollowing,
    not_following,
    peer_receives_from,
    seconds_since_reconnect,
)
from etcdscope.detect.facts.replication import replication_lag
from etcdscope.detect.facts.shutdown import graceful_shutdown_age
from etcdscope.detect.observed import observed
from etcdscope.detect.traits import Trait
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.reading import Histogram
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    PEER_RECEIVED_BYTES,
    PORT_STATE,
    PROGRESS_MATCH,
    RAFT_COMMIT,
    RAFT_LEAD,
    WAL_FSYNC,
    Unit,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# rafthttp marks a peer as inactive 5 s after its last message. A restarted peer reconnects
# immediately.
MIN_INACTIVE_SECONDS = 5.0
# After a link is repaired, etcd may report the peer as inactive indefinitely although all streams
# work, because only a new connection resets the state. Once the original cut may be older than the
# history in the window, the severity drops to info.
PEER_HISTORY_SECONDS = 590.0
# TCP retransmits a lost packet after 0.2, 0.4, 0.8 and 1.6 s. Even with a third of all packets
# lost, only one packet in a hundred is lost four times in a row.
MIN_CUT_SECONDS = 3.0


@detector(
    "link-one-way",
    depends_on=(SourceName.METRICS, SourceName.RAFTVARS),
    traits=Trait.NETWORK | Trait.CUT | Trait.DURING_RECOVERY | Trait.EPISODIC,
    closes_after=2.0,
    independent_fault=True,
    explains=(
        on_any_subject(*LOSS, "proposals-failing"),
        on_any_subject(*SLOW_REQUESTS, within=15),
        on_member_or_its_links("apply-lag", "member-isolated"),
    ),
    kubernetes="one API server",
    impact="One of the two members may have no leader, and can then serve no writes. Elections"
    " and membership changes may fail.",
    runbook=(
        *RUNBOOK,
        # Measured on etcd 3.5.30: after a cut of 150 s, the follower had no leader for another
        # 65 s.
        Step(
            "After the repair an old connection may hang for up to two minutes. Close it on the"
            " leader's host; etcd reconnects at once.",
            "ss -K dst {peer_host} sport = :2380",
        ),
    ),
)
def link_one_way(window: Window, limits: Limits) -> Iterator[Finding]:
    """The link between two members is cut in one or both directions, while a third reaches both.

    Signal:  a member without leader whose pre-vote requests still reach a third member, while
             nothing has passed between it and the leader for three seconds; a follower that goes on
             committing while the leader receives none of its replies; a peer that only one side
             calls inactive; or two followers that each miss the stream heartbeats of a peer.
    Source:  etcd_network_peer_received_bytes_total, etcd_network_active_peers, raft.status.
    Means:   A firewall rule or a route between exactly these two. Raft cannot repair it, because
             the third member still has a leader and ignores the other's votes (etcd issue 8129).
             The finding names the blocked direction if the members' indexes show it: a follower
             that has more entries than the leader knows of cannot reach the leader.
    Next:    Between two followers detection takes ten seconds and a scrape, since they exchange a
             Raft heartbeat only every 1.7 s. If only connections that the leader dials are blocked,
             etcd may switch to another one after ten seconds; raft then works, and only etcd's log
             shows failing probes. A repaired link counts as healthy when raft gets messages in both
             directions, which TCP may delay by up to two minutes.
    """
    leader_id = leader(window)
    findings: dict[frozenset[str], Finding] = {}
    for member in window.voters if leader_id else ():
        if finding := _check_link_to_leader(window, member.id, leader_id):
            findings[frozenset((member.id, leader_id))] = finding
    for voter in window.voters:
        for peer in window.keys(voter.id, ACTIVE_PEERS):
            severity = _inactive_peer_severity(window, voter.id, peer)
            if severity and window.number(peer, ACTIVE_PEERS, voter.id) == 1:
                findings.setdefault(
                    frozenset((voter.id, peer)),
                    _inactive_peer_finding(window, voter.id, peer, severity),
                )
    for pair in sorted(cut_follower_links(window)):
        findings[frozenset(pair)] = _follower_link_finding(window, *pair)
    yield from findings.values()


def _check_link_to_leader(window: Window, member: str, leader_id: str) -> Finding | None:
    if member == leader_id:
        return None
    leader_loss = not_following(window, member, leader_id)
    if leader_loss is None:
        return _check_lost_replies(window, member, leader_id)
    connected_peers = [
        peer
        for peer in leader_loss.agreeing
        if peer not in (member, leader_id)
        and peer_receives_from(window, peer, member, leader_id, leader_loss)
        and (
            seconds_since_reconnect(window, peer, member, leader_loss.since)
            or LINK_RECONNECT_SECONDS
        )
        >= LINK_RECONNECT_SECONDS
    ]
    silence = link_silence(window, leader_id, member)
    if peer_receives_from(window, leader_id, member, leader_id, leader_loss):
        if silence.to_member < MIN_CUT_SECONDS:
            return None
        return _check_lost_leader_messages(window, member, leader_id, connected_peers, leader_loss)
    no_traffic_seconds = min(silence.to_leader, silence.to_member)
    sudden = no_traffic_seconds >= MIN_CUT_SECONDS and _was_in_sync_before_cut(
        window, member, leader_id, leader_loss.since, window.now - no_traffic_seconds
    )
    if not connected_peers or not (sudden or leader_loss.seconds >= LINK_SILENCE_SECONDS):
        return None
    return _cut_link_finding(
        window, member, leader_id, connected_peers, max(no_traffic_seconds, leader_loss.seconds)
    )


def _check_lost_replies(window: Window, member: str, leader_id: str) -> Finding | None:
    """Return a finding if a follower's replies do not reach the leader.

    Either the link is still cut, or it was repaired and TCP has not retransmitted yet.
    """
    if not has_unacknowledged_entries(window, leader_id, member):
        return None
    if replies_lost(window, leader_id, member):
        return _lost_replies_finding(window, member, leader_id)
    no_traffic_seconds = link_silence(window, leader_id, member).to_leader
    stuck = (
        window.string(member, RAFT_LEAD) == leader_id
        and followed_for(window, leader_id, leader_id, MIN_LEADERSHIP_SECONDS)
        and no_traffic_seconds >= LINK_CUT_SECONDS
        and graceful_shutdown_age(window, member, within=MAX_TCP_BACKOFF_SECONDS) is None
        and not loses_packets(window, leader_id, member)
    )
    if not stuck:
        return None
    if was_disconnected(window, member, over=MAX_TCP_BACKOFF_SECONDS):
        return _partial_recovery_finding(window, member, leader_id, leader_receives=False)
    return (
        _lost_replies_finding(window, member, leader_id)
        if _wrote_wal_since_last_reply(window, member, no_traffic_seconds)
        else None
    )


def _wrote_wal_since_last_reply(window: Window, member: str, no_traffic_seconds: float) -> bool:
    """Return whether the follower has written to its WAL since its replies stopped.

    The leader stops sending after 512 unacknowledged messages, so the follower stops writing too.
    Only the fsyncs before that point distinguish this from a hung disk.
    """
    fsyncs = observed(window, member).histogram(WAL_FSYNC, over=no_traffic_seconds)
    history_expired = no_traffic_seconds > MAX_TCP_BACKOFF_SECONDS - LINK_SILENCE_SECONDS
    return history_expired or (
        isinstance(fsyncs, Histogram) and fsyncs.count >= MIN_PROGRESS_SAMPLES
    )


def _check_lost_leader_messages(
    window: Window,
    member: str,
    leader_id: str,
    connected_peers: list[str],
    leader_loss: NotFollowing,
) -> Finding | None:
    """Classify a link on which the leader receives from the member, but not the reverse."""
    if _leader_received_continuously(window, member, leader_id, leader_loss):
        return _lost_leader_messages_finding(window, member, leader_id)
    peer_stayed_connected = any(
        seconds_since_reconnect(window, peer, member, leader_loss.since) is None
        for peer in connected_peers
    )
    awaits_retransmit = peer_stayed_connected and leader_loss.seconds > LINK_CUT_SECONDS
    return (
        _partial_recovery_finding(window, member, leader_id, leader_receives=True)
        if awaits_retransmit
        else None
    )


def _leader_received_continuously(
    window: Window, member: str, leader_id: str, leader_loss: NotFollowing
) -> bool:
    """Return whether the leader has kept receiving from the member since the member lost it.

    This rules out a repaired link, on which one direction recovers seconds before the other.
    """
    over = window.now - leader_loss.since
    steps = observed(window, leader_id).steps(PEER_RECEIVED_BYTES, member, over=over)
    arrivals = [step.end for step in steps if step.increase]
    times = [leader_loss.first_seen_at, *arrivals, window.now]
    return len(arrivals) > 1 and all(
        current - previous < MIN_CUT_SECONDS for previous, current in pairwise(times)
    )


def _was_in_sync_before_cut(
    window: Window, member: str, leader_id: str, leaderless_since: float, traffic_stopped_at: float
) -> bool:
    """Return whether the member followed the leader without lag until the traffic stopped.

    A lossy link may also carry no traffic for three seconds, but its follower starts to lag
    earlier.
    """
    earlier_leaders = [
        p.value
        for p in window.points(member, RAFT_LEAD)
        if leaderless_since - 15.0 < p.at <= leaderless_since
    ]
    lag = replication_lag(window, leader_id, member)
    return set(earlier_leaders) == {leader_id} and (lag is None or lag.since >= traffic_stopped_at)


def _cut_link_finding(
    window: Window, member: str, leader_id: str, connected_peers: list[str], seconds: float
) -> Finding:
    one_way = has_unacknowledged_entries(window, leader_id, member)
    member_name, leader_name, peer_names = (
        window.label(member),
        window.label(leader_id),
        window.labels(connected_peers),
    )
    direction = f" (at least from {member_name} to {leader_name})" if one_way else ""
    verb_suffix = "s" if len(connected_peers) == 1 else ""
    return Finding(
        Subject.link(member, leader_id),
        Severity.WARNING,
        f"Link between {member_name} and leader {leader_name} is cut{direction}:"
        f" {member_name} has no leader, {peer_names} still reach"
        f"{'es' if verb_suffix else ''} both",
        without_none(
            _received_bytes_evidence(
                window, leader_id, 0.0, f"{leader_name} receives nothing from {member_name}"
            ),
            _received_bytes_evidence(
                window,
                connected_peers[0],
                "growing",
                f"{peer_names} receive{verb_suffix} vote requests from {member_name}",
            ),
            window.evidence(member, RAFT_LEAD, "none", says=f"{member_name} has no leader"),
            _unacknowledged_entries_evidence(window, member, leader_id) if one_way else None,
        ),
        ruled_out=(
            RuledOut(
                "member-isolated", f"{peer_names} still receive{verb_suffix} from {member_name}"
            ),
            RuledOut("member-down", f"{member_name} answers etcdscope"),
            RuledOut("link-lossy", f"no packet arrived for {seconds:.0f} s"),
        ),
        confidence=0.95 if one_way else 0.93,
        next_test=""
        if one_way
        else "Run nc -vz to the peer port from both hosts: the direction that fails is cut.",
    )


def _received_bytes_evidence(
    window: Window, receiver: str, value: float | str, note: str
) -> Evidence:
    return window.evidence(receiver, PEER_RECEIVED_BYTES, value, name="received_from", says=note)


def _unacknowledged_entries_evidence(window: Window, member: str, leader_id: str) -> Evidence:
    commit = window.number(member, RAFT_COMMIT) or 0.0
    entries_ahead = commit - (window.number(leader_id, PROGRESS_MATCH, member) or 0.0)
    note = f"which {window.label(member)} has and {window.label(leader_id)} does not know of"
    return window.evidence(member, RAFT_COMMIT, entries_ahead, name="answers_lost", says=note)


def _lost_replies_finding(window: Window, member: str, leader_id: str) -> Finding:
    leader_name, member_name = window.label(leader_id), window.label(member)
    return Finding(
        Subject.link(leader_id, member),
        Severity.WARNING,
        f"Leader {leader_name} cannot reach the peer port of {member_name}:"
        f" replies from {member_name} are lost",
        (
            _received_bytes_evidence(
                window, leader_id, 0.0, f"{leader_name} receives nothing from {member_name}"
            ),
            _unacknowledged_entries_evidence(window, member, leader_id),
        ),
        ruled_out=(
            RuledOut("member-isolated", f"{member_name} follows {leader_name}"),
            RuledOut(
                "link-lossy",
                f"all entries reach {member_name}, and none of its replies reach {leader_name}",
            ),
            RuledOut("wal-fsync-slow", f"fsyncs on {member_name} are fast"),
            RuledOut("disk-hung", f"fsyncs on {member_name} complete"),
        ),
        confidence=0.93,
        next_test=f"Run nc -vz from {leader_name} to the peer port of {member_name}."
        " The reverse direction works.",
    )


def _lost_leader_messages_finding(window: Window, member: str, leader_id: str) -> Finding:
    member_name, leader_name = window.label(member), window.label(leader_id)
    return Finding(
        Subject.link(member, leader_id),
        Severity.WARNING,
        f"{member_name} cannot reach the peer port of leader {leader_name}:"
        f" messages from {leader_name} are lost",
        (
            window.evidence(member, RAFT_LEAD, "none", says=f"{member_name} has no leader"),
            _received_bytes_evidence(
                window,
                leader_id,
                "growing",
                f"{leader_name} receives vote requests from {member_name}",
            ),
        ),
        ruled_out=(
            RuledOut("member-isolated", f"{leader_name} receives from {member_name}"),
            RuledOut("link-lossy", "one direction works, the other carries nothing"),
        ),
        confidence=0.9,
        next_test=f"Run nc -vz from {member_name} to the peer port of {leader_name}."
        " The reverse direction works.",
    )


def _partial_recovery_finding(
    window: Window, member: str, leader_id: str, *, leader_receives: bool
) -> Finding:
    """Build the finding for a repaired link that so far works in only one direction.

    ``leader_receives`` is True if the working direction is from the member to the leader.
    """
    member_name, leader_name = window.label(member), window.label(leader_id)
    sender, receiver = (leader_name, member_name) if leader_receives else (member_name, leader_name)
    followed_leader = "none" if leader_receives else leader_name
    return Finding(
        Subject.link(member, leader_id),
        Severity.WARNING,
        f"Link between {member_name} and leader {leader_name} is back one way;"
        f" TCP may retry from {sender} to {receiver}"
        " only after 2 min",
        (
            window.evidence(
                member, RAFT_LEAD, followed_leader, says=f"leader according to {member_name}"
            ),
            _received_bytes_evidence(
                window,
                leader_id,
                "growing" if leader_receives else 0.0,
                f"bytes from {member_name} to {leader_name}",
            ),
        ),
        ruled_out=(RuledOut("member-isolated", "one direction of the link works"),),
        confidence=0.9,
        aftermath=True,
    )


def _inactive_peer_severity(window: Window, member: str, peer: str) -> Severity | None:
    """Return a severity if ``member`` reports ``peer`` as inactive while both have a leader."""
    if not (responds(window, member) and responds(window, peer)) or window.member(peer) is None:
        return None
    if any(
        graceful_shutdown_age(window, m, within=LINK_RECONNECT_SECONDS) is not None
        or "refused" in window.values(m, PORT_STATE, "client", over=LINK_RECONNECT_SECONDS)
        for m in (member, peer)
    ):
        return None
    inactive_seconds = window.held_seconds(member, ACTIVE_PEERS, 0.0, peer)
    if inactive_seconds < MIN_INACTIVE_SECONDS or window.number(member, ACTIVE_PEERS, peer) != 0:
        return None
    leader_id = leader(window)
    stable_seconds = min(inactive_seconds, PEER_HISTORY_SECONDS) + LINK_RECONNECT_SECONDS
    if 1.0 in window.values(member, ACTIVE_PEERS, peer, over=stable_seconds):
        # The peer became inactive while etcdscope was running. Require no more history than
        # etcdscope has collected.
        stable_seconds = min(stable_seconds, window.now - window.began - INITIAL_POLL_SECONDS)
    if not leader_id or not all(
        followed_for(window, m, leader_id, stable_seconds) for m in (member, peer)
    ):
        return None
    # A member that was down stays inactive on its peers until they reconnect (measured: 2 s after a
    # downtime of 8 s). Meanwhile its own latest values date from before the downtime.
    recent = window.points(peer, RAFT_LEAD, over=MIN_INACTIVE_SECONDS)
    if not recent or window.now - recent[0].at < MIN_INACTIVE_SECONDS - 1.5:
        return None
    # An old connection that fails at its next retry marks the peer inactive as well.
    stale_connection = any(
        in_tcp_backoff(window, m, window.now - inactive_seconds) for m in (member, peer)
    )
    history_expired = inactive_seconds >= PEER_HISTORY_SECONDS - 2 * MAX_TCP_BACKOFF_SECONDS
    return Severity.INFO if stale_connection or history_expired else Severity.WARNING


def _inactive_peer_finding(window: Window, member: str, peer: str, severity: Severity) -> Finding:
    member_name, peer_name = window.label(member), window.label(peer)
    return Finding(
        Subject.link(member, peer),
        severity,
        f"{member_name} cannot connect to {peer_name}, but {peer_name} reaches {member_name}:"
        " snapshots and membership changes fail",
        (
            window.evidence(
                member, ACTIVE_PEERS, 0.0, says=f"{member_name} calls {peer_name} inactive"
            ),
            window.evidence(
                peer, ACTIVE_PEERS, 1.0, says=f"{peer_name} calls {member_name} active"
            ),
        ),
        ruled_out=(RuledOut("member-isolated", f"{peer_name} has a leader"),),
        confidence=0.8,
    )


def _follower_link_finding(window: Window, first: str, second: str) -> Finding:
    both_names, leader_name = window.labels((first, second)), window.label(leader(window))
    return Finding(
        Subject.link(first, second),
        Severity.WARNING,
        f"Link between followers {both_names} is cut: no effect while {leader_name} leads",
        tuple(
            window.evidence(
                member,
                PEER_RECEIVED_BYTES,
                float(sum(member in link for link in cut_follower_links(window))),
                name="peers_lost",
                unit=Unit.COUNT,
                says=f"peers whose stream heartbeats no longer reach {window.label(member)}",
            )
            for member in (first, second)
        ),
        ruled_out=(
            RuledOut("member-isolated", f"both follow {leader_name}"),
            RuledOut("link-lossy", "heartbeats are missing, not late"),
        ),
        confidence=0.88,
        next_test="Within 30 s etcd logs 'prober detected unhealthy status' on either member.",
    )
