"""Detects a lost or endangered quorum, an unreachable cluster, and a bad number of voters."""

from collections.abc import Iterator, Sequence

from etcdscope.core.detect.causality import (
    ELECTIONS,
    KUBERNETES,
    LINKS,
    SLOW_REQUESTS,
    UNLIMITED_SECONDS,
    WRITES,
    on_any_subject,
)
from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.apiservers import any_apiserver_ready
from etcdscope.core.detect.facts.flags import election_timeout
from etcdscope.core.detect.facts.liveness import PortState, port_state
from etcdscope.core.detect.facts.member_lists import is_new
from etcdscope.core.detect.facts.nodes import pods
from etcdscope.core.detect.facts.out_of_reach import is_out_of_reach, unasked_majority
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.facts.shutdown import (
    EXPECTED_RESTART_SECONDS,
    graceful_shutdown_age,
    may_be_draining,
    shutdown_evidence,
)
from etcdscope.core.detect.facts.total_silence import (
    UNREACHABLE_AFTER_SECONDS,
    outage_undecided_until,
    silent_from_the_start,
)
from etcdscope.core.detect.inquiry import Inquiry
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.voters import (
    closed_since,
    may_be_paused,
    quorum_loss_summary,
    read_proves_quorum,
    seconds_without_leader,
    served_read_since,
    unpolled_voters,
    voters,
)
from etcdscope.core.detect.status.wording import UNCONFIRMED, cut_off_or_no_quorum, describe
from etcdscope.core.detect.traits import Trait
from etcdscope.model.cluster import quorum, tolerance
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity
from etcdscope.model.incident import Step
from etcdscope.model.knowledge import thresholds
from etcdscope.model.knowledge.place import KUBEADM
from etcdscope.model.margin import Voting
from etcdscope.model.reading import Failure
from etcdscope.model.remedy import Procedure, alternative, last_resort, remedy
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    LEADER,
    MEMBER_LIST,
    RAFT_LEAD,
    STATUS_SECONDS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.status import Condition
from etcdscope.model.text.formatting import host, join_with_and
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import ETCD

# Connected voters elect a leader within this many election timeouts, even after a split vote.
MAX_ELECTION_TIMEOUTS = 5.0
_DO_NOT_RESTORE_HINT = "if it has a leader, the cluster still serves there. Do not restore it then."
_STILL_RUNNING = "still-running"
_RESTORE = last_resort("Only if no member has usable data")
# A member that starts without reaching its peers accepts connections but answers no client, just as
# a frozen one.
_RECONNECT = (
    Step(
        "etcd is running, so look for what keeps the members apart. Their logs name rejected"
        " certificates and failed connections. If a member logs nothing, it is frozen: restart it.",
        "journalctl -u etcd -n 200 | etcdscope explain   # on each member's host",
    ),
    Step("Test the peer ports between the members.", "nc -vz {peer_host} {peer_port}"),
    Step(
        "With TLS, check the peer certificates: each needs its member's address, and the key usages"
        " serverAuth and clientAuth. etcd reads a new certificate without a restart.",
        "openssl s_client -connect {peer_address} </dev/null"
        " | openssl x509 -noout -dates -issuer -ext subjectAltName,extendedKeyUsage",
    ),
)


@detector(
    "quorum-lost",
    vital_sign="quorum",
    traits=Trait.OUTAGE | Trait.STOPS_WRITES | Trait.NEEDS_MEMBERS_BACK,
    closes_after=1.0,
    explains=(
        # A member that is still missing 3 s after the quorum returns gets its own incident.
        on_any_subject(*ELECTIONS, *LINKS, within=3),
        # However long a member has been missing, its incident becomes that of the outage. An
        # outage that returns gets its own, which stays open between the episodes.
        on_any_subject("member-down", "member-frozen", within=3, any_age_at_first=True),
        # Failed writes appear in the next scrape, up to 5 s later.
        on_any_subject(*WRITES, within=8),
        on_any_subject("member-isolated", "member-unreachable", "voters-even", within=3),
        on_any_subject("quorum-margin-zero", before=UNLIMITED_SECONDS, within=3),
        on_any_subject(*SLOW_REQUESTS, within=15),
    ),
    kubernetes="writes stop",
    impact="Until a quorum is back, all writes and most reads fail. A read that succeeds may"
    " return old data. In Kubernetes: running pods keep running, but nothing can be deployed or"
    " rescheduled.",
    etcd_impact="Until a quorum is back, all writes and most reads fail. A read that succeeds may"
    " return old data.",
    runbook=(
        remedy(Procedure.BRING_BACK),
        *alternative(
            remedy(
                Procedure.RECOVER_QUORUM,
                "Only if a majority is lost for good, rebuild the cluster from one member:",
                heading=True,
            )
        ),
        *_RESTORE,
    ),
    runbook_variants={
        _STILL_RUNNING: (
            *_RECONNECT,
            Step("If a member is down as well, bring it back: it may reach the others."),
        )
    },
)
def quorum_lost(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster has lost its quorum and cannot commit any write.

    Signal:  voters of the last known member list that answer etcdscope or their peers, minus the
             quorum. Or a voter is missing, and the others elect no leader.
    Source:  all sources; raft.status of the remaining members confirms that there is no leader.
    Means:   No write is possible until one voter is back.
    Not:     a network failure on etcdscope's side, during which the members still have a leader and
             serve.
    """
    all_voters = window.voters
    if not all_voters:
        yield from _detect_loss_from_pods(window)
        yield from _detect_loss_without_login(window)
    if len(all_voters) < 2:
        return
    voter_states = voters(window)
    up = voter_states.available + voter_states.lagging
    if len(up) + len(voter_states.unsure) >= window.quorum:
        if up:
            yield from _detect_failed_election(window, voter_states.unavailable)
        return
    if unpolled_voters(window):
        return
    if not up and may_be_paused(window):  # or those that respond are cut off from each other
        yield from _detect_failed_election(window, voter_states.unavailable)
        return
    # If a remaining member still serves requests, the quorum exists, and the missing members are
    # unreachable only for etcdscope.
    missing = [m.id for m in all_voters if m.id not in up]
    lost_at = max((closed_since(window, m) for m in missing), default=0.0)
    if read_proves_quorum(window) or any(served_read_since(window, m, lost_at) for m in up):
        return
    leaderless = [m for m in missing if status(window, m).responds]
    # If all missing voters respond, an election is in progress or the leader hangs.
    if len(leaderless) < len(missing):
        yield from _quorum_lost_finding(
            window, up, [m for m in missing if m not in leaderless], leaderless
        )


def _detect_failed_election(window: Window, gone: Sequence[str]) -> Iterator[Finding]:
    """Yield a finding if a voter is down and the remaining quorum fails to elect a leader.

    This indicates a second fault: some voter responds to polls but does not take part in the
    election.
    """
    responsive = [m.id for m in window.voters if status(window, m.id).responds]
    unresponsive = [m for m in gone if m not in responsive]
    if (
        not unresponsive
        or not responsive
        or (leaderless_seconds := seconds_without_leader(window)) is None
    ):
        return
    threshold = MAX_ELECTION_TIMEOUTS * election_timeout(window, responsive[0])[0]
    if min(leaderless_seconds, *(observed(window, m).silent_for for m in unresponsive)) < threshold:
        return
    silent = [m.id for m in window.voters if m.id not in responsive]
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"{quorum_loss_summary(window, silent)}, and {window.labels(responsive)}"
        f" {'elects' if len(responsive) == 1 else 'elect'} no leader",
        (window.evidence("", RAFT_LEAD, "none", says=f"for {leaderless_seconds:.0f} s"),),
        confidence=0.9,
        next_test=f"Test the peer ports between {window.labels(responsive)}, and their disks.",
        variant=_variant(window),
    )


def _quorum_lost_finding(
    window: Window, up: Sequence[str], unresponsive: Sequence[str], leaderless: Sequence[str]
) -> Iterator[Finding]:
    """Build the finding. The ``leaderless`` voters respond to polls but have lost the leader."""
    count, needed = float(len(up)), float(window.quorum)
    cut_off = [m for m in leaderless if status(window, m).condition is Condition.ISOLATED]
    notes = describe(window, cut_off)
    if others := [m for m in leaderless if m not in cut_off]:
        notes.append(f"{window.labels(others)} lost the leader")
    leaderless_note = "".join(f", and {note}" for note in notes)
    # If no member responds, the fault may be in etcdscope's own network. If connections to a quorum
    # of hosts time out, etcdscope may be on the minority side of a partition.
    timed_out = [
        m
        for m in unresponsive
        if port_state(window, m) is PortState.SILENT or is_out_of_reach(window, m)
    ]
    certain = bool(up) and len(timed_out) < window.quorum
    test_host = f"the host of {window.label(timed_out[0])}" if timed_out else "a member's host"
    summary = f"{quorum_loss_summary(window, unresponsive)}{leaderless_note}"
    if unasked := unasked_majority(window):
        if not (asked := [*up, *leaderless]):
            return  # cluster-unreachable reports that
        summary = cut_off_or_no_quorum(window, asked, unasked)
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        summary,
        (
            Evidence("voters_counting", count, "count", needed, "all sources", says="voters up"),
            *(
                window.evidence(m, RAFT_LEAD, "none", says=f"{window.label(m)} has no leader")
                for m in up
                if not window.string(m, RAFT_LEAD)
            ),
            *shutdown_evidence(window, unresponsive),
        ),
        ruled_out=(RuledOut("member-unreachable", f"{window.labels(up)} cannot commit either"),)
        if up
        else (),
        confidence=0.95 if certain else 0.8 if up else 0.6,
        next_test=""
        if certain
        else f"Run etcdctl endpoint status on {test_host}: {_DO_NOT_RESTORE_HINT}",
        variant=UNCONFIRMED if unasked else _variant(window),
    )


def _variant(window: Window) -> str:
    """Return the runbook's variant: there is nothing to start if a quorum of voters is running.

    The port of a member that responds is probed too rarely to be known at every moment.
    """
    silent = [m.id for m in window.voters if not status(window, m.id).responds]
    ports = [port_state(window, member) for member in silent]
    # A member that can be started comes first, and may end the wait of one whose port is open.
    waiting = 0 if PortState.REFUSED in ports else ports.count(PortState.OPEN)
    running = len(window.voters) - len(silent) + waiting
    return _STILL_RUNNING if running >= window.quorum else ""


def _detect_loss_from_pods(window: Window) -> Iterator[Finding]:
    """Detect a lost quorum by counting etcd pods, when no member list is available.

    Without a quorum, etcdctl inside the pods cannot list the members.
    """
    polls = [t for t in window.targets.values() if t.source is SourceName.STATUS]
    up = [t.member for t in polls if t.failure is None]
    missing = [t for t in polls if t.failure in _NO_RESPONSE_REASONS]
    etcd_pods = pods(window, ETCD)
    leaderless = all(window.string(m, LEADER, within=UNREACHABLE_AFTER_SECONDS) == "" for m in up)
    through_pods = any(window.through_pod(m) for m in up)
    total = max(len(polls), len(etcd_pods))
    if not (through_pods and leaderless and len(missing) > tolerance(total)):
        return
    names_by_url = {pod.flag("advertise-client-urls"): pod.flag("name") for pod in etcd_pods}
    names = sorted(names_by_url.get(t.endpoint) or host(t.endpoint) for t in missing)
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"Quorum lost: {len(missing)} of {total} members are unreachable ({join_with_and(names)})",
        (
            *(
                Evidence("status", str(t.failure), source=LEADER.source, says=t.detail)
                for t in missing
            ),
            *(window.evidence(m, LEADER, "none", says="it answers, without a leader") for m in up),
        ),
        confidence=0.9,
    )


def _detect_loss_without_login(window: Window) -> Iterator[Finding]:
    """Detect a lost quorum from /debug/vars and /metrics, which need no authentication.

    Without a quorum, no client can log in to list the members.
    """
    polls = [t for t in window.targets.values() if t.source is SourceName.RAFTVARS]
    up = {t.member: t.endpoint for t in polls if t.failure is None}
    member_list_polls = [window.targets.get((SourceName.MEMBERS, url)) for url in up.values()]
    if not all(poll and poll.failure for poll in member_list_polls):
        return
    if not up or any(window.string(m, RAFT_LEAD) != "" for m in up):
        return
    links = [(m, peer) for m in up for peer in window.keys(m, ACTIVE_PEERS)]
    known_members = {*up, *(peer for _, peer in links)}
    missing = known_members - {
        *up,
        *(peer for m, peer in links if window.number(m, ACTIVE_PEERS, peer)),
    }
    leaderless_seconds = min(window.held_seconds(m, RAFT_LEAD, "") for m in up)
    names = join_with_and(sorted(map(host, up.values())))
    summary = f"{names} {'has' if len(up) == 1 else 'have'} no leader"
    if len(missing) > tolerance(len(known_members)):
        summary += f" and cannot reach {len(missing)} of {len(known_members)} members"
    elif leaderless_seconds < MAX_ELECTION_TIMEOUTS * election_timeout(window, min(up))[0]:
        return
    # The members that are not among the endpoints may be a quorum of their own.
    asked = len(up) + sum(t.failure in _NO_RESPONSE_REASONS for t in polls)
    total = max(len(known_members), asked)
    is_certain = asked > 1 and total - asked < quorum(total)
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"Quorum lost: {summary}"
        if is_certain
        else f"Quorum lost, or {names} {'is' if len(up) == 1 else 'are'} cut off: {summary}."
        " The others cannot be listed without a login, so add them to --endpoints",
        tuple(window.evidence(m, RAFT_LEAD, "none", says=f"at {url}") for m, url in up.items()),
        confidence=0.8 if is_certain else 0.5,
        next_test=f"Run etcdctl endpoint status on another member's host: {_DO_NOT_RESTORE_HINT}",
        variant="" if is_certain else UNCONFIRMED,
    )


_NO_RESPONSE_REASONS = {
    Failure.REFUSED: "refused the connection",
    Failure.TIMEOUT: "did not respond",
    Failure.UNREACHABLE: "could not be reached",
    Failure.CLOSED: "closed the connection",
    Failure.DNS: "did not resolve",
}


def _awaits_outage(inquiry: Inquiry) -> Iterator[float]:
    """Without Kubernetes, silence may only mean a wrong address, which is not worth a wait."""
    if inquiry.has_kubernetes and (until := outage_undecided_until(inquiry.window)):
        yield until


@detector(
    "cluster-unreachable",
    undecided=_awaits_outage,
    traits=Trait.EXPLAINS_SILENCE | Trait.STOPS_WRITES | Trait.NEEDS_MEMBERS_BACK,
    closes_after=1.0,
    explains=(
        on_any_subject("quorum-lost", "quorum-margin-zero", before=UNLIMITED_SECONDS, within=30),
        on_any_subject(*WRITES, "member-unreachable", before=UNLIMITED_SECONDS, within=30),
        # A member that is still missing can be diagnosed only once others respond again.
        on_any_subject(
            "member-down",
            "member-frozen",
            before=UNLIMITED_SECONDS,
            within=10,
            may_start_after_cause=True,
        ),
        on_any_subject(*ELECTIONS, *KUBERNETES, before=UNLIMITED_SECONDS, within=60),
    ),
    kubernetes="writes stop",
    impact="If the members do not answer their clients either, all reads and writes fail.",
    runbook=(
        Step(
            "On the host of a member, check whether etcd runs and why it stopped.",
            "systemctl status etcd; journalctl -u etcd -n 50",
        ),
        Step(
            "Start the members again that still have their data directories. A member without its"
            " directory starts empty, so leave it stopped. If all are gone, restore a backup"
            " instead."
        ),
        Step("If etcd runs, check the endpoints, and the network between them and etcdscope."),
        *_RESTORE,
    ),
    runbook_variants={
        _STILL_RUNNING: (
            *_RECONNECT,
            Step("If the members reach each other, check the endpoints that etcdscope was given."),
        )
    },
)
def cluster_unreachable(window: Window, limits: Limits) -> Iterator[Finding]:
    """No member answers.

    Signal:  every poll of every endpoint has failed without an answer for 5 s.
    Source:  Maintenance.Status at the endpoints from the settings, Kubernetes and the previous run.
    Means:   The whole cluster is down, or etcdscope cannot reach it.
    Not:     an endpoint that answers but rejects etcdscope, for example its certificate; an etcd
             that etcdscope has never reached, while API servers on it are ready; the first 55 s
             after the graceful shutdown of the only member that can be asked.
    """
    polls = [t for t in window.targets.values() if t.source is SourceName.STATUS]
    unresponsive = [t for t in polls if t.failure in _NO_RESPONSE_REASONS]
    if not unresponsive or len(unresponsive) < len(polls):
        return
    if not (_all_members_unresponsive(window) if window.members else _never_responded(window)):
        return
    unasked = unasked_majority(window)
    if unasked and all(_may_be_restarting(window, target.member) for target in polls):
        return
    reasons: dict[str, list[str]] = {}
    for target in unresponsive:
        stored_member = window.persisted.at(target.endpoint)
        name = stored_member.name if stored_member else host(target.endpoint)
        name = window.label(target.member) if window.member(target.member) else name
        reasons.setdefault(_NO_RESPONSE_REASONS[target.failure or Failure.TIMEOUT], []).append(name)
    details = ", ".join(
        f"{join_with_and(sorted(names))} {reason}" for reason, names in reasons.items()
    )
    if unasked:
        details += f"; {window.labels(unasked)} cannot be asked from here, and may still serve"
    api_ready = any_apiserver_ready(window)
    ports = (port_state(window, target.member or target.endpoint) for target in unresponsive)
    is_running = all(port is PortState.OPEN for port in ports)
    yield Finding(
        CLUSTER,
        Severity.WARNING if api_ready else Severity.CRITICAL,
        f"No etcd member answers{' etcdscope, but API servers are ready' if api_ready else ''}:"
        f" {details}",
        tuple(
            Evidence("status", str(t.failure), source=STATUS_SECONDS.source, says=t.endpoint)
            for t in unresponsive
        ),
        confidence=0.8,
        next_test="Run etcdctl endpoint status on a member's host: an answer there means that only"
        " etcdscope cannot reach it.",
        variant=UNCONFIRMED if unasked else _STILL_RUNNING if is_running else "",
    )


def _may_be_restarting(window: Window, member: str) -> bool:
    """The grace ends just before cluster-unobserved would report the same silence."""
    age = graceful_shutdown_age(window, member)
    return age is not None and age < EXPECTED_RESTART_SECONDS - UNREACHABLE_AFTER_SECONDS


def _never_responded(window: Window) -> bool:
    since = silent_from_the_start(window)
    return since is not None and window.now - since >= UNREACHABLE_AFTER_SECONDS


def _all_members_unresponsive(window: Window) -> bool:
    """Return whether no member responds, while there is no proof that all of them are down.

    Members that are polled through their pods do not count. They are unreachable whenever the API
    servers fail, and another detector reports that.
    """
    return bool(voters(window).unsure or unasked_majority(window)) and all(
        observed(window, m.id).silent_for >= UNREACHABLE_AFTER_SECONDS
        and not window.through_pod(m.id)
        for m in window.members
    )


@detector(
    "quorum-margin-zero",
    vital_sign="voters",
    traits=Trait.SYMPTOM,
    # Wait, so that the failure of the voter is detected first.
    opens_after=3.0,
    closes_after=1.5,
    kubernetes="no margin",
    impact="If one more member fails, the quorum is lost.",
    runbook=(
        Step("Stop all maintenance on the remaining members."),
        Step(
            "Bring the missing member back, or remove it if it will not come back.",
            "etcdctl --endpoints {endpoints} member list -w table",
        ),
    ),
)
def quorum_margin_zero(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster works, but tolerates no further failure.

    Signal:  reachable voters that are caught up, minus the quorum, is zero.
    Source:  all sources; the leader's progress shows which voters are caught up.
    Means:   If one more voter fails, every write stops.
    Not:     a cluster of one member, which never tolerates a failure; the verdict reports that.
    """
    total = len(window.voters)
    if total < 2:
        return
    voter_states = voters(window)
    margin = Voting(total, frozenset(voter_states.available + voter_states.unsure)).margin
    if margin > 0 or margin + len(voter_states.lagging) < 0:
        return
    if margin == 0 and tolerance(total) == 0:
        return  # two voters never tolerate a failure: voters-even reports that
    is_seen_to_work = len(voter_states.available + voter_states.lagging) >= window.quorum
    if window.through_prometheus and not is_seen_to_work:
        return  # the next scrapes may show that the quorum is lost
    missing = voter_states.unavailable + voter_states.lagging
    if missing and all(
        observed(window, m).status.condition is Condition.NEVER_STARTED for m in missing
    ):
        # The voter was added but has not started yet, which member-never-started reports.
        return
    if any(may_be_draining(window, member) for member in missing):
        # Wait for the member to exit, which shows whether this is a graceful shutdown.
        return
    tolerated, note = float(max(margin, 0)), "failures that the cluster tolerates"
    yield Finding(
        CLUSTER,
        Severity.WARNING,
        f"Cluster tolerates no more failures: {len(voter_states.available)} of {total} members up"
        f" ({window.labels(missing)} missing)",
        (
            Evidence("margin", tolerated, "count", 1.0, "all sources", says=note),
            *(
                Evidence("takes_part", "no", source="all sources", member=m, says="down or behind")
                for m in missing
            ),
        ),
        confidence=0.95,
    )


_HAS_LEARNER = "has-learner"


@detector(
    "voters-even",
    closes_after=1.0,
    opens_after=2.0,
    impact="The last member adds no fault tolerance, but is one more that can fail.",
    runbook=(
        Step(
            "Add a member. Remove one only if at least three remain.",
            "etcdctl --endpoints {endpoints} member list -w table",
        ),
    ),
    runbook_variants={
        KUBEADM: (
            Step("Add a control plane node with `kubeadm join`."),
            remedy(Procedure.ADD_NODE),
        ),
        _HAS_LEARNER: (
            Step("If a node is joining, check again in two minutes: its installer promotes it."),
            remedy(Procedure.PROMOTE, "Otherwise promote the learner once it has caught up."),
        ),
    },
)
def voters_even(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster has an even number of voters.

    Signal:  voters in the member list; learners do not count.
    Source:  Cluster.MemberList.
    Means:   Four voters tolerate one failure, as three do, but need three to agree.
    Not:     a cluster that grows from one voter to three: two voters are reported as info for ten
             minutes.
    Next:    Often somebody added a member before removing the old one, or the new member never
             started.
    """
    total = len(window.voters)
    if total < 2 or total % 2:
        return
    tolerated = tolerance(total)
    is_scaling_up = total == 2 and any(is_new(window, m.id) for m in window.voters)
    has_learner = any(member.is_learner for member in window.members)
    yield Finding(
        CLUSTER,
        Severity.INFO if total > 2 or is_scaling_up else Severity.WARNING,
        f"{total} members tolerate {tolerated} failure{'s' if tolerated != 1 else ''}, as"
        f" {total - 1} would"
        if total > 2
        else "2 members tolerate no failure: if either fails, all writes stop",
        (Evidence("voters", float(total), "count", None, MEMBER_LIST.source, says="even number"),),
        confidence=1.0,
        variant=_HAS_LEARNER if has_learner else detect_platform(window),
    )


@detector(
    "voters-too-many",
    period=SLOW_PERIOD_SECONDS,
    # etcd's FAQ recommends at most seven voters, because each additional one slows down writes.
    limits={"info": float(thresholds.MAX_VOTERS)},
    opens_after=2.0,
    closes_after=1.0,
    impact="Writes can be slower, since each one waits for a majority of all members.",
    runbook=(
        Step(
            "Remove members until five are left, one at a time.",
            "etcdctl --endpoints {endpoints} member list",
        ),
    ),
)
def voters_too_many(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster has more than seven voters.

    Signal:  voters in the member list; learners do not count.
    Source:  Cluster.MemberList.
    Means:   Every further voter slows down writes, and protects against no realistic failure.
    Next:    Five voters in three zones survive two failures.
    """
    total = len(window.voters)
    if total > limits["info"]:
        yield Finding(
            CLUSTER,
            Severity.INFO,
            f"{total} members slow down writes; 5 already tolerate 2 failures",
            (Evidence("voters", float(total), "count", limits["info"], MEMBER_LIST.source),),
            confidence=1.0,
        )
