"""Split brain: two leaders at once, each with a quorum of its own.

Raft prevents that, but ``--force-new-cluster`` makes one member forget the others. On etcd 3.5.30 a
follower that was cut off and started so led within a second at the next term, listed only itself,
and answered linearizable reads, as the other leader did.
"""

from collections.abc import Iterator

from etcdscope.detect.causality import EVER, LINKS, LOSS, anywhere, same, touching
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.leader import SETTLED, has_quorum, leader
from etcdscope.model.cluster import MemberList
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.formatting import listed
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import LINEARIZABLE_OK, MEMBER_LIST, RAFT_STATE, RAFT_TERM
from etcdscope.model.window import Window


@detector(
    "split-brain",
    needs=(RAFT_STATE, LINEARIZABLE_OK),
    closes_after=2.0,
    explains=(
        anywhere(*LOSS, "alarm-corrupt", "proposals-failing"),
        same("member-isolated", "membership-diverged"),
        same("data-diverged", before=EVER),
        touching(*LINKS),
    ),
    kubernetes="data differ",
    impact="Both leaders accept writes. The writes on one side will be lost.",
    runbook=(
        Step("Stop the wrong leader at once.", "systemctl stop etcd   # on {member}"),
        Step(
            "Keep a copy of its data: its writes exist nowhere else.",
            "cp -a DATA_DIR DATA_DIR.split-$(date +%s)   # on {member}",
        ),
        Step(
            "Do not reconnect the two sides until then: the leader with the higher term deposes"
            " the other."
        ),
        remedy(Procedure.REPLACE_MEMBER, "Then replace it:"),
    ),
)
def split_brain(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member leads a cluster of its own, beside the leader that the others follow.

    Signal:  two members report themselves as leader, and each answered a linearizable read at least
             a second later.
    Source:  raft.status at /debug/vars; etcdscope's reads; Cluster.MemberList.
    Means:   Somebody started the member with --force-new-cluster, as one does after losing the
             quorum, while the others were up.
    """
    lead = leader(window)
    for member in window.members if lead else ():
        if member.id == lead or not _leads(window, member.id) or not _leads(window, lead):
            continue
        since = window.now - min(
            window.held(one, RAFT_STATE, "leader") for one in (member.id, lead)
        )
        if all(_served_as_leader(window, one, since) for one in (member.id, lead)):
            yield _split(window, member.id, lead)


def _leads(window: Window, member: str) -> bool:
    return window.reachable(member) and window.word(member, RAFT_STATE) == "leader"


def _served_as_leader(window: Window, member: str, since: float) -> bool:
    """Return whether it answers linearizable reads, and still called itself leader after one.

    A leader that was frozen wakes up as leader, and answers its clients once it follows the next.
    """
    led = window.columns(member, RAFT_STATE).newest.at
    reads = window.points(member, LINEARIZABLE_OK, over=window.now - since)
    return has_quorum(window, member, since) and any(
        read.value == 1 and since + SETTLED < read.at <= led for read in reads
    )


def _split(window: Window, member: str, lead: str) -> Finding:
    a, both = window.label(member), window.labels((member, lead))
    return Finding(
        Subject.member(member),
        Severity.CRITICAL,
        f"Split brain: {both} both lead a cluster and accept writes",
        (
            *_listed(window, member),
            *(
                window.evidence(
                    one,
                    RAFT_TERM,
                    window.number(one, RAFT_TERM) or 0.0,
                    says=f"{window.label(one)} leads and answers linearizable reads",
                )
                for one in (member, lead)
            ),
        ),
        ruled_out=(
            RuledOut("member-isolated", f"{a} answers linearizable reads"),
            RuledOut("cluster-id-mixed", "both have the same cluster id"),
        ),
        confidence=0.97,
    )


def _listed(window: Window, member: str) -> Iterator[Evidence]:
    own = window.last(member, MEMBER_LIST)
    if own and isinstance(own.value, MemberList):
        names = listed(sorted(m.label for m in own.value.members))
        yield window.evidence(member, MEMBER_LIST, names, says="its own member list")
