"""Detects cut links between members: in both directions, in one, or only for new connections.

In rafthttp the receiver opens the connection. A follower's replies therefore use a connection that
the leader opened, and the leader's entries use one that the follower opened. If only the leader
cannot connect, the replies stop for ten seconds, until the follower sends them as POST requests.
"""

from collections.abc import Iterator
from math import inf

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    on_member_or_its_links,
)
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts.leader import leader, leader_reported_by
from etcdscope.core.detect.facts.links import RUNBOOK, has_unacknowledged_entries
from etcdscope.core.detect.facts.reachability import LINK_CUT_SECONDS
from etcdscope.core.detect.status.links import direction_evidence, network
from etcdscope.core.detect.status.transitions import MAX_TCP_BACKOFF_SECONDS, RECONNECT_SECONDS
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.links import Direction, Link, LinkState, both_ways, link_of
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    PEER_RECEIVED_BYTES,
    PROCESS_START,
    PROGRESS_MATCH,
    RAFT_COMMIT,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import elapsed, join_with_and
from etcdscope.model.timeseries.window import Window

# rafthttp marks a peer as inactive 5 s after its last message. A restarted peer reconnects
# immediately.
MIN_INACTIVE_SECONDS = 5.0
# After a link is repaired, etcd may report the peer as inactive indefinitely although all streams
# work, because only a new connection resets the state. After this time, that is only a note.
MAX_INACTIVE_WARNING_SECONDS = 350.0
_PORT = "peer-port"


@detector(
    "link-one-way",
    depends_on=(SourceName.METRICS, SourceName.RAFTVARS),
    traits=Trait.NETWORK | Trait.CUT | Trait.DURING_RECOVERY | Trait.EPISODIC,
    closes_after=2.0,
    independent_fault=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_member_or_its_links("apply-lag", "member-isolated"),
    ),
    kubernetes="one API server",
    impact="A member whose link is cut may lose its leader, and can then serve no writes."
    " Elections and membership changes may fail.",
    runbook=(
        *RUNBOOK,
        # Measured on etcd 3.5.30: after a cut of 150 s, the follower had no leader for another
        # 65 s.
        Step(
            "After the repair an old connection may hang for up to two minutes. Close it on the"
            " host of {far_member}; etcd reconnects at once.",
            "ss -K dst {peer_host} sport = :{far_peer_port}",
        ),
    ),
    runbook_variants={
        _PORT: (
            Step(
                "Test that peer port from the host of a member that cannot reach it.",
                "nc -vz {far_peer_host} {far_peer_port}",
            ),
            Step(
                "On the host of {far_member}, check the firewall, and that etcd listens there.",
                "iptables -S; nft list ruleset; ss -ltnp | grep etcd",
            ),
        )
    },
)
def link_one_way(window: Window, limits: Limits) -> Iterator[Finding]:
    """The link between two members is cut, in one or both directions.

    Signal:  Raft messages that one member has sent to the other for three seconds do not arrive, or
             both miss the keepalives of one peer, while they hear other members. Or only one side
             calls the other inactive. Or one member hears all its peers, and each of them misses
             its keepalives: then its peer port is blocked. If connections from before a member's
             return can explain one of the last two, it is only a note.
    Source:  etcd_network_peer_received_bytes_total, etcd_network_peer_sent_bytes_total,
             etcd_network_active_peers, raft.status.
    Means:   A firewall rule or a route between exactly these two. Raft cannot repair it, because
             a third member still has a leader and ignores the other's votes (etcd issue 8129).
             The finding names the blocked direction if it is known. etcd counts the keepalives of
             all peers together, so with several cuts it may only be able to list the candidates.
             Heavy packet loss can stop a link for as long, so the finding names both. So can a
             reboot just before etcdscope's start, which is then named as well.
    Next:    Between two followers detection takes seven seconds and a scrape, since they exchange a
             keepalive only every 1.7 s. If only connections that the leader dials are blocked,
             etcd may switch to another one after ten seconds; raft then works, and only etcd's log
             shows failing probes. A repaired link counts as healthy when raft gets messages in both
             directions, which TCP may delay by up to two minutes.
    """
    links = network(window)
    findings = {link_of(*d): found for d in links.directions if (found := _half_open(window, *d))}
    findings |= {link: _cut_finding(window, link) for link in sorted(links.blame.links)}
    blocked = links.blame.port_blocked
    yield from (finding for link, finding in findings.items() if blocked not in link)
    if links.touching(blocked):
        yield _port_finding(window, blocked)
    if links.is_tie(window.now):
        yield _candidates_finding(window, links.blame.candidates)


def _silent(window: Window, link: Link) -> list[Direction]:
    return [d for d in both_ways(link) if network(window).direction(*d).is_silent]


def _cut_finding(window: Window, link: Link) -> Finding:
    leader_id, links = leader(window), network(window)
    first, second = sorted(link, key=lambda end: (end == leader_id, window.label(end)))
    silent = _silent(window, link)
    if finding := _reboot_finding(window, first, second):
        return finding
    if len(silent) == 1 and links.direction(*silent[0][::-1]).state is LinkState.WORKING:
        return _one_direction_finding(window, *silent[0])
    one_way = second == leader_id and has_unacknowledged_entries(window, leader_id, first)
    first_name, second_name = window.label(first), window.label(second)
    direction = f" (at least from {first_name} to {second_name})" if one_way else ""
    is_cut = f"is cut{direction}, or loses most packets"
    if second == leader_id:
        summary = f"Link between {first_name} and leader {second_name} {is_cut}"
    elif leader_id and all(leader_reported_by(window, end) == leader_id for end in link):
        effect = f"no effect while {window.label(leader_id)} leads"
        summary = f"Link between followers {window.labels(link)} {is_cut}: {effect}"
    else:
        summary = f"Link between {window.labels(link)} {is_cut}"
    between = _reach_both(window, link)
    details = () if ":" in summary else without_none(_without_leader(window, link), between)
    return Finding(
        Subject.link(first, second),
        Severity.WARNING,
        f"{summary}: {', '.join(details)}" if details else summary,
        without_none(
            *(direction_evidence(window, *direction) for direction in silent),
            _unacknowledged_entries_evidence(window, first, second) if one_way else None,
        ),
        ruled_out=without_none(
            RuledOut("member-isolated", between) if between else None,
            RuledOut("member-down", f"{window.labels(link)} answer etcdscope"),
        ),
        confidence=0.95 if one_way else 0.93 if second == leader_id else 0.88,
        next_test=""
        if one_way
        else "Run nc -vz -w 5 to the peer port from both hosts: the direction that fails is cut.",
    )


def _reboot_finding(window: Window, first: str, second: str) -> Finding | None:
    """Return a finding with both candidates, if connections to a former host may still hang."""
    for member, peer in ((first, second), (second, first)):
        if (started := _unseen_start(window, member, peer)) + MAX_TCP_BACKOFF_SECONDS > window.now:
            silent = _silent(window, link_of(member, peer))
            return Finding(
                Subject.link(first, second),
                Severity.WARNING,
                f"Link between {_named(window, first)} and {_named(window, second)} is cut, loses"
                f" most packets, or has not reconnected since {window.label(peer)} started"
                f" {elapsed(window.now - started)} ago",
                tuple(direction_evidence(window, *direction) for direction in silent),
                confidence=0.7,
                next_test="After a reboot, old connections end within 2 min. A cut lasts longer.",
                variant="or-rebooted",
            )
    return None


def _without_leader(window: Window, link: Link) -> str | None:
    ends = [end for end in link if leader_reported_by(window, end) == ""]
    return f"{window.labels(ends)} {'have' if ends[1:] else 'has'} no leader" if ends else None


def _reach_both(window: Window, link: Link) -> str | None:
    """Return a clause about the members whose links to both ends are seen to work."""
    links = network(window)
    working = links.links_in(LinkState.WORKING) | links.links_in(LinkState.LOSSY)
    others = [
        m.id
        for m in window.members
        if m.id not in link
        and all(link_of(m.id, end) in working for end in link)
        and not any(_silent(window, link_of(m.id, end)) for end in link)
    ]
    if not others:
        return None
    return f"{window.labels(others)} still {'reach' if others[1:] else 'reaches'} both"


def _named(window: Window, member: str) -> str:
    return f"{'leader ' if member == leader(window) else ''}{window.label(member)}"


def _unacknowledged_entries_evidence(window: Window, member: str, leader_id: str) -> Evidence:
    commit = window.number(member, RAFT_COMMIT) or 0.0
    entries_ahead = commit - (window.number(leader_id, PROGRESS_MATCH, member) or 0.0)
    note = f"which {window.label(member)} has and {window.label(leader_id)} does not know of"
    return window.evidence(member, RAFT_COMMIT, entries_ahead, name="answers_lost", says=note)


def _one_direction_finding(window: Window, sender: str, receiver: str) -> Finding:
    """The receiver has opened the connection that carries nothing."""
    sender_name, receiver_name = window.label(sender), window.label(receiver)
    leads = receiver == leader(window)
    return Finding(
        Subject.link(receiver, sender),
        Severity.WARNING,
        f"{'Leader ' if leads else ''}{receiver_name} cannot reach the peer port of"
        f" {_named(window, sender)}: {'replies' if leads else 'messages'} from {sender_name} are"
        " lost",
        (
            direction_evidence(window, sender, receiver),
            direction_evidence(window, receiver, sender),
        ),
        ruled_out=(
            RuledOut("member-isolated", f"{sender_name} receives from {receiver_name}"),
            RuledOut("link-lossy", "one direction works, the other carries nothing"),
        ),
        confidence=0.9,
        next_test=f"Run nc -vz -w 5 from {receiver_name} to the peer port of {sender_name}."
        " The reverse direction works.",
        variant=_PORT,
    )


def _port_finding(window: Window, member: str) -> Finding:
    name = window.label(member)
    peers = sorted(peer for sender, peer in network(window).directions if sender == member)
    is_note = all(window.now < _old_connections_end(window, peer, member) for peer in peers)
    return Finding(
        Subject.member(member),
        Severity.INFO if is_note else Severity.WARNING,
        f"{window.labels(peers)} {'have' if peers[1:] else 'has'} not reconnected to {name} so far;"
        " if that takes over 2 min, its peer port is blocked"
        if is_note
        else f"{window.labels(peers)} cannot reach the peer port of {_named(window, member)}",
        tuple(window.evidence(m, PEER_RECEIVED_BYTES, "too few", name="keepalives") for m in peers),
        ruled_out=(RuledOut("member-isolated", f"{name} reaches all its peers"),),
        confidence=0.9,
        variant=_PORT,
        latent=is_note,
    )


def _candidates_finding(window: Window, candidates: frozenset[Link]) -> Finding:
    names = sorted("–".join(sorted(map(window.label, link))) for link in candidates)
    short = sorted(network(window).short_of_peers, key=window.label)
    return Finding(
        CLUSTER,
        Severity.WARNING,
        f"Keepalives between members are missing, but etcd's counters cannot tell on which of the"
        f" links {join_with_and(names)}",
        tuple(window.evidence(m, PEER_RECEIVED_BYTES, "too few", name="keepalives") for m in short),
        confidence=0.8,
        next_test="Within 30 s etcd logs 'prober detected unhealthy status' with the peer's id.",
    )


def _half_open(window: Window, sender: str, receiver: str) -> Finding | None:
    """Return a finding if a direction is not cut, and yet works less than the reverse one."""
    links = network(window)
    one, reverse = links.direction(sender, receiver), links.direction(receiver, sender)
    if reverse.state is not LinkState.WORKING:
        return None
    if one.state is LinkState.RECONNECTING:
        is_long = window.now - one.since > LINK_CUT_SECONDS
        return _partial_recovery_finding(window, sender, receiver) if is_long else None
    inactive_seconds = window.held_seconds(sender, ACTIVE_PEERS, 0.0, receiver)
    if (
        inactive_seconds < MIN_INACTIVE_SECONDS
        or window.number(receiver, ACTIVE_PEERS, sender) != 1
    ):
        return None
    if one.state is not LinkState.WORKING or window.now - one.since < MIN_INACTIVE_SECONDS:
        return None
    # An old connection that fails at its next retry marks the peer inactive as well.
    is_old = window.now - inactive_seconds <= _old_connections_end(window, sender, receiver)
    # Keepalives arrive on a connection that their receiver has opened.
    may_be_old = sender not in links.short_of_peers and not any(
        window.values(sender, ACTIVE_PEERS, receiver, over=inf)
    )
    is_note = is_old or may_be_old or inactive_seconds >= MAX_INACTIVE_WARNING_SECONDS
    return _inactive_peer_finding(
        window, sender, receiver, Severity.INFO if is_note else Severity.WARNING
    )


def _old_connections_end(window: Window, member: str, peer: str) -> float:
    """Return by when the member has given up its connections from before the peer's last fault."""
    links = network(window)
    retry_by = max(links.direction(*one).retry_by for one in ((member, peer), (peer, member)))
    return max(retry_by, _unseen_start(window, member, peer) + MAX_TCP_BACKOFF_SECONDS)


def _unseen_start(window: Window, member: str, peer: str) -> float:
    """Return when the peer started, if the member ran then and etcdscope did not; else -inf.

    A host that loses power closes no connections. An agent on that host starts after the fault, and
    so can `check`. They see only that the peer's process is younger.
    """
    started, peer_started = (window.number(end, PROCESS_START) for end in (member, peer))
    if not started or not peer_started or peer_started - started < RECONNECT_SECONDS:
        return -inf
    return peer_started if peer_started < window.began + RECONNECT_SECONDS else -inf


def _partial_recovery_finding(window: Window, sender: str, receiver: str) -> Finding | None:
    if (leader_id := leader(window)) not in (sender, receiver):
        return None
    member = receiver if sender == leader_id else sender
    return Finding(
        Subject.link(member, leader_id),
        Severity.WARNING,
        f"Link between {window.label(member)} and leader {window.label(leader_id)} is back one way;"
        f" TCP may retry from {window.label(sender)} to {window.label(receiver)} only after 2 min",
        (
            direction_evidence(window, sender, receiver),
            direction_evidence(window, receiver, sender),
        ),
        ruled_out=(RuledOut("member-isolated", "one direction of the link works"),),
        confidence=0.9,
        aftermath=True,
    )


def _inactive_peer_finding(window: Window, member: str, peer: str, severity: Severity) -> Finding:
    member_name, peer_name = window.label(member), window.label(peer)
    return Finding(
        Subject.link(member, peer),
        severity,
        f"{member_name} calls {peer_name} inactive, although messages arrive in both directions:"
        " etcd may refuse membership changes"
        if severity is Severity.INFO
        else f"{member_name} cannot connect to {peer_name}, but {peer_name} reaches {member_name}:"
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
        variant=_PORT,
        latent=severity is Severity.INFO,
    )
