"""What the members' logs report of their peers: names that do not resolve, removed members."""

from collections.abc import Iterator

from etcdscope.detect.causality import touching
from etcdscope.detect.detector import detector
from etcdscope.detect.facts import logs
from etcdscope.detect.facts.member_lists import published
from etcdscope.detect.facts.starts import failed_starts
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.formatting import listed
from etcdscope.model.incident import Step
from etcdscope.model.logs import PEER_NAME_UNRESOLVED, PEER_WAS_REMOVED, SELF_REMOVED, LogEvent
from etcdscope.model.signal import LOG_EVENT
from etcdscope.model.window import Window

# rafthttp's prober logs each failure every 5 s (statusErrorInterval in rafthttp/probing_status.go);
# etcdscope condenses repeated lines every 10 s.
TRIED = 60.0
STILL = 25.0
# A single failed lookup may be a hiccup of the resolver; two so far apart are not.
APART = 4.0
# A port that opened and closed again so often belongs to a process that somebody keeps starting.
AGAIN = 3


@detector(
    "peer-name-unresolvable",
    needs=(LOG_EVENT,),
    limits={"times": 2.0},
    closes_after=5.0,
    explained_by=(touching("member-stopped", lasting=60), touching("member-down", within=60)),
    kubernetes="no membership changes",
    impact="Open connections still work. After the next restart or network failure the members"
    " cannot reconnect.",
    runbook=(
        Step("Check name resolution on that host.", "getent hosts {peer_host}"),
        Step(
            "Correct the DNS record or the resolver, or use an IP address as peer URL."
            " If the member is a learner, replace it: an update can leave it without a vote.",
            "etcdctl member update {member_id} --peer-urls {peer_scheme}://ADDRESS:{peer_port}",
        ),
    ),
)
def peer_name_unresolvable(window: Window, limits: Limits) -> Iterator[Finding]:
    """The host name in a member's peer URL does not resolve.

    Signal:  at least two failed lookups of the name, the last one recent.
    Source:  the members' logs: etcd retries every few seconds.
    Means:   A DNS record is missing or renamed, or a resolver is down. If only one member fails, it
             is the resolver of that host; if several do, it is the name.
    Next:    Run getent hosts on the failing host.
    """
    failing: dict[tuple[str, str], dict[str, LogEvent]] = {}
    for writer in logs.writers(window):
        seen = logs.events(window, writer, PEER_NAME_UNRESOLVED, within=TRIED)
        for host in {event.host for event in seen}:
            of_host = [event for event in seen if event.host == host]
            often = sum(event.count for event in of_host)
            still = window.now - of_host[-1].at <= STILL
            lasted = of_host[-1].at - of_host[0].began
            if still and often >= limits["times"] and lasted >= APART:
                peer = next((event.peer for event in of_host if event.peer), "")
                failing.setdefault((host, peer or _owner(window, host)), {})[writer] = of_host[-1]
    for (host, peer), by_writer in failing.items():
        writers = sorted(by_writer)
        names = listed(sorted(logs.called(window, writer) for writer in writers))
        yield Finding(
            Subject.member(peer) if peer else logs.about(window, writers[0]),
            Severity.WARNING,
            f"{names} cannot resolve peer host name {host}"
            + (f" of {window.label(peer)}" if peer else ""),
            tuple(logs.witness(window, w, event, host) for w, event in by_writer.items()),
            confidence=0.95,
            next_test="Run getent hosts on each member's host: if only one fails, its resolver is"
            " at fault.",
        )


@detector(
    "member-removed-running",
    # In seconds. After a planned removal somebody stops the member within the first minute.
    limits={"info": 10.0, "warning": 60.0},
    closes_after=10.0,
    kubernetes="no membership changes",
    impact="Clients that still use this endpoint get errors.",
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
    seen = _logged_removals(window)
    for removed in {*window.endpoints.values()} - {m.id for m in window.members}:
        ended = failed_starts(window, removed)
        if ended and ended.times >= AGAIN and removed not in seen and _was_listed(window, removed):
            seen[removed] = (ended.since, ended.last, ended.by)
    for removed, (since, newest, evidence) in seen.items():
        lasted = newest - since
        # Kubernetes restarts a crashing container every five minutes at worst (CrashLoopBackOff).
        over = window.now - newest > max(30.0, min(lasted, 300.0))
        if over or not (severity := limits.graded(lasted)):
            continue
        yield Finding(
            logs.about(window, removed),
            severity,
            f"{_name(window, removed)} was removed from the cluster {lasted:.0f} s ago, but still"
            " restarts",
            (evidence,),
            confidence=0.95,
        )


def _logged_removals(window: Window) -> dict[str, tuple[float, float, Evidence]]:
    """Return the removed members that logs name: the first and the last time, and the last line."""
    reports: dict[str, list[tuple[str, LogEvent]]] = {}
    members = {m.id for m in window.members}
    for writer in logs.writers(window):
        for event in logs.events(window, writer, SELF_REMOVED, PEER_WAS_REMOVED, within=600.0):
            removed = event.peer if event.kind == PEER_WAS_REMOVED else writer
            if removed and removed not in members:
                reports.setdefault(removed, []).append((writer, event))
    found = {}
    for removed, events in reports.items():
        writer, newest = max(events, key=lambda pair: pair[1].at)
        since = min(event.began for _, event in events)
        found[removed] = (since, newest.at, logs.witness(window, writer, newest))
    return found


def _was_listed(window: Window, member: str) -> bool:
    return any(m.id == member for _, one in published(window) for m in one.members)


def _name(window: Window, removed: str) -> str:
    """Return the name that it had in the member list, else that of its log."""
    names = (m.label for _, one in published(window) for m in one.members if m.id == removed)
    return next(names, logs.called(window, removed))


def _owner(window: Window, host: str) -> str:
    """Return the member in whose peer URL the name stands."""
    return next(
        (m.id for m in window.members if any(f"//{host}:" in url for url in m.peer_urls)), ""
    )
