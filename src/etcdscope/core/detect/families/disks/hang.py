"""Detects a hung disk: Raft makes no progress, although the member still responds to polls."""

from collections.abc import Iterator, Sequence
from math import inf

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.flags import longest_election_timeout
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.raft_loop import (
    RAFT_HANG_SECONDS,
    STALL_GRACE_SECONDS,
    BlockedRaftLoop,
    blocked_raft_loop,
)
from etcdscope.core.detect.facts.stalls import Stall, repeated_stalls
from etcdscope.core.detect.inquiry import DIAGNOSIS_SECONDS, Inquiry
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.behaviours import ONE_RAFT_LOOP
from etcdscope.model.knowledge.thresholds import MAX_UNAPPLIED_ENTRIES
from etcdscope.model.remedy import start, stop
from etcdscope.model.signal import LEADER, RAFT_APPLIED, RAFT_COMMIT, WAL_FSYNC, Unit
from etcdscope.model.source import RAFT_POLL_SECONDS
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.timeseries.window import Window

# Followers replace an unresponsive leader within 1 to 2 s. A hung member that is still the leader
# after this time blocks all writes.
MAX_FAILOVER_SECONDS = 4.0
_STILL_LEADER_NOTE = "; it still leads, so every write waits"
_NO_FAILOVER_NOTE = "; it leads, and no other member takes over: check their disks too"
_OTHERS_NOTE = "; no other member has saved anything since, so their disks may hang too"


def _awaits_applying(inquiry: Inquiry) -> Iterator[float]:
    window = inquiry.window
    for voter in () if inquiry.has_fault else window.voters:
        applied = set(window.numbers(voter.id, RAFT_APPLIED, over=inf))
        committed = window.number(voter.id, RAFT_COMMIT) or 0.0
        is_stuck = len(applied) == 1 and committed > max(applied) + MAX_UNAPPLIED_ENTRIES
        if is_stuck and status(window, voter.id).responds:
            yield inquiry.after(DIAGNOSIS_SECONDS)


@detector(
    "disk-hung",
    relies_on=(ONE_RAFT_LOOP,),
    undecided=_awaits_applying,
    traits=Trait.STORAGE | Trait.EPISODIC,
    needs=(RAFT_APPLIED, RAFT_COMMIT),
    limits={"warning": RAFT_HANG_SECONDS},
    closes_after=1.5,
    explains=(
        GENERAL_SYMPTOMS,
        on_any_subject("apply-lag", "member-isolated", within=15),
        on_same_subject("backend-commit-slow", "member-frozen", within=15),
        # When the hung fsync finally returns, the histogram records its full duration.
        on_same_subject("wal-fsync-slow", within=5, may_start_after_cause=True),
        on_member_or_its_links(*LINKS, before=STALL_GRACE_SECONDS, within=15),
    ),
    kubernetes="writes stop",
    impact="Reads and writes through this member can hang, while its metrics look healthy.",
    impact_if={"the cluster serves": "The cluster tolerates one failure less."},
    runbook=(
        Step(
            "Check on its host for threads in state D and for I/O errors in the kernel log.",
            "ps -L -o stat,wchan:24,comm -C etcd | grep ^D; dmesg | tail -20",
        ),
        stop(
            "Stop etcd there, so that its clients reconnect to other members.",
            "systemctl stop etcd   # on the host of {member}",
        ),
        start("Replace or reattach the disk, then start etcd again."),
    ),
)
def disk_hung(window: Window, limits: Limits) -> Iterator[Finding]:
    """The member's disk does not respond.

    Signal:  raft's applied index stands still and no fsync completes, while /debug/vars still
             answers. In addition, one of these holds: its commit index is ahead; or raft and
             Maintenance.Status name different leaders; or raft's leader stepped down long ago; or
             it leads, has new entries or pending proposals and sends nothing; or it leads although
             its followers gave it up long ago. Or the histogram of an otherwise fast disk has
             counted an fsync of that length for the second time in 90 s.
    Source:  raft.status at /debug/vars, which raft's own goroutine serves. WAL writes, ticks and
             the indexes of Status share another goroutine (server/etcdserver/raft.go).
             etcd_disk_wal_fsync_duration_seconds.
    Means:   A device, a multipath or a network volume hangs. The others replace a hung leader after
             a second, but it still reports itself as leader. Storage that the members share may
             show on one of them first, so the finding says if no other has saved anything since.
    """
    hung = {
        m: hang
        for m in window.evaluable_members
        if (hang := blocked_raft_loop(window, m, limits["warning"]))
    }
    working = [m.id for m in window.voters if m.id not in hung and responds(window, m.id)]
    for member, hang in hung.items():
        seconds = window.now - hang.since
        blocks_writes = leader(window) == member and seconds > MAX_FAILOVER_SECONDS
        failover_overdue = seconds > 2 * (longest_election_timeout(window, member) + 1.0)
        stale_leader_note = (
            f"; it still calls itself leader, but raft follows {window.label(hang.raft_leader)}"
            if hang.raft_leader and hang.was_leader
            else ""
        )
        leader_note = (
            (_NO_FAILOVER_NOTE if failover_overdue else _STILL_LEADER_NOTE)
            if blocks_writes and working
            else ""
        )
        note = stale_leader_note or leader_note
        if note != _NO_FAILOVER_NOTE and _all_stand_still(window, working, hang.since):
            note += _OTHERS_NOTE
        yield Finding(
            Subject.member(member),
            Severity.CRITICAL
            if blocks_writes or len(working) < window.quorum
            else Severity.WARNING,
            f"Disk of {window.label(member)} hangs: nothing written for"
            f" {hang.duration_text(window.now)}{note}",
            tuple(_hang_evidence(window, member, hang, seconds, limits)),
            ruled_out=(
                RuledOut("member-frozen", "/debug/vars still answers"),
                RuledOut("wal-fsync-slow", f"no fsync has completed for {seconds:.1f} s"),
                RuledOut("link-lossy", "the member receives entries, but does not write them"),
            ),
            confidence=0.95 if stale_leader_note else 0.9,
        )
    for member in window.evaluable_members:
        if member not in hung and (stalls := repeated_stalls(window, member, limits["warning"])):
            yield _repeated_stalls_finding(window, member, stalls, limits)


def _all_stand_still(window: Window, working: Sequence[str], since: float) -> bool:
    """Return whether a quorum seems to work and applies nothing, as when shared storage stalls."""
    over = window.now - since - RAFT_POLL_SECONDS
    applied = ({*window.numbers(member, RAFT_APPLIED, over=over)} for member in working)
    return len(working) >= window.quorum and all(len(indexes) == 1 for indexes in applied)


def _repeated_stalls_finding(
    window: Window, member: str, stalls: Sequence[Stall], limits: Limits
) -> Finding:
    seconds = stalls[-1].seconds
    return Finding(
        Subject.member(member),
        Severity.WARNING,
        f"Disk of {window.label(member)} stalls repeatedly: an fsync took about {seconds:.0f} s",
        (
            window.evidence(
                member,
                WAL_FSYNC,
                round(seconds, 1),
                limit=limits["warning"],
                name="wal_fsync_stall",
                says=f"the last of {len(stalls)} in {elapsed(stalls[-1].at - stalls[0].at)}",
            ),
        ),
        ruled_out=(
            RuledOut("member-frozen", "/debug/vars answered meanwhile"),
            RuledOut("wal-fsync-slow", "the fsyncs between the stalls are fast"),
        ),
        confidence=0.85,
    )


def _hang_evidence(
    window: Window, member: str, hang: BlockedRaftLoop, seconds: float, limits: Limits
) -> Iterator[Evidence]:
    yield window.evidence(
        member,
        RAFT_APPLIED,
        round(seconds, 1),
        limit=limits["warning"],
        name="raft_stands_still",
        unit=Unit.SECONDS,
        says=f"at applied index {hang.applied:.0f}",
    )
    if hang.waiting:
        yield window.evidence(member, RAFT_COMMIT, hang.waiting, name="waiting_to_be_saved")
    if hang.raft_leader:
        yield window.evidence(
            member,
            LEADER,
            window.label(window.string(member, LEADER) or ""),
            says=f"leader in Status; raft follows {window.label(hang.raft_leader)}",
        )
    yield window.evidence(
        member, WAL_FSYNC, 0.0, name="wal_fsyncs_since", unit=Unit.COUNT, says="none has completed"
    )
