"""Membership: members that never joined, stuck learners, member lists that differ."""

from collections.abc import Iterator

from etcdscope.detect.causality import EVER, LINKS, anywhere, same, touching
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.leader import leader
from etcdscope.detect.facts.member_lists import LISTS_HOLD, listed_for, published, steady_list
from etcdscope.detect.facts.replication import has_applied
from etcdscope.detect.facts.voters import voters
from etcdscope.model.cluster import Member
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, offer_fix, remedy
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    MEMBER_LIST,
    PEER_SENT_FAILURES,
    PROGRESS_MATCH,
    PROGRESS_STATE,
    RAFT_COMMIT,
)
from etcdscope.model.window import Window

# A member that is added by a tool starts within seconds.
COMES_WITHIN = 6.0
# After `member add` somebody starts the member next: for this long it is info, unless the cluster
# tolerates no failure.
BEING_STARTED = 60.0
# etcd's default of --heartbeat-interval, in seconds.
HEARTBEAT = 0.1
# etcd calls a learner ready at 90 % of the leader's match index (readyPercent in server.go).
READY = 0.9
PROMOTED_WITHIN = 300.0
# etcd's default of --max-learners (DefaultMaxLearners in membership).
MOST_LEARNERS = 1
# A voter that the leader has lost for longer blocks membership changes.
CUT_FOR = 30.0


@detector(
    "member-never-started",
    closes_after=1.0,
    fault=True,
    explains=(anywhere("quorum-margin-zero", "voters-even", before=EVER),),
    kubernetes="no margin",
    impact="It counts for the quorum but cannot vote: the cluster tolerates fewer failures.",
    runbook=(
        offer_fix(Procedure.REMOVE_MEMBER),
        Step("Start it with the peer URL of `member add` and --initial-cluster-state=existing."),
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
    """Somebody added a voter that has never joined.

    Signal:  an entry without a name in the member list; etcd learns the name when the member joins.
    Source:  Cluster.MemberList.
    Means:   The member counts for the quorum but cannot vote.
    Not:     a member that is just being added.
    """
    for member in window.voters:
        if member.started or (since := listed_for(window, member.id)) < COMES_WITHIN:
            continue
        url = ", ".join(member.peer_urls) or "no peer URL"
        yield Finding(
            Subject.member(member.id),
            Severity.INFO if since < BEING_STARTED and _tolerates_one(window) else Severity.WARNING,
            f"Voter at {url} was added but has not started yet: quorum is now {window.quorum} of"
            f" {len(window.voters)}",
            (
                window.evidence(
                    member.id, MEMBER_LIST, "never", name="started", says="it has no name yet"
                ),
            ),
            ruled_out=(RuledOut("member-down", "it has no name yet, so it never ran"),),
            confidence=0.97,
        )


def _tolerates_one(window: Window) -> bool:
    """Return whether the cluster still tolerates a failure, with the new voter in the quorum."""
    now = voters(window)
    return len(now.counting) + len(now.unsure) > window.quorum


@detector(
    "learner-stuck",
    closes_after=1.0,
    explains=(same("learners-at-maximum", before=EVER),),
    explained_by=(same("disk-full", "disk-hung", "member-down", "member-frozen", "start-failed"),),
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
    Not:     a learner that is catching up, whose match index moves.
    """
    lead = leader(window)
    for member in window.members:
        if not member.is_learner or (since := listed_for(window, member.id)) < COMES_WITHIN:
            continue
        if found := _stuck(window, member, lead, since):
            yield found


def _stuck(window: Window, member: Member, lead: str, since: float) -> Finding | None:
    match = window.points(lead, PROGRESS_MATCH, member.id, over=10.0)
    commit = window.number(lead, RAFT_COMMIT)
    state = window.word(lead, PROGRESS_STATE, member.id)
    last = match[-1].value if match else None
    if not isinstance(last, (int, float)) or commit is None:
        return None
    share = last / commit if commit else 0.0
    evidence = (
        window.evidence(
            lead,
            PROGRESS_MATCH,
            last,
            limit=READY * commit,
            says=f"of {commit:.0f} entries on the leader",
        ),
        Evidence("progress_state", state or "unknown", source=PROGRESS_STATE.source, member=lead),
    )
    moving = len({p.value for p in match}) > 1
    if share >= READY:
        # If it is older than etcdscope's first poll, it may have joined a moment before.
        if min(since, window.now - window.began) < PROMOTED_WITHIN:
            return None
        why, severity = "has caught up but was not promoted", Severity.WARNING
    elif not member.started:
        why = "was added but has not started yet"
        recent = min(since, _awaited_for(window, member)) < BEING_STARTED
        severity = Severity.INFO if recent else Severity.WARNING
    elif not moving and match[-1].at - match[0].at > COMES_WITHIN - 1 and _ran(window, member):
        why, severity = f"is stuck at {share:.0%} of the leader's log", Severity.WARNING
    else:
        return None
    return Finding(
        Subject.member(member.id),
        severity,
        f"Learner {member.label} {why}",
        evidence,
        confidence=0.93,
    )


def _awaited_for(window: Window, member: Member) -> float:
    """Return for about how many seconds the leaders have tried to reach it, at the least.

    They count each heartbeat that fails, also before etcdscope starts, as it does on a new node.
    """
    failed = sum(window.number(m.id, PEER_SENT_FAILURES, member.id) or 0.0 for m in window.members)
    return max(window.now - window.began, failed * HEARTBEAT)


def _ran(window: Window, member: Member) -> bool:
    """Return whether it started a while ago: it may have been added long before."""
    lists = (listed for _, listed in published(window, over=2 * COMES_WITHIN))
    return all(m.started for listed in lists for m in listed.members if m.id == member.id)


# --- member lists that differ ------------------------------------------------------------------


def _differing(window: Window) -> Iterator[tuple[str, str]]:
    """Yield members whose list differs from that of the majority, and the difference."""
    steady = {m.id: own for m in window.members if (own := steady_list(window, m.id)) is not None}
    held = list(steady.values())
    now = frozenset((m.id, m.is_learner) for m in window.members)
    if now not in held:
        return  # it changed recently, and not all members were polled since
    trusted = max(held, key=lambda own: (held.count(own), own == now))
    for member, own in steady.items():
        if own == trusted:
            continue
        more = window.labels(i for i, _ in own - trusted)
        less = window.labels(i for i, _ in trusted - own)
        parts = [f"it still lists {more}" if more else "", f"{less} is missing" if less else ""]
        yield member, ", ".join(part for part in parts if part)


def _compared(
    window: Window, how: str, ruled_out: RuledOut, confidence: float, *, applied: bool
) -> Iterator[Finding]:
    """``applied``: the member had applied all committed entries when its list was read."""
    for member, difference in _differing(window):
        listed = window.last(member, MEMBER_LIST)
        if listed and has_applied(window, member, listed.at, LISTS_HOLD) is applied:
            yield Finding(
                Subject.member(member),
                Severity.WARNING,
                f"Member list of {window.label(member)} {how}: {difference}",
                (window.evidence(member, MEMBER_LIST, difference, says="in three polls"),),
                (ruled_out,),
                confidence=confidence,
            )


@detector(
    "membership-diverged",
    needs=(MEMBER_LIST,),
    closes_after=1.0,
    kubernetes="data differ",
    impact="Tools that query this member get a wrong member list. An upgrade to etcd 3.6 would"
    " bring removed members back.",
    runbook=(
        Step(
            "Compare the member lists.",
            "for e in $(echo {endpoints} | tr , ' '); do etcdctl --endpoints $e member list; done",
        ),
        Step("Upgrade to etcd 3.5.26 or later, which repairs the member list at its start."),
        Step("Do not upgrade to 3.6 before all lists are the same."),
    ),
)
def membership_diverged(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member lists other members than its peers do, although it has applied the same log.

    Signal:  member lists that differ in three polls, on a member that has applied everything that
             the others had committed before.
    Source:  Cluster.MemberList of every member; Maintenance.Status.
    Means:   The member's two stores of the membership differ, after an old restore,
             --force-new-cluster, or a bug before etcd 3.5.26.
    """
    stale = RuledOut("member-list-stale", "it has applied all committed entries")
    yield from _compared(window, "differs from its peers'", stale, 0.9, applied=True)


@detector(
    "member-list-stale",
    needs=(MEMBER_LIST,),
    opens_after=2.0,
    closes_after=1.0,
    explained_by=(
        anywhere("membership-changing"),
        same("apply-lag", "member-frozen", "membership-diverged", "split-brain"),
        touching(*LINKS, "member-isolated", "member-stopped"),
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
    yield from _compared(window, "is outdated", diverged, 0.85, applied=False)


@detector(
    "learners-at-maximum",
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
        m for m in window.members if m.is_learner and listed_for(window, m.id) > PROMOTED_WITHIN
    ]
    if len(learners) < MOST_LEARNERS:
        return
    names = window.labels(m.id for m in learners)
    yield Finding(
        Subject.member(learners[0].id),
        Severity.INFO,
        f"No more learners can be added: {names} is one, etcd allows {MOST_LEARNERS} by default",
        (Evidence("learners", float(len(learners)), "count", MOST_LEARNERS, MEMBER_LIST.source),),
        confidence=0.85,
    )


@detector(
    "reconfiguration-refused",
    opens_after=10.0,
    closes_after=3.0,
    explained_by=(
        anywhere(*LINKS, "member-isolated", "member-never-started", "member-stopped"),
        anywhere("membership-changing"),
    ),
    kubernetes="no membership changes",
    impact="etcd refuses to add, remove or promote members until all voters are connected. This"
    " protects the quorum.",
    runbook=(
        Step("Bring the missing voter back, or remove it: etcd allows that."),
        Step("Wait five seconds after its return: etcd requires a connection of that age."),
    ),
)
def reconfiguration_refused(window: Window, limits: Limits) -> Iterator[Finding]:
    """etcd would refuse a membership change at present.

    Signal:  voters that answer etcdscope but not the leader, and voters that never started, checked
             by the rules of --strict-reconfig-check (on by default).
    Source:  /metrics of the leader (active peers); Cluster.MemberList.
    Means:   member add fails with "unhealthy cluster" or "not enough started members".
    Next:    The missing voter has an incident of its own. This one reports the effect on
             membership changes.
    """
    lead = leader(window)
    cut = [v.id for v in window.voters if v.id != lead and _cut_off(window, lead, v.id)]
    started = sum(v.started for v in window.voters)
    needed = (len(window.voters) + 1) // 2 + 1  # IsReadyToAddVotingMember in membership/cluster.go
    few = started < needed and len(window.voters) > 1
    if not lead or not (cut or few):
        return
    why = (
        f"leader {window.label(lead)} has no connection to {window.labels(cut)}"
        if cut
        else f"{started} voters have started, with one more {needed} must"
    )
    total = float(len(window.voters))
    yield Finding(
        CLUSTER,
        Severity.INFO,
        f"etcd would refuse to add a member now: {why}",
        (Evidence("voters_connected", total - len(cut), "count", total, ACTIVE_PEERS.source),),
        confidence=0.8,
    )


def _cut_off(window: Window, lead: str, voter: str) -> bool:
    """Return whether the leader has lost a voter that still answers etcdscope."""
    held = window.held(lead, ACTIVE_PEERS, 0.0, voter)
    return held >= CUT_FOR and window.reachable(voter) and window.reachable(lead)
