"""Detects planned maintenance. Its findings and their effects are informational and do not page."""

from collections.abc import Iterator

from etcdscope.core.detect.causality import (
    KUBERNETES,
    LINKS,
    SLOW_REQUESTS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.leader import leader_changes
from etcdscope.core.detect.facts.liveness import PortState, port_state
from etcdscope.core.detect.facts.maintenance_calls import transfer_requested
from etcdscope.core.detect.facts.member_lists import (
    forced_new_cluster,
    recently_removed,
    seconds_listed,
)
from etcdscope.core.detect.facts.restart_loops import restart_loop
from etcdscope.core.detect.facts.shutdown import graceful_shutdown_age, max_shutdown_seconds
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.status.absence import MAX_POLL_GAP_SECONDS
from etcdscope.core.detect.status.members import status
from etcdscope.model.finding import CLUSTER, Finding, Limits, Severity, Subject
from etcdscope.model.knowledge.grace import DEFAULT_GRACE_SECONDS
from etcdscope.model.signal import DISCONNECT, GRPC_STARTED, LEAD_TRANSFEREE, LEADER, MEMBER_LIST
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

# The time allowed to remove a member, prepare a host, and add and start the replacement.
REPLACEMENT_SECONDS = 600.0
# The time from `member add` until the new member has caught up and its node's API server is ready.
JOIN_SECONDS = 180.0


@detector(
    "member-stopped",
    limits={"grace_seconds": DEFAULT_GRACE_SECONDS},  # applied through window.grace
    planned=True,
    closes_after=1.0,
    explains=(
        # A graceful shutdown never explains a lost quorum, and a stalled cluster only for moments.
        on_any_subject("leader-missing", "proposals-failing", max_effect_seconds=12),
        on_any_subject("errors-rising", max_effect_seconds=15),
        on_any_subject(*SLOW_REQUESTS, "leader-changed", "quorum-margin-zero", within=15),
        on_any_subject(*KUBERNETES, within=60),
        # If the member does not come back in time, these become incidents of their own.
        on_same_subject(
            "member-down", "member-frozen", "member-isolated", "member-unreachable", within=2
        ),
        on_same_subject(
            "apply-lag", "backend-commit-slow", "cpu-starved", "wal-fsync-slow", within=15
        ),
        on_same_subject(
            "member-restarting", within=15, max_effect_seconds=4
        ),  # a crash loop is not maintenance
        on_member_or_its_links(*LINKS, within=15),
    ),
    kubernetes="one API server",
    impact="If clients use this member, they lose their connections.",
    impact_if={
        "the cluster serves": "They can reconnect to the other members, which have a quorum."
    },
)
def member_stopped(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member is shutting down gracefully, probably for a restart or an upgrade.

    Signal:  the member ended etcdscope's HTTP/2 connection with GOAWAY and accepts no new one, or
             it closed its client port while its peer port still answered. A crash or a kill closes
             both at once.
    Source:  etcdscope's liveness connection (measured on etcd 3.4.23, 3.5.1 and 3.5.30). Through
             pods, its log.
    Means:   Somebody, or a supervisor, restarts the member. It may stay away for grace_seconds.
             If the cluster cannot serve without it, it gets a minute, or two as a static pod.
    Next:    If it stays away longer, or a second fault occurs, member-down reports it.
    """
    for member in window.members:
        seconds_since_stop = graceful_shutdown_age(window, member.id)
        if seconds_since_stop is None or restart_loop(window, member.id):
            continue
        stopped_at = window.now - seconds_since_stop
        # Through a pod, the shutdown is dated by the logged signal, after which the member still
        # responds for a while. Otherwise it is dated by the closed connection, which comes last.
        shutdown_seconds = max_shutdown_seconds(window, member.id)
        exited_at = stopped_at + (shutdown_seconds if window.through_pod(member.id) else 0.5)
        port_closed = port_state(window, member.id) is PortState.REFUSED
        has_returned = (window.last_response_at(member.id) or 0.0) > exited_at and not port_closed
        seconds_up = (
            _seconds_since_return(window, member.id, stopped_at, exited_at) if has_returned else 0.0
        )
        caught_up = has_returned and observed(window, member.id).is_settled
        if caught_up or status(window, member.id).was_away(seconds_up - MAX_POLL_GAP_SECONDS):
            continue
        suffix = "and is back" if has_returned else "probably for a restart"
        yield Finding(
            Subject.member(member.id),
            Severity.INFO,
            f"{member.label} is shutting down gracefully, probably for a restart"
            if seconds_since_stop < shutdown_seconds and not has_returned
            else f"{member.label} shut down gracefully {seconds_since_stop:.0f} s ago, {suffix}",
            (window.evidence(member.id, DISCONNECT, 1.0, says="graceful shutdown"),),
            confidence=0.95,
        )


def _seconds_since_return(
    window: Window, member: str, stopped_at: float, exited_at: float
) -> float:
    """Return how many seconds ago the member first responded again after its shutdown."""
    responses = window.points(member, LEADER, over=window.now - exited_at)
    if responses and not window.through_pod(member):
        return window.now - responses[0].at
    status = window.targets_of(member).get(SourceName.STATUS)
    has_returned = status is not None and status.failure is None and status.since > stopped_at
    return window.now - status.since if status and has_returned else 0.0


@detector(
    "membership-changing",
    planned=True,
    closes_after=1.0,
    explains=(
        on_any_subject(
            "apply-lag", "leader-changed", "member-never-started", within=5, max_effect_seconds=600
        ),
        on_any_subject("quorum-margin-zero", "voters-even", within=5, max_effect_seconds=600),
        on_member_or_its_links("link-saturated", within=15),
    ),
    impact="Until the change is complete, the cluster may tolerate fewer failures.",
)
def membership_changing(window: Window, limits: Limits) -> Iterator[Finding]:
    """Somebody removed a member in the last ten minutes, probably to replace it.

    Signal:  a member id of the last ten minutes that is missing in the current member list.
    Source:  Cluster.MemberList.
    Means:   During a replacement an even number of voters, a smaller margin and a member that has
             not started yet are expected.
    Next:    After ten minutes etcdscope reports whatever is still missing. Once a new member votes,
             this finding ends three minutes after it was added.
    """
    if forced_new_cluster(window):
        return
    removed_members = recently_removed(window, over=REPLACEMENT_SECONDS)
    for label, removed_at in removed_members.values():
        if _replacement_is_complete(window, removed_at):
            continue
        yield Finding(
            CLUSTER,
            Severity.INFO,
            # No list tells when: it was between two polls, or while the agent did not run.
            f"{label} was removed from the cluster, probably to be replaced",
            (window.evidence("", MEMBER_LIST, label, says="no longer listed"),),
        )
        return


def _replacement_is_complete(window: Window, removed_at: float) -> bool:
    """Return whether a replacement has had time to join, and all members are started voters."""
    newest_member_age = min((seconds_listed(window, m.id) for m in window.members), default=0.0)
    complete = all(m.started and not m.is_learner for m in window.members)
    return (
        complete
        and len(window.members) % 2 == 1
        and JOIN_SECONDS < newest_member_age < window.now - removed_at
    )


@detector(
    "leader-transferred",
    planned=True,
    momentary=True,
    closes_after=1.0,
    explains=(
        on_any_subject(*SLOW_REQUESTS, within=15),
        on_any_subject("leader-changed", within=20),
    ),
    impact="None: a leadership transfer takes milliseconds.",
)
def leader_transferred(window: Window, limits: Limits) -> Iterator[Finding]:
    """The leader handed over its leadership, on request or before a graceful shutdown.

    Signal:  the leader's raft names a transferee, or the leader changes on a MoveLeader request.
    Source:  raft.status at /debug/vars; grpc_server_started_total.
    Means:   The leader change that follows is planned.
    Next:    Nothing to do.
    """
    for member in window.members:
        for point in window.points(member.id, LEAD_TRANSFEREE, over=20.0):
            if point.value != "":
                yield Finding(
                    CLUSTER,
                    Severity.INFO,
                    f"{member.label} transfers leadership to {window.label(str(point.value))}",
                    (window.evidence(member.id, LEAD_TRANSFEREE, str(point.value)),),
                )
                return
    for at, old, new in leader_changes(window, 20.0)[-1:]:
        if transfer_requested(window, old, at):
            yield Finding(
                CLUSTER,
                Severity.INFO,
                f"{window.label(old)} transferred leadership to {window.label(new)} on request",
                (window.evidence(old, GRPC_STARTED, "MoveLeader"),),
            )
