"""Detects peer host names that do not resolve, and removed members that keep restarting."""

from collections.abc import Iterator, Mapping

from etcdscope.core.detect.causality import on_member_or_its_links
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.facts.member_lists import reported_member_lists, was_listed
from etcdscope.core.detect.facts.starts import failed_starts
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import LOG_EVENT, PEER_NAME_STATE
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.peer_names import (
    describe_unresolved,
    peer_names,
    unresolved_peer_names,
)
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.logs import (
    PEER_NAME_UNRESOLVED,
    PEER_WAS_REMOVED,
    SELF_REMOVED,
    LogEvent,
)

# rafthttp's prober logs a failure every 5 s (statusErrorInterval in rafthttp/probing_status.go),
# and etcdscope aggregates repeated lines every 10 s.
DNS_LOOKBACK_SECONDS = 60.0
MAX_DNS_FAILURE_AGE_SECONDS = 25.0
# A single failed lookup may be a transient resolver error. Two failures this far apart are not.
MIN_DNS_FAILURE_SECONDS = 4.0
# If a port has opened and closed this many times, a supervisor keeps restarting the process.
MIN_FAILED_STARTS = 3


@detector(
    "peer-name-unresolvable",
    needs=(LOG_EVENT,),
    limits={
        "times": 2.0,  # minimum number of failures
    },
    closes_after=5.0,
    explained_by=(
        on_member_or_its_links("member-stopped", max_effect_seconds=60),
        on_member_or_its_links("member-down", within=60),
    ),
    kubernetes="no membership changes",
    impact="After the next restart or network failure, the members may be unable to reconnect.",
    runbook=(
        Step("Check name resolution on each member's host.", "getent hosts {peer_host}"),
        Step(
            "Correct the DNS record or the resolver, or use an IP address as peer URL."
            " If the member is a learner, replace it: an update can leave it without a vote.",
            "etcdctl member update {member_id} --peer-urls {peer_scheme}://ADDRESS:{peer_port}",
        ),
    ),
)
def peer_name_unresolvable(window: Window, limits: Limits) -> Iterator[Finding]:
    """The host name in a member's peer URL does not resolve.

    Signal:  at least two failed lookups of the name, the last one recent. If only etcdscope's own
             lookup fails, it is a note, because the members may have another resolver.
    Source:  the members' logs: etcd retries every few seconds. etcdscope's resolver.
    Means:   A DNS record is missing or renamed, or a resolver is down. If only one member fails, it
             is the resolver of that host; if several do, it is the name.
    Next:    Run getent hosts on the failing host.
    """
    failing: dict[tuple[str, str], dict[str, LogEvent]] = {}
    for log_source in logs.writers(window):
        events = logs.events(window, log_source, PEER_NAME_UNRESOLVED, within=DNS_LOOKBACK_SECONDS)
        for host in {event.host for event in events}:
            host_events = [event for event in events if event.host == host]
            failure_count = sum(event.count for event in host_events)
            is_recent = window.now - host_events[-1].at <= MAX_DNS_FAILURE_AGE_SECONDS
            elapsed_seconds = host_events[-1].at - host_events[0].began
            if (
                is_recent
                and failure_count >= limits["times"]
                and elapsed_seconds >= MIN_DNS_FAILURE_SECONDS
            ):
                peer = next((event.peer for event in host_events if event.peer), "")
                peer = peer or peer_names(window).get(host.lower(), "")
                failing.setdefault((host, peer), {})[log_source] = host_events[-1]
    if not failing and (own := unresolved_peer_names(window)):
        yield _lead(window, own)
    for (host, peer), events_by_source in failing.items():
        log_sources = sorted(events_by_source)
        names = join_with_and(
            sorted(logs.writer_label(window, log_source) for log_source in log_sources)
        )
        yield Finding(
            Subject.member(peer) if peer else logs.writer_subject(window, log_sources[0]),
            Severity.WARNING,
            f"{names} cannot resolve peer host name {host}"
            + (f" of {window.label(peer)}" if peer else ""),
            tuple(
                logs.event_evidence(window, source, event, host)
                for source, event in events_by_source.items()
            ),
            confidence=0.95,
            next_test="Run getent hosts on each member's host: if only one fails, its resolver is"
            " at fault.",
        )


def _lead(window: Window, member_by_host: Mapping[str, str]) -> Finding:
    first, *others = set(member_by_host.values())
    return Finding(
        CLUSTER if others else Subject.member(first),
        Severity.INFO,
        f"{describe_unresolved(window)}; if the members cannot either, they cannot reconnect",
        tuple(
            window.evidence(member, PEER_NAME_STATE, "no address", says=host)
            for host, member in member_by_host.items()
        ),
        confidence=0.5,
        next_test="Run getent hosts on a member's host: if that works, only etcdscope is affected.",
        latent=True,
        variant="lead",
    )


@detector(
    "member-removed-running",
    depends_on=(SourceName.LOGS,),
    # The thresholds are in seconds. After a planned removal, the operator normally stops the member
    # within a minute.
    limits={"info": 10.0, "warning": 60.0},
    closes_after=10.0,
    kubernetes="no membership changes",
    impact="If clients still use this endpoint, they get errors.",
    runbook=(
        Step("Stop it, and disable its systemd unit or static pod manifest."),
        Step("Remove it from all clients' endpoint lists."),
        Step(
            "Set its data directory aside. It can only return as a new member.",
            "etcdctl --endpoints {endpoints} member list -w table",
        ),
    ),
)
def member_removed_running(window: Window, limits: Limits) -> Iterator[Finding]:
    """A supervisor keeps starting a member that was removed from the cluster.

    Signal:  the member, or the peers that it contacts, log again and again that it was removed; or
             its port opens and closes again.
    Source:  its own log, or the other members' logs; TCP probes.
    Means:   The supervisor does not know the member list. etcd exits by itself each time.
    Next:    Remove the unit or the manifest on that host.
    """
    removals = _logged_removals(window)
    for removed in {*window.endpoints.values()} - {m.id for m in window.members}:
        starts = failed_starts(window, removed)
        if (
            starts
            and starts.times >= MIN_FAILED_STARTS
            and removed not in removals
            and was_listed(window, removed)
        ):
            removals[removed] = (starts.since, starts.last, starts.by)
    for removed, (first_at, last_at, evidence) in removals.items():
        elapsed_seconds = last_at - first_at
        # Kubernetes waits at most five minutes to restart a crashing container (CrashLoopBackOff).
        has_stopped = window.now - last_at > max(30.0, min(elapsed_seconds, 300.0))
        if has_stopped or not (severity := limits.severity_for(elapsed_seconds)):
            continue
        yield Finding(
            logs.writer_subject(window, removed),
            severity,
            f"{_removed_member_name(window, removed)} was removed from the cluster,"
            f" but has kept restarting for {elapsed_seconds:.0f} s",
            (evidence,),
            confidence=0.95,
        )


def _logged_removals(window: Window) -> dict[str, tuple[float, float, Evidence]]:
    """Map each removed member in the logs to (first time, last time, last line as evidence)."""
    reports: dict[str, list[tuple[str, LogEvent]]] = {}
    members = {m.id for m in window.members}
    for log_source in logs.writers(window):
        for event in logs.events(window, log_source, SELF_REMOVED, PEER_WAS_REMOVED, within=600.0):
            removed = event.peer if event.kind == PEER_WAS_REMOVED else log_source
            if removed and removed not in members:
                reports.setdefault(removed, []).append((log_source, event))
    removals = {}
    for removed, events in reports.items():
        log_source, newest = max(events, key=lambda pair: pair[1].at)
        first_at = min(event.began for _, event in events)
        removals[removed] = (first_at, newest.at, logs.event_evidence(window, log_source, newest))
    return removals


def _removed_member_name(window: Window, removed: str) -> str:
    """Return the member's name from an earlier member list, or else the name of its log."""
    names = (
        m.label
        for _, member_list in reported_member_lists(window)
        for m in member_list.members
        if m.id == removed
    )
    return next(names, logs.writer_label(window, removed))
