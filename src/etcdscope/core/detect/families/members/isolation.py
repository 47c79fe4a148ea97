"""Detects a running member that its peers or etcdscope cannot reach."""

from collections.abc import Iterator, Sequence

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts.health import missing_evidence
from etcdscope.core.detect.facts.leader import has_quorum, leader, quorum_excluding
from etcdscope.core.detect.facts.links import TEST_MTU
from etcdscope.core.detect.facts.liveness import (
    SILENCE_THRESHOLD_SECONDS,
    PortState,
    failed_by,
    others_responding,
    port_evidence,
    port_state,
)
from etcdscope.core.detect.facts.peer_traffic import scraped_at
from etcdscope.core.detect.facts.reachability import (
    IN_FLIGHT_SECONDS,
    NotFollowing,
    not_following,
    peer_evidence,
    peer_reachability,
)
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.status.direct import is_within_election
from etcdscope.core.detect.status.directions import MIN_CUT_SECONDS
from etcdscope.core.detect.status.links import network
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.transitions import MAX_STALL_SECONDS
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.detect.status.wording import UNCONFIRMED
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import (
    CLUSTER,
    Alternative,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.incident import Step
from etcdscope.model.links import DirectionStatus, LinkSign, LinkState, both_ways, link_of
from etcdscope.model.signal import LEADER, PEER_RECEIVED_BYTES, RAFT_LEAD, RAFT_STATE
from etcdscope.model.source import SourceName
from etcdscope.model.status import Condition, Indication
from etcdscope.model.timeseries.window import Window

# Within this time, vote requests or keepalives have shown which of a member's links are cut.
COUNT_SECONDS = 12.0
# A late agent waits this long for scrapes that show the links, and then names the candidates.
LATE_WAIT_SECONDS = 5.0


@detector(
    "member-isolated",
    depends_on=(SourceName.RAFTVARS,),
    traits=Trait.NETWORK
    | Trait.CUT
    | Trait.ISOLATED
    | Trait.DURING_RECOVERY
    | Trait.SPREADS
    | Trait.EPISODIC,
    closes_after=1.5,
    independent_fault=True,
    explains=(
        # A member that reconnects gets 30 s to catch up.
        GENERAL_SYMPTOMS,
        on_same_subject("apply-lag", within=30),
    ),
    kubernetes="one API server",
    impact="If clients use this member, their writes and most reads fail.",
    impact_if={"the cluster serves": "The other members have a quorum."},
    runbook=(
        Step("Test its peer port from another member.", "nc -vz {peer_host} {peer_port}"),
        Step("Check firewall rules and routes of the peer network.", "iptables -S; ip route"),
        TEST_MTU,
        Step("Until the repair, remove it from the clients' endpoint lists."),
    ),
)
def member_isolated(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member runs, but the network cuts it off from its peers.

    Signal:  the member answers etcdscope, and its raft has no leader or still calls itself leader,
             while the others agree on another leader that has reached a quorum since. No peer
             receives anything from the member, or they receive its messages again and it has no
             leader yet. Or, with or without a leader: nothing passes between it and
             any member of the largest group.
    Source:  raft.status at /debug/vars of every member; received bytes; linearizable reads.
             Through pods: Status and /metrics, which do not show how many links are cut.
    Means:   The member answers only serializable reads, with stale data.
    Not:     the first second after a leader was cut off, in which some members still follow it. It
             answers no linearizable read, and nobody acknowledges its entries.
    """
    leader_id, links = leader(window), network(window)
    isolated = {m: loss for m in (v.id for v in window.voters) if (loss := _lost_all(window, m))}
    for member, loss in isolated.items():
        yield _isolation_finding(window, member, leader_id, loss.agreeing, tuple(isolated))
    for voter in (voter.id for voter in window.voters if voter.id not in isolated):
        is_isolated = status(window, voter).is_observed(Condition.ISOLATED)
        is_cut_off = voter in links.blame.cut_off and not links.is_presumed_cut_off(voter)
        if is_cut_off and _silent_seconds(window, voter) >= MIN_CUT_SECONDS:
            yield _cut_off_finding(window, voter)
        elif leader_id and is_isolated and (others := quorum_excluding(window, voter)):
            yield _leaderless_finding(window, voter, leader_id, others)


def _silent_seconds(window: Window, member: str) -> float:
    starts = (one.since for one in network(window).touching(member) if one.is_silent)
    return window.now - max(starts, default=window.now)


def _excluded_causes(window: Window, member: str) -> tuple[tuple[str, Subject], ...]:
    """A member whose disk hangs still sends keepalives, so no disk explains their absence."""
    if member not in network(window).blame.cut_off:
        return ()
    hung = (("disk-hung", Subject.member(m.id)) for m in window.voters if m.id != member)
    return (*hung, ("storage-stalled-together", CLUSTER))


def _cut_off_finding(window: Window, member: str) -> Finding:
    """Build the finding from the links alone, for when no quorum follows a leader, or not yet."""
    links, name = network(window), window.label(member)
    cut_off = links.blame.cut_off
    others = {receiver for _, receiver in links.directions} - cut_off
    if not others:
        summary = f"{window.labels(cut_off)} are cut off from each other"
    elif len(cut_off) > 1:
        summary = f"{window.labels(cut_off)} are cut off from {window.labels(others)}"
    else:
        summary = f"{name} is cut off from its peers: it receives nothing from any of them"
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        summary,
        (window.evidence(member, PEER_RECEIVED_BYTES, 0.0, says="not even keepalives"),),
        ruled_out=(RuledOut("member-down", f"{name} answers etcdscope"),),
        confidence=0.85,
        not_caused_by=_excluded_causes(window, member),
    )


def _leaderless_finding(
    window: Window, member: str, leader_id: str, others: Sequence[str]
) -> Finding:
    """Build the finding from Status and metrics, for when raft.status is unavailable (pods)."""
    name, leader_name = window.label(member), window.label(leader_id)
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{name} is cut off from leader {leader_name}, or loses most packets: it has no leader,"
        f" while a quorum follows {leader_name}",
        (
            window.evidence(member, LEADER, "none", says=f"{name} answers, without a leader"),
            window.evidence(
                leader_id, LEADER, leader_name, says=f"according to {window.labels(others)}"
            ),
        ),
        ruled_out=(RuledOut("member-down", f"{name} answers etcdscope"),),
        confidence=0.75,
        alternatives=(
            Alternative("link-one-way", 0.2, f"only its link to {leader_name} may be cut"),
        ),
    )


def _lost_all(window: Window, member: str) -> NotFollowing | None:
    """Return since when the member has not followed the leader, unless one link explains that.

    After a partition it counts as isolated until its link to the leader is back, too.
    """
    leader_id, links = leader(window), network(window)
    if not leader_id or not status(window, member).is_observed(Condition.ISOLATED):
        return None
    loss = not_following(window, member, leader_id)
    if loss is None or has_quorum(window, member, loss.since):
        return None  # it has no raft status, or a quorum of its own, which is a split brain
    is_isolated = member in links.blame.cut_off or _reaches_nobody(window, member, loss)
    return loss if is_isolated else None


def _reaches_nobody(window: Window, member: str, loss: NotFollowing) -> bool:
    """Return whether no link is known to work, and waiting would show no more."""
    leader_id, links = leader(window), network(window)
    followers = [peer for peer in loss.agreeing if peer != leader_id]
    # A late agent's last scrapes span the time before the fault, and the next one is far off.
    is_late = observed(window, member).is_scraped_rarely
    directions = [
        links.direction(sender, receiver)
        for peer in loss.agreeing
        for sender, receiver in both_ways(link_of(peer, member))
        if not is_late or observed(window, receiver).has_rate_after(loss.first_seen_at)
    ]
    if link_of(member, leader_id) in links.blame.links or any(map(_gets_through, directions)):
        return False
    if all(links.direction(member, peer).is_silent for peer in followers):
        return True
    if is_late:
        return loss.seconds >= LATE_WAIT_SECONDS and not is_within_election(window, leader_id, loss)
    can_wait = is_within_election(window, leader_id, loss) or any(
        observed(window, peer).awaits_scrape(loss.first_seen_at + IN_FLIGHT_SECONDS)
        for peer in followers
    )
    # Without metrics, nothing will show how many of its links are cut.
    will_show = loss.seconds < COUNT_SECONDS and all(
        scraped_at(window, one) for one in (member, *followers)
    )
    return not (can_wait or will_show)


def _gets_through(one: DirectionStatus) -> bool:
    return one.state in (LinkState.WORKING, LinkState.LOSSY) and not one.awaits_retry


def _may_be_a_stall(window: Window, member: str) -> bool:
    """A lossy link is silent for seconds too, and a new agent has not seen what came before."""
    is_new = window.now - window.began < MAX_STALL_SECONDS
    return is_new and not any(window.values(member, RAFT_LEAD, over=MAX_STALL_SECONDS))


def _isolation_finding(
    window: Window,
    member: str,
    leader_id: str,
    peers: Sequence[str],
    isolated: tuple[str, ...],
) -> Finding:
    name, followers = window.label(member), [m for m in peers if m != leader_id]
    sent = {peer: network(window).direction(member, peer) for peer in peers}
    lost = [p for p, one in sent.items() if one.is_silent and one.sign is not LinkSign.PRESUMED]
    followers_text = f"{window.labels(followers)} follow{'s' if len(followers) == 1 else ''}"
    state = window.string(member, RAFT_STATE) or ""
    is_proven = bool(followers) and {*lost} >= {*followers}
    extent = "" if is_proven else ", or at least from the leader"
    if not is_proven or _may_be_a_stall(window, member):
        extent += ", or most packets are lost"
    plural = f"{window.labels(isolated)} are cut off from their peers{extent}: they have"
    singular = f"{name} is cut off from its peers{extent}: it has"
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{plural if len(isolated) > 1 else singular} no leader, {followers_text}"
        f" {window.label(leader_id)}",
        (
            window.evidence(member, RAFT_STATE, state, says=f"{name} does not follow the leader"),
            window.evidence(
                leader_id, RAFT_LEAD, window.label(leader_id), says=f"{followers_text} it"
            ),
            *peer_evidence(window, member, lost, reached=False),
        ),
        ruled_out=without_none(
            RuledOut("member-down", f"{name} answers etcdscope"),
            RuledOut("member-frozen", f"{name} answers etcdscope"),
            RuledOut("link-one-way", f"no other member receives anything from {name}")
            if lost and len(lost) == len(peers)
            else None,
        ),
        confidence=0.95 if lost else 0.75,
        alternatives=()
        if lost
        else (Alternative("link-one-way", 0.2, f"a peer may still receive from {name}"),),
        next_test=""
        if lost
        else "Wait two seconds: if a peer's received bytes grow, only a link is cut.",
        variant="" if is_proven else UNCONFIRMED,
        not_caused_by=_excluded_causes(window, member),
    )


# By then, any peer that can be read has shown whether it still reaches a silent member.
UNCONFIRMED_SILENCE_SECONDS = 10.0


@detector(
    "member-unreachable",
    traits=Trait.UNREACHABLE | Trait.EPISODIC,
    closes_after=1.5,
    opens_after=0.5,
    independent_fault=True,
    one_incident_per_cluster=True,
    explains=(on_same_subject("member-frozen"),),
    kubernetes="one API server",
    impact="etcdscope sees this member only through its peers.",
    runbook=(
        Step(
            "Test the path from etcdscope's host.", "etcdctl --endpoints {endpoint} endpoint health"
        ),
        Step("Check firewalls between etcdscope and {member}."),
    ),
)
def member_unreachable(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member does not answer etcdscope, but its peers still reach it.

    Signal:  no answer from its client port, while another member's received bytes, raft progress or
             active_peers show that it runs. If their metrics cannot be read, it is reported after
             ten seconds, and may be down.
    Source:  TCP probe; /metrics and /debug/vars of the other members.
    Means:   The network between etcdscope and the member is broken, or only its client port is
             closed.
    """
    for member in window.members:
        one = status(window, member.id)
        asked = one.indication in (Indication.HEARD_BY_PEERS, Indication.NO_RESPONSE)
        if not asked or one.stale or not _is_unreachable(window, member.id):
            continue
        peers = peer_reachability(window, member.id, failed_by(window, member.id))
        if one.seen.heard is None and _peers_cannot_confirm(window, member.id):
            yield _unconfirmed_finding(window, member.id)
            return
        if not peers.reached or len(peers.lost) > len(peers.reached):
            continue
        names, verb_suffix = window.labels(peers.reached), "es" if len(peers.reached) == 1 else ""
        not_down = (m.id for m in window.voters if m.id not in voters(window).unavailable)
        silent = {member.id} | {
            m for m in not_down if observed(window, m).silent_for >= SILENCE_THRESHOLD_SECONDS
        }
        reached_name = member.label if len(silent) > 1 else "it"
        yield Finding(
            Subject.member(member.id),
            Severity.WARNING,
            f"etcdscope cannot reach {window.labels(silent)}, but {names} still"
            f" reach{verb_suffix} {reached_name}",
            (
                port_evidence(window, member.id, "no answer to etcdscope"),
                *peer_evidence(window, member.id, peers.reached, reached=True),
            ),
            ruled_out=(
                RuledOut("member-down", f"{names} reach{verb_suffix} it"),
                RuledOut("member-isolated", f"{names} reach{verb_suffix} it"),
            ),
            confidence=0.92,
        )
        return  # one finding names all unreachable members


def _peers_cannot_confirm(window: Window, member: str) -> bool:
    """Return whether its host stays silent, and peers that could show why have no metrics."""
    view = observed(window, member)
    if not view.host_is_silent or view.silent_for < UNCONFIRMED_SILENCE_SECONDS:
        return False
    scrapes = (
        window.targets_of(peer).get(SourceName.METRICS)
        for peer in others_responding(window, member)
    )
    return any(scrape and scrape.failure for scrape in scrapes) and not missing_evidence(window)


def _unconfirmed_finding(window: Window, member: str) -> Finding:
    name = window.label(member)
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{name} may be down: its host does not answer etcdscope, and its peers' metrics, which"
        " would confirm that, cannot be read",
        (port_evidence(window, member, "no answer to etcdscope"),),
        confidence=0.5,
        next_test=f"Log in to the host of {name}: if etcd runs there, only this path is broken.",
    )


def _is_unreachable(window: Window, member: str) -> bool:
    """Return whether both requests and TCP probes to the member's client port fail."""
    view = observed(window, member)
    return view.host_is_silent or (
        view.silent_for >= SILENCE_THRESHOLD_SECONDS
        and port_state(window, member) not in (PortState.OPEN, PortState.UNKNOWN)
    )
