"""Detects a cluster that ``--force-new-cluster`` has reduced to one voter."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import ELECTIONS, KUBERNETES, UNLIMITED_SECONDS, on_any_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.member_lists import forced_new_cluster
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.facts.restores import recent_change
from etcdscope.model.finding import CLUSTER, Finding, Limits, RuledOut, Severity
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.place import KUBEADM
from etcdscope.model.persisted import UNSEEN
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import MEMBER_LIST
from etcdscope.model.timeseries.window import Window

# Symptoms that start later than this were not caused by the restart, so this warning must not
# suppress them.
RESTART_EFFECTS_SECONDS = 30.0
# The time allowed to restart the API server, and to delete the nodes of the former members.
CLEANUP_SECONDS = 600.0
_PROTECT_THE_DATA = (
    Step(
        "Check that the former members are stopped. If they still have a leader, there are two"
        " clusters: stop this member before clients write to both."
    ),
    Step("Remove --force-new-cluster from its flags, or each start drops all other members."),
    Step("Keep a copy of the former members' data directories."),
    Step("If writes were lost, restart all clients with a cache, such as API servers."),
    remedy(Procedure.SAVE_SNAPSHOT),
)


@detector(
    "forced-single-voter",
    closes_after=1.0,
    explains=(
        on_any_subject(
            *ELECTIONS,
            "cluster-unreachable",
            "member-down",
            "member-isolated",
            "member-removed-running",
            "members-returned",
            "quorum-lost",
            "quorum-margin-zero",
            "split-brain",
            before=UNLIMITED_SECONDS,
            only_past_effects=True,
        ),
        on_any_subject("revision-rewound", before=60),  # the member lacked the last writes
        on_any_subject(
            *KUBERNETES,
            "node-without-member",
            before=UNLIMITED_SECONDS,
            within=CLEANUP_SECONDS,
            may_start_after_cause=True,
        ),
    ),
    kubernetes="no margin",
    impact="The cluster tolerates no failure, and has one copy of its data. If this member had not"
    " received some writes, they exist only in the data directories of the former members.",
    runbook=(
        *_PROTECT_THE_DATA,
        remedy(Procedure.ADD_LEARNER, "Add members again, one at a time and as learners."),
    ),
    runbook_variants={
        KUBEADM: (*_PROTECT_THE_DATA, remedy(Procedure.DELETE_NODE), remedy(Procedure.ADD_NODE))
    },
)
def forced_single_voter(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member was restarted with --force-new-cluster, and is now the only voter.

    Signal:  a member listed other voters before its restart, and lists only itself after it.
    Source:  Cluster.MemberList; etcdscope's persisted state in its data directory.
    Means:   Somebody recovered from a lost quorum, or left the flag in a configuration. The warning
             stays until a second member votes, or for a week. It is critical for up to an hour if
             the member lacked writes that the cluster had confirmed.
    Not:     members that were removed with `member remove`, which needs no restart. If
             etcdscope was not running then, and the member may have restarted, it names both.
             So it does through a Prometheus, once no former member responds.
    """
    if change := forced_new_cluster(window):
        name = window.label(change.member)
        rewind = recent_change(window, "revision")
        lost_writes_note = (
            f"; writes were lost, the revision fell from {rewind.before:.0f} to {rewind.after:.0f}"
            if rewind
            else ""
        )
        summary = (
            f"The cluster was forced down to one member: {name} restarted without {change.before}"
        )
        ruled_out = [RuledOut("membership-changing", f"the list changed while {name} was down")]
        # A removal loses no writes.
        if is_unsure := change.key == UNSEEN and not rewind:
            summary = (
                f"{name} is the only member left: while etcdscope was not running, it was restarted"
                f" with --force-new-cluster, or somebody removed {change.before}"
            )
            ruled_out = []
        yield Finding(
            CLUSTER,
            Severity.WARNING,
            summary + lost_writes_note,
            (window.evidence(change.member, MEMBER_LIST, name, says="the only voter"),),
            ruled_out=tuple(ruled_out),
            confidence=0.6 if is_unsure else 0.9,
            latent=not rewind and window.now - change.at > RESTART_EFFECTS_SECONDS,
            variant=detect_platform(window),
        )
