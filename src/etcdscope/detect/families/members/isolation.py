"""Detects a running member that its peers or etcdscope cannot reach."""

from collections.abc import Iterator, Mapping, Sequence

from etcdscope.detect.causality import LOSS, SLOW_REQUESTS, on_any_subject, on_same_subject
from etcdscope.detect.detector import detector, without_none
from etcdscope.detect.facts.health import missing_evidence
from etcdscope.detect.facts.leader import has_quorum, leader, leader_reported_by, quorum_excluding
from etcdscope.detect.facts.links import LINK_RECONNECT_SECONDS, TEST_MTU
from etcdscope.detect.facts.liveness import (
    SILENCE_THRESHOLD_SECONDS,
    PortState,
    failed_by,
    others_responding,
    port_evidence,
    port_state,
)
from etcdscope.detect.facts.reachability import (
    IN_FLIGHT_SECONDS,
    NotFollowing,
    not_following,
    peer_evidence,
    peer_reachability,
    peer_receives_from,
    seconds_since_reconnect,
)
from etcdscope.detect.observed import observed
from etcdscope.detect.status.direct import is_within_election
from etcdscope.detect.status.members import status
from etcdscope.detect.status.voters import voters
from etcdscope.detect.traits import Trait
from etcdscope.model.finding import Alternative, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import LEADER, PEER_RECEIVED_BYTES, RAFT_LEAD, RAFT_STATE
from etcdscope.model.source import SourceName
from etcdscope.model.status import Condition, Indication
from etcdscope.model.timeseries.window import Window

# An isolated leader steps down within two election timeouts.
STEP_DOWN_SECONDS = 6.0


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
        on_any_subject(*LOSS, *SLOW_REQUESTS, "proposals-failing", within=30),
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
             leader yet. If no leader has a quorum: it receives nothing, but two others do.
    Source:  raft.status at /debug/vars of every member; received bytes; linearizable reads.
             Through pods: Status and /metrics, which do not show how many links are cut.
    Means:   The member answers only serializable reads, with stale data.
    Not:     the first second after a leader was cut off, in which some members still follow it. It
             answers no linearizable read, and nobody acknowledges its entries.
    """
    leader_id = leader(window)
    followers = sum(leader_reported_by(window, voter.id) == leader_id for voter in window.voters)
    if not leader_id or followers < window.quorum:
        yield from _isolated_without_leader(window)
    if not leader_id:
        return
    isolated = dict(_isolated_members(window, leader_id))
    for member, peers in isolated.items():
        yield _isolation_finding(window, member, leader_id, peers, tuple(isolated))
    for voter in window.voters:
        is_isolated = status(window, voter.id).is_observed(Condition.ISOLATED)
        if is_isolated and (others := quorum_excluding(window, voter.id)):
            yield _leaderless_finding(window, voter.id, leader_id, others)


def _isolated_without_leader(window: Window) -> Iterator[Finding]:
    """Yield the voters that hear nobody, if others hear each other and still elect no leader."""
    responding = [m.id for m in window.voters if status(window, m.id).responds]
    deaf = [m for m in responding if status(window, m).indication is Indication.HEARS_NOBODY]
    others = [member for member in responding if member not in deaf]
    for member in deaf if len(others) > 1 else ():
        name = window.label(member)
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"{name} is cut off from its peers: it receives nothing from any of them",
            (window.evidence(member, PEER_RECEIVED_BYTES, 0.0, says="not even keepalives"),),
            ruled_out=(RuledOut("member-down", f"{name} answers etcdscope"),),
            confidence=0.8,
        )


def _leaderless_finding(
    window: Window, member: str, leader_id: str, others: Sequence[str]
) -> Finding:
    """Build the finding from Status and metrics, for when raft.status is unavailable (pods)."""
    name, leader_name = window.label(member), window.label(leader_id)
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"{name} is cut off from leader {leader_name}: it has no leader, while a quorum"
        f" follows {leader_name}",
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


def _isolated_members(
    window: Window, leader_id: str
) -> Iterator[tuple[str, Mapping[str, bool | None]]]:
    """Yield each isolated member, and whether each peer on the leader's side receives from it."""
    for member in window.voters:
        if not status(window, member.id).is_observed(Condition.ISOLATED):
            continue
        if (leader_loss := not_following(window, member.id, leader_id)) is None:
            continue  # without its raft status, nothing shows which of its links are cut
        if has_quorum(window, member.id, leader_loss.since):
            continue  # it has a quorum of its own: a split brain
        peers = {
            peer: peer_receives_from(window, peer, member.id, leader_id, leader_loss)
            for peer in leader_loss.agreeing
        }
        if any(peers.values()) and not _is_reconnecting(
            window, member.id, leader_id, peers, leader_loss
        ):
            continue  # a peer receives from it: only a link is cut
        can_wait = is_within_election(window, leader_id, leader_loss) or any(
            observed(window, peer).awaits_scrape(leader_loss.first_seen_at + IN_FLIGHT_SECONDS)
            for peer in peers
            if peer != leader_id
        )
        if (
            can_wait
            and not _was_recently_leader(window, member.id)
            and _awaits_follower_scrapes(peers, leader_id)
        ):
            continue
        yield member.id, peers


def _isolation_finding(
    window: Window,
    member: str,
    leader_id: str,
    peers: Mapping[str, bool | None],
    isolated: tuple[str, ...],
) -> Finding:
    name, followers = window.label(member), [m for m in peers if m != leader_id]
    lost = [peer for peer, is_receiving in peers.items() if is_receiving is False]
    followers_text = f"{window.labels(followers)} follow{'s' if len(followers) == 1 else ''}"
    state = window.string(member, RAFT_STATE) or ""
    plural = f"{window.labels(isolated)} are cut off from their peers: they have"
    singular = f"{name} is cut off from its peers: it has"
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
    )


def _is_reconnecting(
    window: Window,
    member: str,
    leader_id: str,
    peers: Mapping[str, bool | None],
    leader_loss: NotFollowing,
) -> bool:
    """Return whether the member is reconnecting after a partition.

    That requires that every peer that receives from it had lost it before. TCP backoff can delay
    the remaining connections by minutes.
    """
    reconnected_seconds = [
        seconds_since_reconnect(window, peer, member, leader_loss.since)
        for peer, is_receiving in peers.items()
        if is_receiving
    ]
    if None in reconnected_seconds:
        return False
    return (
        bool(peers.get(leader_id))
        or max(seconds or 0.0 for seconds in reconnected_seconds) < LINK_RECONNECT_SECONDS
    )


def _was_recently_leader(window: Window, member: str) -> bool:
    """Return whether the member was the leader a few seconds ago.

    A leader that has lost its quorum has lost more than one link.
    """
    states = window.points(member, RAFT_STATE, over=STEP_DOWN_SECONDS)
    return any(p.value == "leader" for p in states)


def _awaits_follower_scrapes(peers: Mapping[str, bool | None], leader_id: str) -> bool:
    """Return whether no scrape has shown yet if the followers still receive from the member."""
    followers = [is_receiving for peer, is_receiving in peers.items() if peer != leader_id]
    return bool(followers) and all(is_receiving is None for is_receiving in followers)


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
