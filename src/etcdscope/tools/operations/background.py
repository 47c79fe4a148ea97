"""What takes too long to observe before every action: the diagnosis, disks and the live data."""

from collections.abc import Mapping

from msgspec import Struct

from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.core.detect.facts.restart import restart_outlook
from etcdscope.core.diagnose.cluster_state import cluster_state
from etcdscope.core.diagnose.step import State
from etcdscope.core.runbooks.advice import after_fix
from etcdscope.core.runbooks.fix import (
    ABOUT_SPACE,
    FRAGMENTED,
    QUOTA_EXHAUSTED,
    SLOW_DISK,
    live_bytes,
)
from etcdscope.core.runbooks.preconditions import evaluate
from etcdscope.model.finding import Severity, Subject
from etcdscope.model.incident import Incident, Level, warnings_and_critical
from etcdscope.model.knowledge.releases import crashes_on_full_disk
from etcdscope.model.margin import FollowerLinks
from etcdscope.model.plan import (
    ClusterState,
    Defragment,
    Disarm,
    MemberFacts,
    MoveLeader,
    Plan,
    Precondition,
)
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import FS_FREE, VERSION
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.peer_names import unresolved_peer_names
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import KeyspaceCount


class Background(Struct, frozen=True, kw_only=True):
    """Facts from the start of a run. ``doubt``: the verdict, if it is "unknown"."""

    members: Mapping[str, MemberFacts]
    causes: frozenset[str]
    incidents: tuple[Incident, ...]
    platform: str
    doubt: str
    quota_bytes: int | None = None
    keyspace: KeyspaceCount | None = None
    warnings: tuple[str, ...] = ()
    links: FollowerLinks = FollowerLinks()
    data_agrees: bool | None = None
    unresolved_names: tuple[str, ...] = ()

    def added_to(self, cluster: ClusterState) -> ClusterState:
        return replace(
            cluster,
            members=tuple(map(self._member, cluster.members)),
            live_bytes=live_bytes(self.keyspace) if self.keyspace else None,
            links=self.links,
            data_agrees=self.data_agrees,
            unresolved_names=self.unresolved_names,
        )

    def without_failed_voters(self, cluster: ClusterState) -> ClusterState:
        """Mark the voters that answer now, but did not count for the quorum while observed.

        One read that has timed out decides nothing, unless the member also failed while observed.
        """

        def checked(member: MemberFacts) -> MemberFacts:
            known = self.members.get(member.id, MemberFacts())
            if member.read_timed_out and known.healthy is not False:
                return replace(member, caught_up=None, problem="one read through it has timed out")
            if member.is_learner or not member.healthy or known.healthy is not False:
                return member
            return replace(member, caught_up=False, problem="it failed its clients a moment ago")

        return replace(cluster, members=tuple(map(checked, cluster.members)))

    def unresolved_by(self, plan: Plan, cluster: ClusterState) -> tuple[Incident, ...]:
        """Return the incidents that the plan does not address. A slow disk stays slow."""
        frees = any(isinstance(action, Defragment | Disarm) for action in plan.actions)
        # With too much live data, the refusal has better advice than the incident.
        blocked = frees and plan.refusal
        addressed = set() if blocked else {QUOTA_EXHAUSTED, *(FRAGMENTED if frees else ())}
        if evaluate(Precondition.QUORUM, cluster).holds:  # a later observation than the diagnosis
            addressed |= {"quorum-lost", "leader-missing"}
        left = (incident for incident in self.incidents if incident.cause not in addressed)
        return tuple(sorted(left, key=lambda incident: incident.cause != QUOTA_EXHAUSTED))

    def _member(self, member: MemberFacts) -> MemberFacts:
        known = self.members.get(member.id, MemberFacts())
        return replace(
            member.with_host_of(known),
            quota_bytes=member.quota_bytes or known.quota_bytes or self.quota_bytes,
            hash_differs=known.hash_differs,
            restart=known.restart,
            slow_disk=known.slow_disk,
            fsync_off=known.fsync_off,
            incidents=known.incidents,
            disk_free_bytes=known.disk_free_bytes,
            fsync_seconds=known.fsync_seconds,
        )


def left_after(plan: Plan, incident: Incident) -> Incident:
    """Return an unresolved incident as it stands once the plan is complete."""
    move = next((action for action in plan.actions if isinstance(action, MoveLeader)), None)
    if not move or incident.cause not in SLOW_DISK or not incident.subject.touches(move.leader.id):
        return incident
    summary = f"{move.leader.label} has handed over the leadership, but that repairs no slow disk"
    return replace(incident, summary=summary, runbook=tuple(after_fix(incident.runbook)))


def background_of(state: State) -> Background:
    incidents, verdict = tuple(warnings_and_critical(state.incidents)), state.verdict
    findings = state.judged.findings
    slow = {f.subject for f in findings if f.detector in SLOW_DISK and f.severity > Severity.INFO}
    # A full database does not make a member a worse leader.
    faults = [i for i in incidents if i.cause not in ABOUT_SPACE]
    members, observed = {}, cluster_state(state.window)
    outlooks = {one.id: restart_outlook(state.window, one) for one in state.window.members}
    for member in verdict.members if verdict else ():
        subject = Subject.member(member.id)
        causes = tuple(incident.cause for incident in faults if incident.subject == subject)
        members[member.id] = replace(
            observed.member(member.id) or MemberFacts(),
            quota_bytes=max(member.quota_bytes or 0, 0) or None,
            restart=outlooks.get(member.id),
            slow_disk=subject in slow or not SLOW_DISK.isdisjoint(causes),
            incidents=causes,
            disk_free_bytes=_disk_free_bytes(state.window, member.id),
            fsync_seconds=member.fsync_p99,
        )
    return Background(
        members=members,
        causes=frozenset(finding.detector for finding in findings),
        incidents=incidents,
        platform=detect_platform(state.window),
        doubt=verdict.sentence if verdict and verdict.level is Level.UNKNOWN else "",
        data_agrees=observed.data_agrees,
        unresolved_names=tuple(unresolved_peer_names(state.window)),
    )


def awaits_disk_space(window: Window) -> bool:
    """Return whether a member needs its free disk space known, and its host has yet to answer."""
    return any(
        (poll := window.targets_of(member.id).get(SourceName.HOST)) is None
        or poll.failure is Failure.TIMEOUT
        for member in window.voters
        if crashes_on_full_disk(window.string(member.id, VERSION) or "")
        and _disk_free_bytes(window, member.id) is None
    )


def _disk_free_bytes(window: Window, member: str) -> int | None:
    """A host that answers before its member does is stored under the URL, not the member's id."""
    urls = (url for url, found in window.endpoints.items() if found == member)
    values = (window.number(name, FS_FREE, "data") for name in (member, *urls))
    return next((int(free) for free in values if free is not None), None)
