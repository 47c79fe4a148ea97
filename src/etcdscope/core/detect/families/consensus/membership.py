"""Detects members that never joined, stuck or misused learners, and member lists that differ."""

from collections.abc import Iterator
from operator import attrgetter

from etcdscope.core.detect.causality import (
    LINKS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import EVERY_EVALUATION, SLOW_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.answers import failure_keys
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.member_lists import (
    STABLE_LIST_SECONDS,
    reported_member_lists,
    seconds_listed,
    stable_member_list,
)
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.facts.releases import UPGRADED, upgrade_variant
from etcdscope.core.detect.facts.replication import has_applied
from etcdscope.core.detect.inquiry import Inquiry
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.status.cluster import voters_agree
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.status.voters import voters
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.disruption import Requests
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.behaviours import (
    ADDING_NEEDS_ALL_VOTERS,
    CHECKS_NEW_MEMBERS,
    COUNTS_REFUSALS,
    LEARNER_READY_RATIO,
    LEARNER_REFUSAL_CODE,
    REPAIRS_MEMBER_LIST,
)
from etcdscope.model.knowledge.place import KUBEADM
from etcdscope.model.margin import Voting
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure, alternative, offer_fix, remedy, restart_each
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    GRPC_ERRORS,
    GRPC_HANDLED,
    MEMBER_LIST,
    PEER_SENT_FAILURES,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    RAFT_COMMIT,
)
from etcdscope.model.status import Condition
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.versions import holds
from etcdscope.model.timeseries.window import Window

# A member that is added by a tool starts within seconds.
JOIN_GRACE_SECONDS = 6.0
# After `member add`, an operator needs time to start the member. During this time the severity is
# info, unless the cluster cannot tolerate a failure.
MANUAL_START_GRACE_SECONDS = 60.0
# `kubeadm join` adds a learner, and waits this long for the kubelet to start it (etcdAPICall).
KUBEADM_JOIN_SECONDS = 120.0
# etcd's default for --heartbeat-interval.
DEFAULT_HEARTBEAT_SECONDS = 0.1
PROMOTION_GRACE_SECONDS = 300.0
# etcd's default of --max-learners (DefaultMaxLearners in membership).
DEFAULT_MAX_LEARNERS = 1
# A voter that has been disconnected from the leader for this long is reported as blocking
# membership changes.
MIN_DISCONNECTED_SECONDS = 30.0
# This covers two scrapes of a steady cluster.
REFUSED_WITHIN_SECONDS = 30.0
_LEARNER_CODES = tuple(f"/{code}" for code in LEARNER_REFUSAL_CODE.values.values())


@detector(
    "member-never-started",
    closes_after=1.0,
    independent_fault=True,
    explains=(on_any_subject("quorum-margin-zero", "voters-even", before=UNLIMITED_SECONDS),),
    kubernetes="no margin",
    impact="It counts for the quorum but cannot vote: the cluster tolerates fewer failures.",
    runbook=(
        offer_fix(Procedure.REMOVE_MEMBER),
        Step(
            "Start it with the peer URL in the member list. Use --initial-cluster-state=existing if"
            " it was added, or the --initial-cluster of the others if it is a founding member."
        ),
        remedy(
            Procedure.REMOVE_MEMBER,
            "Or remove it. That needs a quorum: without one, start it first.",
        ),
        Step(
            "If there is no quorum and it can never start, recover from the member that runs.",
            "etcdscope explain election-without-end",
        ),
        remedy(Procedure.ADD_LEARNER, "Next time, add it as a learner first."),
    ),
)
def member_never_started(window: Window, limits: Limits) -> Iterator[Finding]:
    """A voter has never joined: one that somebody added, or one of the first members.

    Signal:  an entry without a name or a client URL in the member list; etcd learns both when the
             member joins.
    Source:  Cluster.MemberList.
    Means:   The member counts for the quorum but cannot vote.
    Not:     a member that is just being added.
    """
    for member in window.voters:
        if observed(window, member.id).status.condition is not Condition.NEVER_STARTED:
            continue
        if (listed_seconds := seconds_listed(window, member.id)) < JOIN_GRACE_SECONDS:
            continue
        # One of the first members has a name. After a restore they start one by one.
        is_first, url = member.started, ", ".join(member.peer_urls) or "no peer URL"
        expected = is_first or _tolerates_a_failure(window)
        missing = "it has published no client URL" if is_first else "it has no name yet"
        yield Finding(
            Subject.member(member.id),
            Severity.INFO
            if expected and listed_seconds < MANUAL_START_GRACE_SECONDS
            else Severity.WARNING,
            (
                f"{member.label} at {url} has never joined the cluster: quorum is"
                if is_first
                else f"The member at {url} was added but has not started yet: quorum is now"
            )
            + f" {window.quorum} of {len(window.voters)}",
            (window.evidence(member.id, MEMBER_LIST, "never", name="started", says=missing),),
            ruled_out=(RuledOut("member-down", f"{missing}, so it never ran"),),
            confidence=0.97,
        )


def _tolerates_a_failure(window: Window) -> bool:
    """Return whether the cluster still tolerates a failure, with the new voter in the quorum."""
    voter_states = voters(window)
    working = frozenset(voter_states.available + voter_states.unsure)
    return Voting(len(window.voters), working).margin > 0


@detector(
    "learner-stuck",
    relies_on=(LEARNER_READY_RATIO,),
    concerns=attrgetter("is_learner"),
    closes_after=1.0,
    explains=(on_same_subject("learners-at-maximum", before=UNLIMITED_SECONDS),),
    explained_by=(
        on_same_subject("disk-full", "disk-hung", "member-down", "member-frozen", "start-failed"),
    ),
    kubernetes="no membership changes",
    impact="The new member does not count for the quorum, and no other learner can be added.",
    runbook=(
        offer_fix(Procedure.PROMOTE),
        Step("Check that the learner runs and reaches the leader's peer port."),
        remedy(Procedure.PROMOTE),
        remedy(Procedure.REMOVE_MEMBER, "Or remove it and start over."),
    ),
)
def learner_stuck(window: Window, limits: Limits) -> Iterator[Finding]:
    """A learner does not become a voter.

    Signal:  a learner that never joined, whose match index does not move, or that is ready and was
             not promoted.
    Source:  Cluster.MemberList; the leader's progress at /debug/vars.
    Means:   The join failed half-way, or nobody has promoted the learner.
    Not:     a learner that is catching up, whose match index moves; the first two minutes of
             `kubeadm join`.
    """
    leader_id = leader(window)
    for member in window.members:
        if (
            not member.is_learner
            or (listed_seconds := seconds_listed(window, member.id)) < JOIN_GRACE_SECONDS
        ):
            continue
        if finding := _stuck_learner_finding(window, member, leader_id, listed_seconds):
            yield finding


def _stuck_learner_finding(
    window: Window, member: Member, leader_id: str, listed_seconds: float
) -> Finding | None:
    match_points = window.points(leader_id, PROGRESS_MATCH, member.id, over=10.0)
    commit = window.number(leader_id, RAFT_COMMIT)
    state = window.string(leader_id, PROGRESS_STATE, member.id)
    match_index = match_points[-1].value if match_points else None
    if not isinstance(match_index, (int, float)) or commit is None:
        return None
    replicated_ratio = match_index / commit if commit else 0.0
    evidence = (
        window.evidence(
            leader_id,
            PROGRESS_MATCH,
            match_index,
            limit=LEARNER_READY_RATIO.constant * commit,
            says=f"of {commit:.0f} entries on the leader",
        ),
        Evidence(
            "progress_state", state or "unknown", source=PROGRESS_STATE.source, member=leader_id
        ),
    )
    advancing = len({p.value for p in match_points}) > 1
    if replicated_ratio >= LEARNER_READY_RATIO.constant:
        # A learner that was already listed at etcdscope's first poll may have joined just before
        # that poll.
        if min(listed_seconds, window.now - window.began) < PROMOTION_GRACE_SECONDS:
            return None
        reason, severity = "has caught up but was not promoted", Severity.WARNING
    elif not member.started:
        reason = "was added but has not started yet"
        age = min(listed_seconds, _estimate_seconds_since_added(window, member))
        if age < KUBEADM_JOIN_SECONDS and detect_platform(window) == KUBEADM:
            return None
        severity = Severity.INFO if age < MANUAL_START_GRACE_SECONDS else Severity.WARNING
    elif (
        not advancing
        and match_points[-1].at - match_points[0].at > JOIN_GRACE_SECONDS - 1
        and _is_past_startup(window, member)
    ):
        reason, severity = (
            f"is stuck at {replicated_ratio:.0%} of the leader's log",
            Severity.WARNING,
        )
    else:
        return None
    return Finding(
        Subject.member(member.id),
        severity,
        f"Learner {member.label} {reason}",
        evidence,
        confidence=0.93,
    )


def _estimate_seconds_since_added(window: Window, member: Member) -> float:
    """Estimate a lower bound for how long leaders have been trying to reach the member.

    A leader counts every failed heartbeat. The counter also covers the time before etcdscope
    started, which matters when etcdscope runs on a new node.
    """
    failed_sends = sum(
        window.number(m.id, PEER_SENT_FAILURES, member.id) or 0.0 for m in window.members
    )
    return max(window.now - window.began, failed_sends * DEFAULT_HEARTBEAT_SECONDS)


def _is_past_startup(window: Window, member: Member) -> bool:
    """Return whether all recent member lists show the member as started.

    The time since `member add` cannot show this, because a member may start long after it is added.
    """
    lists = (
        member_list for _, member_list in reported_member_lists(window, over=2 * JOIN_GRACE_SECONDS)
    )
    return all(m.started for member_list in lists for m in member_list.members if m.id == member.id)


# --- member lists that differ ------------------------------------------------------------------


def _member_list_differences(window: Window) -> Iterator[tuple[str, str]]:
    """Yield members whose list differs from that of the majority, and the difference."""
    stable_lists = {
        m.id: member_list
        for m in window.members
        if (member_list := stable_member_list(window, m.id)) is not None
    }
    all_lists = list(stable_lists.values())
    current_list = frozenset((m.id, m.is_learner) for m in window.members)
    if current_list not in all_lists:
        # The membership changed recently, and not all members have been polled since.
        return
    majority_list = max(
        all_lists,
        key=lambda member_list: (all_lists.count(member_list), member_list == current_list),
    )
    for member, member_list in stable_lists.items():
        if member_list == majority_list:
            continue
        extra = window.labels(member_id for member_id, _ in member_list - majority_list)
        missing = window.labels(member_id for member_id, _ in majority_list - member_list)
        parts = [
            f"it still lists {extra}" if extra else "",
            f"{missing} is missing" if missing else "",
        ]
        yield member, ", ".join(part for part in parts if part)


def _member_list_findings(
    window: Window, description: str, ruled_out: RuledOut, confidence: float, *, applied: bool
) -> Iterator[Finding]:
    """Yield findings for members whose member list differs from that of the majority.

    ``applied`` selects the members that had (True) or had not (False) applied all committed entries
    when their list was read.
    """
    for member, difference in _member_list_differences(window):
        member_list = window.last(member, MEMBER_LIST)
        if (
            member_list
            and has_applied(window, member, member_list.at, STABLE_LIST_SECONDS) is applied
        ):
            yield Finding(
                Subject.member(member),
                Severity.WARNING,
                f"Member list of {window.label(member)} {description}: {difference}",
                (window.evidence(member, MEMBER_LIST, difference, says="in three polls"),),
                (ruled_out,),
                confidence=confidence,
            )


_COMPARE_LISTS = Step(
    "Compare the member lists.",
    "for e in $(echo {endpoints} | tr , ' '); do etcdctl --endpoints $e member list; done",
)


@detector(
    "membership-diverged",
    needs=(MEMBER_LIST,),
    closes_after=1.0,
    kubernetes="data differ",
    impact="Tools that query this member get a wrong member list. An upgrade to etcd 3.6 would"
    " bring removed members back.",
    runbook=(
        _COMPARE_LISTS,
        restart_each(
            "Upgrade to etcd 3.5.26 or later, which repairs the member list at its start."
        ),
        Step("Do not upgrade to 3.6 before all lists are the same."),
    ),
    runbook_variants={
        UPGRADED: (
            _COMPARE_LISTS,
            Step("Do not upgrade to the next minor version before all lists are the same."),
            *alternative(
                remedy(
                    Procedure.REPLACE_MEMBER,
                    "Only if its list stays different, replace the member:",
                    heading=True,
                )
            ),
        )
    },
)
def membership_diverged(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member's member list differs from its peers', although it has applied the same log.

    Signal:  member lists that differ in three polls, on a member that has applied everything that
             the others had committed before.
    Source:  Cluster.MemberList of every member; Maintenance.Status.
    Means:   The member's two stores of the membership differ, after an old restore,
             --force-new-cluster, or a bug before etcd 3.5.26.
    """
    stale = RuledOut("member-list-stale", "it has applied all committed entries")
    for found in _member_list_findings(window, "differs from its peers'", stale, 0.9, applied=True):
        yield replace(
            found, variant=upgrade_variant(window, found.subject.name, REPAIRS_MEMBER_LIST)
        )


def _awaits_lists(inquiry: Inquiry) -> Iterator[float]:
    window = inquiry.window
    named = {cause for one in inquiry.incidents for cause in (one.cause, *one.effects)}
    if named & {"member-list-stale", "membership-diverged", "cluster-id-mixed"}:
        return
    responding = (voter.id for voter in window.voters if status(window, voter.id).responds)
    points = filter(None, (window.last(voter, MEMBER_LIST) for voter in responding))
    lists = (point.value for point in points if isinstance(point.value, MemberList))
    if len({frozenset(m.id for m in one.members) for one in lists}) > 1 and voters_agree(window):
        yield inquiry.after(20.0)  # the lists must differ in three polls


@detector(
    "member-list-stale",
    period=EVERY_EVALUATION,
    undecided=_awaits_lists,
    needs=(MEMBER_LIST,),
    opens_after=2.0,
    closes_after=1.0,
    explained_by=(
        on_any_subject("membership-changing"),
        on_same_subject("apply-lag", "member-frozen", "membership-diverged", "split-brain"),
        on_member_or_its_links(*LINKS, "member-isolated", "member-stopped"),
    ),
    kubernetes="no membership changes",
    impact="Tools that query this member get an old list, and may remove the wrong member.",
    runbook=(
        Step("Use the leader's member list.", "etcdctl --endpoints {leader_url} member list"),
        Step("Fix the lag or the network of this member. Its list then updates by itself."),
    ),
)
def member_list_stale(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member has an outdated member list, because it lags or is cut off.

    Signal:  member lists that differ in three polls, on a member that has not applied what the
             others had committed before.
    Source:  Cluster.MemberList of every member; Maintenance.Status.
    Means:   The member has not received the membership change yet.
    """
    diverged = RuledOut("membership-diverged", "it has not applied all committed entries")
    yield from _member_list_findings(window, "is outdated", diverged, 0.85, applied=False)


@detector(
    "learner-refuses-clients",
    relies_on=(COUNTS_REFUSALS,),
    concerns=attrgetter("is_learner"),
    needs=(GRPC_HANDLED,),
    # A single write may be that of a person who has mistaken the endpoint.
    limits={"writes": 2.0},
    hysteresis={"writes": 0.5},
    closes_after=5.0,
    explains=(on_any_subject("errors-rising"),),
    kubernetes="overload",
    impact="Requests that reach the learner fail, unless the client tries another member.",
    runbook=(
        Step(
            "Take {member} out of the load balancer or Service in front of etcd, and out of the"
            " clients' endpoints, until it is promoted."
        ),
        remedy(Procedure.PROMOTE, "Or promote it, once it has caught up."),
    ),
)
def learner_refuses_clients(window: Window, limits: Limits) -> Iterator[Finding]:
    """Clients send writes to a learner, which refuses them.

    Signal:  writes that a learner has refused in the last 30 s. Reads do not count, because
             monitors send them to every member.
    Source:  grpc_server_handled_total of the learner.
    Means:   An address that the clients use leads to the learner. A learner passes health checks,
             so a load balancer or a Service takes it for a working member.
    Not:     a learner that no client uses.
    Next:    etcd counts these refusals only from 3.5.28 and 3.6.9 on. An earlier learner is a blind
             spot.
    """
    for member in (one for one in window.members if one.is_learner):
        increase = Measurements(window, member.id).increase
        keys = failure_keys(window, member.id, Requests.WRITES)
        refused = sum(
            increase(GRPC_ERRORS, key, over=REFUSED_WITHIN_SECONDS) or 0.0
            for key in keys
            if key.endswith(_LEARNER_CODES)
        )
        if refused >= limits["writes"]:
            yield Finding(
                Subject.member(member.id),
                Severity.WARNING,
                f"An address that clients use leads to learner {member.label}, which refuses"
                ' their writes ("rpc not supported for learner")',
                (
                    Evidence(
                        "refused_writes",
                        refused,
                        "count",
                        limits["writes"],
                        GRPC_ERRORS.source,
                        member=member.id,
                    ),
                ),
                confidence=0.95,
            )


@detector(
    "learners-at-maximum",
    period=SLOW_PERIOD_SECONDS,
    closes_after=1.0,
    kubernetes="no membership changes",
    impact='etcd refuses the next learner ("too many learner members in cluster"), so a new'
    " control-plane node that joins as a learner fails.",
    runbook=(
        offer_fix(Procedure.PROMOTE),
        remedy(Procedure.PROMOTE),
        remedy(Procedure.REMOVE_MEMBER, "Or remove it."),
    ),
)
def learners_at_maximum(window: Window, limits: Limits) -> Iterator[Finding]:
    """The cluster has as many learners as etcd allows by default.

    Signal:  learners in the member list, each for over five minutes, which is longer than a join
             takes.
    Source:  Cluster.MemberList.
    Means:   etcd refuses the next learner, unless somebody raised --max-learners.
    Next:    learner-stuck reports why a learner does not become a voter.
    """
    learners = [
        m
        for m in window.members
        if m.is_learner and seconds_listed(window, m.id) > PROMOTION_GRACE_SECONDS
    ]
    if len(learners) < DEFAULT_MAX_LEARNERS:
        return
    names = window.labels(m.id for m in learners)
    yield Finding(
        Subject.member(learners[0].id),
        Severity.INFO,
        f"No more learners can be added: {names} is one,"
        f" etcd allows {DEFAULT_MAX_LEARNERS} by default",
        (
            Evidence(
                "learners", float(len(learners)), "count", DEFAULT_MAX_LEARNERS, MEMBER_LIST.source
            ),
        ),
        confidence=0.85,
    )


@detector(
    "reconfiguration-refused",
    relies_on=(CHECKS_NEW_MEMBERS,),
    opens_after=10.0,
    closes_after=3.0,
    explained_by=(
        on_any_subject(*LINKS, "member-isolated", "member-never-started", "member-stopped"),
        on_any_subject("membership-changing"),
    ),
    kubernetes="no membership changes",
    impact="etcd refuses to add a member until enough voters are connected, and may refuse to"
    " remove or promote one. This protects the quorum.",
    runbook=(
        Step("Bring the missing member back, or remove it: etcd allows that."),
        Step("Wait five seconds after its return: etcd requires it to be connected for that long."),
    ),
)
def reconfiguration_refused(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcd would refuse a membership change at present.

    Signal:  voters that answer etcdscope but not the leader, and voters that never started, checked
             by the rules of --strict-reconfig-check (on by default). From etcd 3.5.30 and 3.6.11
             on, the quorum of the larger cluster must be connected. Before, all voters must.
    Source:  /metrics of the leader (active peers); Cluster.MemberList.
    Means:   member add fails with "unhealthy cluster" or "not enough started members".
    Next:    The missing voter has an incident of its own. This one reports the effect on
             membership changes.
    """
    leader_id = leader(window)
    peers = [v for v in window.voters if v.id != leader_id]
    disconnected = [v.id for v in peers if _is_disconnected_from_leader(window, leader_id, v.id)]
    started = sum(v.started for v in window.voters)
    needed = (len(window.voters) + 1) // 2 + 1  # IsReadyToAddVotingMember in membership/cluster.go
    connected = 1 + sum(
        v.started and window.number(leader_id, ACTIVE_PEERS, v.id) != 0 for v in peers
    )
    if connected >= needed and not holds(window, leader_id, ADDING_NEEDS_ALL_VOTERS):
        disconnected = []
    too_few_started = started < needed and len(window.voters) > 1
    if not leader_id or not (disconnected or too_few_started):
        return
    reason = (
        f"leader {window.label(leader_id)} has no connection to {window.labels(disconnected)}"
        if disconnected
        else f"{started} voters have started, and the new quorum would be {needed}"
    )
    total = float(len(window.voters))
    yield Finding(
        CLUSTER,
        Severity.INFO,
        f"etcd would refuse to add a member now: {reason}",
        (
            Evidence(
                "voters_connected", total - len(disconnected), "count", total, ACTIVE_PEERS.source
            ),
        ),
        confidence=0.8,
    )


def _is_disconnected_from_leader(window: Window, leader_id: str, voter: str) -> bool:
    """Return whether the leader has no connection to a voter that etcdscope can still reach."""
    inactive_seconds = window.held_seconds(leader_id, ACTIVE_PEERS, 0.0, voter)
    scraped_at = window.columns(leader_id, ACTIVE_PEERS, voter).newest.at
    return (
        inactive_seconds >= MIN_DISCONNECTED_SECONDS
        and scraped_at > status(window, voter).away.until
        and responds(window, voter)
        and responds(window, leader_id)
    )
