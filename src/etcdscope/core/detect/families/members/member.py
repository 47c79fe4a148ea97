"""Reports a member whose status is down, starting or frozen."""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.flags import election_timeout
from etcdscope.core.detect.facts.host import state_evidence
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import (
    MAX_RESPONSE_GAP_SECONDS,
    NEXT_POLL_SECONDS,
    SILENCE_THRESHOLD_SECONDS,
    PortState,
    failed_by,
    loss_severity,
    others_responding,
    port_evidence,
    port_state,
    responds,
)
from etcdscope.core.detect.facts.member_lists import still_listed
from etcdscope.core.detect.facts.out_of_reach import peer_connections
from etcdscope.core.detect.facts.reachability import peer_evidence, peer_reachability
from etcdscope.core.detect.facts.responses import may_have_been_slow
from etcdscope.core.detect.facts.shutdown import (
    exits_look_alike,
    graceful_shutdown_age,
    shutdown_log_pending,
)
from etcdscope.core.detect.facts.silence import seconds_since_response
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.status.direct import idle_streams, is_freeze_proven, refusing_since
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.pods import local_apiserver_polls
from etcdscope.core.detect.status.voters import voters
from etcdscope.core.detect.status.wording import UNCONFIRMED
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import Alternative, Evidence, Finding, Limits, RuledOut, Subject
from etcdscope.model.incident import Step
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure, alternative, remedy, start
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    MEMBER_LIST,
    OOM_KILLS,
    PEER_RECEIVED_BYTES,
    PORT_STATE,
    PROGRESS_MATCH,
    STATUS_SECONDS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.status import Condition, Indication
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.timeseries.peer_names import describe_unresolved
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.logs import SELF_REMOVED

# If a majority of hosts is down, the remaining members report that they have no leader within this
# many election timeouts.
LEADER_LOSS_ELECTION_TIMEOUTS = 3.0
# Members that start together begin to respond within this time of each other.
STARTUP_SPREAD_SECONDS = 2.0
# The kubelet takes about this long to replace a static pod.
POD_RESTART_SECONDS = 60.0

HOST_SILENT, _MAY_BE_RESTARTING, _UNPROVEN = "host-silent", "may-be-restarting", "unproven"
_CHECK_HOST = Step(
    "Check the power and the network of the host of {member} from outside, such as in the console"
    " of its cloud or hypervisor."
)
_START_AGAIN = (
    Step("Find out why it stopped.", "journalctl -u etcd -n 50   # on the host of {member}"),
    start(
        "Start it again, with its data directory as it is.",
        "systemctl start etcd   # on the host of {member}",
    ),
)
_START_ONCE_BACK = (
    replace(_START_AGAIN[0], say="Once its host answers again, find out why etcd stopped."),
    _START_AGAIN[1],
)
_READ_LOG = Step(
    "Read its log. It may be starting without reaching its peers, or be out of file descriptors.",
    "journalctl -u etcd -n 200 | etcdscope explain   # on the host of {member}",
)
_CHECK_PROCESS = Step(
    "Check whether the process is stopped (state T) or stuck (state D).",
    "ps -o pid,stat,wchan:20,etime,cmd -C etcd   # on the host of {member}",
)
_DATA_LOST = "Only if its disk is lost or its data is gone, replace the member:"
_MACHINE_LOST = "Only if its machine is lost, replace the member:"
_REPLACE = alternative(remedy(Procedure.REPLACE_MEMBER, _DATA_LOST, heading=True))
_REPLACE_MACHINE = alternative(remedy(Procedure.REPLACE_MACHINE, _MACHINE_LOST, heading=True))


@detector(
    "member-down",
    traits=Trait.ABSENT | Trait.AFTER_OUTAGE | Trait.CRASHED,
    opens_after=0.2,  # wait for the member's log, which may contain the reason
    closes_after=1.0,
    independent_fault=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_any_subject("quorum-margin-zero", before=UNLIMITED_SECONDS, within=15),
        on_same_subject(
            "apply-lag", "member-frozen", "member-unreachable", "wal-fsync-slow", within=15
        ),
        on_member_or_its_links(*LINKS, within=15),
    ),
    kubernetes="one API server",
    impact="Clients that cannot use another member fail.",
    impact_if={"the cluster serves": "The other members have a quorum."},
    runbook=(*_START_AGAIN, *_REPLACE),
    runbook_variants={
        HOST_SILENT: (_CHECK_HOST, *_START_ONCE_BACK, *_REPLACE_MACHINE),
        _MAY_BE_RESTARTING: (
            Step(
                "If somebody is restarting it or has edited its manifest, check again in a minute."
            ),
            *_START_AGAIN,
            *_REPLACE,
        ),
    },
)
def member_down(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member's process or its whole host is down.

    Signal:  its client port refuses connections (the host is up, the process is not); or nothing on
             the host answers, not even its kubelet, and its peers have lost it too. A member
             without an address to poll is evaluated by its peers alone.
    Source:  liveness connection and TCP probes; peers' received bytes, progress and active_peers.
    Means:   One more voter is missing. The cluster tolerates one failure less.
    """
    for member in window.members:
        one = status(window, member.id)
        if one.indication in _WORDINGS and not one.stale:
            yield from _WORDINGS[one.indication](window, member.id)


def _lost_by_peers(window: Window, member: str) -> Iterator[Finding]:
    peers, states = peer_connections(window, member), voters(window)
    if still_listed(window, member, window.began) is False:
        return
    if len(window.voters) - len(states.unavailable) < window.quorum:
        return  # quorum-lost reports all of them
    name = window.label(member)
    yield Finding(
        Subject.member(member),
        loss_severity(window),
        f"{name} is down, frozen or cut off: nothing from it reaches {window.labels(peers.lost)}",
        tuple(
            window.evidence(peer, PEER_RECEIVED_BYTES, "none", says=f"from {name}")
            for peer in peers.lost
        ),
        confidence=0.75,
        next_test=f"Run `sudo etcdscope check` on the host of {name}.",
        variant=UNCONFIRMED,
    )


def _starting(window: Window, member: str) -> Iterator[Finding]:
    seconds = seconds_since_response(window, member)
    how_long = "yet" if seconds is None else f"for {seconds:.0f} s"
    silent = f"its port is open, but it has not answered {how_long}"
    yield Finding(
        Subject.member(member),
        loss_severity(window),
        _with_names(window, f"{window.label(member)} is starting: {silent}"),
        (port_evidence(window, member, "etcd opens its port before it replays its WAL"),),
        ruled_out=(RuledOut("member-frozen", "its port was closed since its last answer"),),
        confidence=0.9,
        next_test="If this lasts, check its log: it replays its WAL, or it finds no leader.",
        # etcd serves no clients until it has a leader, so this is still part of the quorum loss.
        aftermath=_lacks_responsive_quorum(window, for_seconds=STARTUP_SPREAD_SECONDS),
    )


def _lacks_responsive_quorum(window: Window, for_seconds: float = 0.0) -> bool:
    """Return whether fewer than a quorum of voters have responded for all of ``for_seconds``."""
    up = [m.id for m in window.voters if responds(window, m.id)]
    return sum(not status(window, member).was_away(for_seconds) for member in up) < window.quorum


def _waits_with_others(window: Window) -> bool:
    """The silence of the only voter is no remainder of a lost quorum, but the fault itself."""
    return len(window.voters) > 1 and _lacks_responsive_quorum(window)


def _refused(window: Window, member: str) -> Iterator[Finding]:
    peer_port = port_state(window, member, "peer")
    refused = [t for t in window.targets_of(member).values() if t.failure is Failure.REFUSED]
    if peer_port is not PortState.REFUSED and len(refused) < 2:
        return  # a single failure: wait for the next poll
    since = refusing_since(window, member)
    if _peer_port_open(window, member, since) or shutdown_log_pending(window, member, since):
        return
    if window.through_pod(member) and logs.last_event(window, member, SELF_REMOVED, within=15.0):
        return  # through pods, the log shows a removal seconds before the member lists do
    if still_listed(window, member, since) is None and _membership_poll_is_due(
        window, member, since
    ):
        return  # the next poll may show its removal
    kills = window.last(member, OOM_KILLS, "host")
    if (
        kills
        and kills.at < (window.last_response_at(member) or 0.0)
        and window.now - since < NEXT_POLL_SECONDS
    ):
        return  # the next poll of the host may show an out-of-memory kill
    peers = peer_reachability(window, member, since)
    seconds_since_shutdown = graceful_shutdown_age(window, member, within=900.0)
    fatal = logs.last_exit_event(window, member)
    restarting = not fatal and _may_be_restarting(window, member)
    is_unexplained = not (fatal or seconds_since_shutdown) and exits_look_alike(window, member)
    yield Finding(
        Subject.member(member),
        loss_severity(window),
        f"{window.label(member)} is down: "
        + (f"it exited with '{fatal.text}'" if fatal else "connection refused")
        + (
            f", {seconds_since_shutdown:.0f} s after a graceful shutdown"
            if seconds_since_shutdown
            else ""
        )
        + ("; a restart may be under way, which takes about a minute" if restarting else "")
        + ("; only its log shows whether it was stopped or has crashed" if is_unexplained else ""),
        without_none(
            port_evidence(window, member, "the host is up, but no process listens"),
            port_evidence(window, member, "peers are refused too", "peer")
            if peer_port is PortState.REFUSED
            else None,
            *peer_evidence(window, member, peers.lost, reached=False),
            logs.event_evidence(window, member, fatal) if fatal else None,
        ),
        ruled_out=(
            RuledOut("member-frozen", "a frozen process still accepts connections"),
            RuledOut("member-isolated", "a network partition causes timeouts, not refusals"),
            RuledOut("member-unreachable", "its own host refused the connection"),
        ),
        confidence=0.97,
        variant=_MAY_BE_RESTARTING if restarting else "",
    )


def _may_be_restarting(window: Window, member: str) -> bool:
    """Return whether a pod was down at the first look, so that nobody saw how it stopped."""
    return (
        window.through_pod(member)
        and window.last_response_at(member) is None
        and window.now - window.began < POD_RESTART_SECONDS
    )


def _peer_port_open(window: Window, member: str, since: float) -> bool:
    """Return whether the peer port is open, or was open and is about to be probed again.

    The peer port stays open during a graceful shutdown, and if a firewall rejects only clients.
    """
    last_probe = window.last(member, PORT_STATE, "peer")
    if last_probe is None or last_probe.value != PortState.OPEN.value:
        return False
    return last_probe.at > since or window.now - since < NEXT_POLL_SECONDS


def _membership_poll_is_due(window: Window, member: str, since: float) -> bool:
    """Return whether a poll is due that will show if the other members still list the member."""
    leader_id = leader(window)
    if leader_id in ("", member):
        others = [m.id for m in window.members if m.id != member and responds(window, m.id)]
        has_source = any(window.last(m, MEMBER_LIST) for m in others)
    else:
        has_source = bool(window.points(leader_id, PROGRESS_MATCH, leader_id, over=5.0))
    return has_source and window.now - since < NEXT_POLL_SECONDS


def _host_down(window: Window, member: str) -> Iterator[Finding]:
    peers = peer_reachability(window, member, failed_by(window, member))
    leader_loss_seconds = LEADER_LOSS_ELECTION_TIMEOUTS * election_timeout(window, member)[0]
    if _quorum_loss_is_pending(window, observed(window, member).silent_for, leader_loss_seconds):
        return
    yield Finding(
        Subject.member(member),
        loss_severity(window),
        f"{window.label(member)} is down: its host answers neither etcdscope nor its peers",
        (
            port_evidence(window, member, "no answer to a TCP connection"),
            *peer_evidence(window, member, peers.lost, reached=False),
        ),
        ruled_out=(
            RuledOut("member-unreachable", "its peers lost it too"),
            RuledOut("member-frozen", "a frozen process still accepts connections"),
        ),
        confidence=0.75,
        next_test="Log in to its host: if that works, only etcd's network is cut.",
        variant=HOST_SILENT,
    )


def _node_down(window: Window, member: str) -> Iterator[Finding]:
    """The member is polled through its pod, and its kubelet is unresponsive too."""
    kubelet = window.targets_of(member)[SourceName.PORTS]
    peers = peer_reachability(window, member, failed_by(window, member))
    apiserver_polls = local_apiserver_polls(window, member)
    state = "down" if all(poll.failure for poll in apiserver_polls) else "down or frozen"
    yield Finding(
        Subject.member(member),
        loss_severity(window),
        f"{window.label(member)} is {state}: its peers lost it, and its kubelet does not answer",
        (
            window.evidence(member, PORT_STATE, "unknown", name="client_port", says=kubelet.detail),
            *peer_evidence(window, member, peers.lost, reached=False),
        ),
        ruled_out=(RuledOut("member-unreachable", "its peers lost it too"),),
        confidence=0.7,
        next_test="Log in to its node: if that works, run `sudo etcdscope check` there.",
        variant=HOST_SILENT,
    )


_WORDINGS: Final = {
    Indication.REFUSES: _refused,
    Indication.HOST_SILENT: _host_down,
    Indication.NODE_SILENT: _node_down,
    Indication.LOST_BY_PEERS: _lost_by_peers,
    Indication.PORT_REOPENED: _starting,
}


@detector(
    "member-frozen",
    traits=Trait.ABSENT | Trait.AFTER_OUTAGE | Trait.EPISODIC,
    closes_after=1.0,
    independent_fault=True,
    explains=(
        GENERAL_SYMPTOMS,
        on_same_subject("apply-lag", "member-isolated", within=15),
        on_member_or_its_links(*LINKS, within=15),
    ),
    kubernetes="one API server",
    impact="If clients use this member, their requests hang.",
    impact_if={"it leads": "Writes can stop until another member is elected."},
    runbook=(
        _CHECK_PROCESS,
        start(
            "Resume it (SIGCONT), or kill it so that clients reconnect.",
            "kill -CONT $(pidof etcd)   # on the host of {member}",
        ),
        Step("On a virtual machine: exclude it from live migration and snapshots."),
    ),
    runbook_variants={
        _UNPROVEN: (_READ_LOG, _CHECK_PROCESS, Step("On that host, etcdscope check can tell more."))
    },
)
def member_frozen(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member's process exists but does nothing: stopped, paused with its machine, or stuck.

    Signal:  its port accepts connections (the kernel does that), but all answers stopped at once
             more than a second ago, while other members answer.
    Source:  the last answer of every source; TCP probe.
    Means:   The member neither votes nor acknowledges entries. Its peers notice after 1 s (the
             leader) to 5 s.
    Not:     certain without evidence: answers that etcdscope saw stop without a restart, the
             process state, or peers' streams that stay open while nothing arrives. The member then
             "does not answer". It may be starting without its peers, or lack file descriptors.
    """
    for member in window.members:
        view = observed(window, member.id)
        if view.status.condition is not Condition.FROZEN:
            continue
        silent_seconds, others = view.silent_for, others_responding(window, member.id)
        alone = len(window.members) == 1 and silent_seconds > 2 * SILENCE_THRESHOLD_SECONDS
        if not (others or alone) or _quorum_loss_is_pending(window, silent_seconds):
            continue  # quorum-lost reports all of them
        if view.status.stale:
            if view.host_is_silent:
                says = "it accepted connections after its last answer"
                yield still_frozen(window, member.id, port_evidence(window, member.id, says))
                continue
            # A late agent probes the port only rarely.
            if port_state(window, member.id) is not PortState.UNKNOWN or not alone:
                continue
        if not is_freeze_proven(window, member.id):
            yield _only_silent(window, member.id)
            continue
        slow = may_have_been_slow(window, member.id)
        state = state_evidence(window, member.id)
        may_be_slow = slow and not state
        at_least = "" if window.last_response_at(member.id) else "at least "
        description = f"{window.labels(others)} answer{'s' if len(others) == 1 else ''}"
        yield Finding(
            Subject.member(member.id),
            loss_severity(window),
            f"{member.label} is frozen{' or very slow' if may_be_slow else ''}: its port is open,"
            f" but etcd has not answered for {at_least}{silent_seconds:.1f} s",
            without_none(
                Evidence(
                    "silence",
                    round(silent_seconds, 2),
                    "s",
                    SILENCE_THRESHOLD_SECONDS,
                    "all sources",
                    member.id,
                ),
                port_evidence(window, member.id, "the kernel accepts connections, etcd is silent"),
                Evidence(
                    "others", float(len(others)), source=STATUS_SECONDS.source, says=description
                )
                if others
                else None,
                *state,
                *(
                    window.evidence(peer, ACTIVE_PEERS, 1.0, says="open stream, nothing arrives")
                    for peer in idle_streams(window, member.id)
                    if window.last_response_at(member.id) is None
                ),
            ),
            ruled_out=without_none(
                RuledOut("member-down", "its port accepts connections"),
                RuledOut("member-unreachable", "its port accepts connections"),
                None if slow else RuledOut("cpu-starved", "its last answers were fast"),
            ),
            confidence=0.98 if state else 0.7 if slow else 0.92,
            variant="or-slow" if may_be_slow else "",
            # After a pause, Raft resumes at once, but etcd serves the queued clients first.
            aftermath=_waits_with_others(window),
        )


def _only_silent(window: Window, member: str) -> Finding:
    return Finding(
        Subject.member(member),
        loss_severity(window),
        _with_names(window, f"{frozen_summary(window, member)}, although its port is open"),
        (port_evidence(window, member, "the kernel accepts connections, etcd is silent"),),
        confidence=0.5,
        alternatives=(
            Alternative("member-down", 0.3, "it may be starting, and not reach its peers"),
            Alternative("file-descriptors-exhausted", 0.2, "it would accept no new client"),
        ),
        aftermath=_waits_with_others(window),
        variant=_UNPROVEN,
    )


def _with_names(window: Window, summary: str) -> str:
    """A member that cannot resolve its peers never finishes its start."""
    return "; ".join(filter(None, (summary, describe_unresolved(window))))


def frozen_summary(window: Window, member: str) -> str:
    if not is_freeze_proven(window, member):
        return f"{window.label(member)} does not answer"
    responded_at = window.last_response_at(member)
    how_long = f" for {elapsed(window.now - responded_at)}" if responded_at else ""
    return f"{window.label(member)} is frozen: no answer{how_long}"


def still_frozen(window: Window, member: str, evidence: Evidence) -> Finding:
    """Return the finding for a frozen member whose host has since fallen silent."""
    return Finding(
        Subject.member(member),
        loss_severity(window),
        frozen_summary(window, member),
        (evidence,),
        confidence=0.7,
        alternatives=(Alternative("member-down", 0.25, "its host may have failed since"),),
        caveat="its port is now silent too: its listen queue is full, or its host is down",
        aftermath=_waits_with_others(window),
        variant="" if is_freeze_proven(window, member) else _UNPROVEN,
    )


def _quorum_loss_is_pending(
    window: Window, silent_seconds: float, within: float = NEXT_POLL_SECONDS
) -> bool:
    """Return whether enough voters are overdue that the next poll may show a quorum loss."""
    silences = [observed(window, m.id).silent_for for m in window.voters]
    on_time, up = (
        sum(s < limit for s in silences)
        for limit in (MAX_RESPONSE_GAP_SECONDS, SILENCE_THRESHOLD_SECONDS)
    )
    # Probes of distant members take longer, so their state may still be unknown.
    undecided = up >= window.quorum or bool(voters(window).unsure)
    return (
        on_time < window.quorum
        and undecided
        and silent_seconds < SILENCE_THRESHOLD_SECONDS + within
    )
