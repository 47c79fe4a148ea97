"""Detects a split brain: two simultaneous leaders, each with its own quorum.

Raft prevents this, but ``--force-new-cluster`` removes all peers from a member's configuration.
Measured on etcd 3.5.30: an isolated follower that was restarted with this flag became leader of the
next term within a second, and listed only itself. Both leaders served linearizable reads.
"""

from collections.abc import Iterator

from etcdscope.core.detect.causality import (
    GENERAL_SYMPTOMS,
    LINKS,
    STOPPED_FOR_REPAIR,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.splits import rival_leaders
from etcdscope.core.detect.traits import Trait
from etcdscope.model.cluster import MemberList
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy, stop
from etcdscope.model.signal import CLUSTER_ID, LINEARIZABLE_OK, MEMBER_LIST, RAFT_STATE, RAFT_TERM
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.window import Window


@detector(
    "split-brain",
    traits=Trait.WRONG_DATA | Trait.BY_MAJORITY,
    needs=(RAFT_STATE, LINEARIZABLE_OK),
    closes_after=2.0,
    explains=(
        GENERAL_SYMPTOMS,
        on_any_subject("alarm-corrupt"),
        on_same_subject("member-isolated", "membership-diverged"),
        on_same_subject("data-diverged", before=UNLIMITED_SECONDS),
        on_member_or_its_links(*LINKS),
        STOPPED_FOR_REPAIR,
    ),
    kubernetes="data differ",
    impact="Both leaders can accept writes, and those on one side will be lost.",
    runbook=(
        stop("Stop the wrong leader at once.", "systemctl stop etcd   # on {member}", at_once=True),
        Step(
            "Keep a copy of its data: its writes exist nowhere else.",
            "cp -a DATA_DIR DATA_DIR.split-$(date +%s)   # on {member}",
        ),
        Step(
            "Do not reconnect the two sides until then: if they have the same cluster id, the"
            " leader with the higher term deposes the other."
        ),
        remedy(Procedure.REPLACE_MEMBER, "Then replace it:", heading=True),
    ),
)
def split_brain(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member leads a cluster of its own, beside the leader that the others follow.

    Signal:  two members report themselves as leader, and each answered a linearizable read at least
             a second later.
    Source:  raft.status at /debug/vars; etcdscope's reads; Cluster.MemberList.
    Means:   Somebody started the member with --force-new-cluster, as one does after losing the
             quorum, while the others were up. If its cluster id differs, it was restored or wiped
             alone.
    """
    for member, leader_id in rival_leaders(window):
        yield _split_brain_finding(window, member, leader_id)


def _split_brain_finding(window: Window, member: str, leader_id: str) -> Finding:
    member_name, both_names = window.label(member), window.labels((member, leader_id))
    own_id, other_id = (window.string(one, CLUSTER_ID) for one in (member, leader_id))
    ruled_out = [RuledOut("member-isolated", f"{member_name} answers linearizable reads")]
    evidence = [*_member_list_evidence(window, member)]
    if own_id and own_id == other_id:
        ruled_out.append(RuledOut("cluster-id-mixed", "both have the same cluster id"))
    elif own_id and other_id:
        differs = f"{window.label(leader_id)} has {other_id}"
        evidence.append(window.evidence(member, CLUSTER_ID, own_id, says=differs))
    return Finding(
        Subject.member(member),
        Severity.CRITICAL,
        f"Split brain: {both_names} both lead a cluster and accept writes",
        (
            *evidence,
            *(
                window.evidence(
                    claimant,
                    RAFT_TERM,
                    window.number(claimant, RAFT_TERM) or 0.0,
                    says=f"{window.label(claimant)} leads and answers linearizable reads",
                )
                for claimant in (member, leader_id)
            ),
        ),
        ruled_out=tuple(ruled_out),
        confidence=0.97,
    )


def _member_list_evidence(window: Window, member: str) -> Iterator[Evidence]:
    if member_list := window.typed_value(member, MEMBER_LIST, MemberList):
        names = join_with_and(sorted(m.label for m in member_list.members))
        yield window.evidence(member, MEMBER_LIST, names, says="its own member list")
