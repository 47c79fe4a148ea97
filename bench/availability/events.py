"""The disruptions, incidents, verdicts and setups that an agent would record of a story."""

from collections.abc import Iterator
from functools import partial
from typing import Final

from bench.availability.samples import SLOW_FSYNC_SECONDS, leader_at
from bench.availability.story import DAY, HOUR, KEY, NAMES, STEP_SECONDS, Fault, Story
from etcdscope.agent.store.writer import Batch
from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.cluster import Role
from etcdscope.model.cluster_setup import ClusterSetup, SetupMember
from etcdscope.model.disruption import (
    CONTROLLER,
    KUBERNETES_API,
    Disruption,
    Harm,
    Requests,
    ServiceRecord,
    Witness,
)
from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.incident import Event, EventKind, Incident, Level, MemberState, Verdict
from etcdscope.model.records import replace
from etcdscope.model.text.impact import effect_on_all, impact_text
from etcdscope.model.title import Clause, Title

# A backup is saved every day at this time, in UTC.
BACKUP_AT: Final = 2 * HOUR
# The scheduler exits if it cannot renew its Lease for this long.
LEASE_SECONDS: Final = 10.0
_CAUSES: Final = {
    "quorum": ("quorum-lost", "members m2 and m3 {were} down"),
    "frozen": ("member-frozen", "member {leader} {was} frozen"),
    "apiservers": ("apiserver-unready", "all API servers {were} down"),
    "disk": ("wal-fsync-slow", "the disk of member {leader} {was} slow"),
}


def batch_of(story: Story) -> Batch:
    found = {one: tuple(_disruptions(story, one)) for one in story.faults}
    incidents = [e for one, own in found.items() for e in _incident_events(story, one, own)]
    steps = (one.at + number * STEP_SECONDS for one in story.upgrades for number in range(3))
    times = [story.began, *steps]
    backups = range(int(story.began // DAY * DAY + DAY + BACKUP_AT), int(story.until), int(DAY))
    verdicts = [_verdict_event(story, at) for at in (*times, *backups)]
    return Batch(
        events=sorted((*incidents, *verdicts), key=lambda event: event.at),
        record=ServiceRecord(((story.began, story.until),), sum(found.values(), ())),
        setups=[_setup(story, at) for at in times],
    )


def last_backup(at: float) -> BackupStatus:
    return BackupStatus("found", (at - BACKUP_AT) // DAY * DAY + BACKUP_AT)


def _setup(story: Story, at: float) -> ClusterSetup:
    members = (SetupMember(*one, story.version_at(at, n)) for n, one in enumerate(NAMES.items()))
    return ClusterSetup(at, tuple(members), under_kubernetes=True)


def _verdict_event(story: Story, at: float) -> Event:
    leader = leader_at(story, at)
    members = tuple(
        MemberState(
            member,
            name,
            f"http://10.0.0.{number + 1}:2379",
            Role.LEADER if member == leader else Role.FOLLOWER,
            reachable=True,
            version=story.version_at(at, number),
            mark=number,
        )
        for number, (member, name) in enumerate(NAMES.items())
    )
    verdict = Verdict(Level.OK, "Healthy.", KEY, members[0].version or "", 3, 2, 1, leader)
    verdict = replace(verdict, members=members, backup=last_backup(at))
    return Event(EventKind.VERDICT, at, KEY, verdict=verdict)


def _disruptions(story: Story, fault: Fault) -> Iterator[Disruption]:
    during = partial(Disruption, began=fault.began, until=fault.until, ongoing=False)
    if fault.kind == "gap":
        yield during(CLUSTER, Requests.ALL, Harm.UNOBSERVED, Witness.AGENT)
        return
    harmed = partial(during, requests=Requests.ALL, harm=Harm.FAILING)
    if fault.kind == "disk":
        harmed = partial(
            during, requests=Requests.WRITES, harm=Harm.SLOW, latency=SLOW_FSYNC_SECONDS
        )
    if fault.kind != "apiservers":
        witness = Witness.DISK if fault.kind == "disk" else Witness.STATUS
        reasons = {"frozen": {leader_at(story, fault.began): "frozen"}}
        reasons["quorum"] = {"b2": "down", "c3": "down"}
        for member, name in NAMES.items():
            reason = reasons.get(fault.kind, {}).get(member, "")
            yield harmed(Subject.member(member), witness=witness, name=name, reason=reason)
        yield harmed(CLUSTER, witness=Witness.MEMBERS if fault.kind == "disk" else witness)
    witness = Witness.READINESS if fault.kind == "apiservers" else Witness.MEMBERS
    for name in ("cp-1", "cp-2", "cp-3"):
        yield harmed(Subject("apiserver", name), witness=witness, name=name)
    yield harmed(KUBERNETES_API, witness=Witness.API_SERVERS)
    if fault.kind != "disk" and fault.seconds > LEASE_SECONDS:
        scheduler = Subject(CONTROLLER, "kube-scheduler")
        yield during(scheduler, Requests.LEADERSHIP, Harm.FAILING, Witness.LEASE)


def _incident_events(
    story: Story, fault: Fault, disruptions: tuple[Disruption, ...]
) -> Iterator[Event]:
    if not (effect := effect_on_all(disruptions)):
        return
    cause, words = _CAUSES[fault.kind]
    leader = leader_at(story, fault.began)
    present = words.format(leader=NAMES[leader], was="is", were="are")
    past = words.format(leader=NAMES[leader], was="was", were="were")
    title = Title(Clause(present, past), effect.clause, int(effect.gravity))
    is_outage, of_leader = fault.kind != "disk", "{leader}" in words
    opened = Incident(
        id=f"{cause}/{KEY}/{NAMES[leader] if of_leader else 'cluster'}/{fault.began * 1000:.0f}",
        cluster=KEY,
        cause=cause,
        subject=Subject.member(leader) if of_leader else CLUSTER,
        severity=Severity.CRITICAL if is_outage else Severity.WARNING,
        summary=title.present,
        confidence=0.95,
        since=fault.began,
        opened_at=fault.began + 1,
        names=NAMES,
        title_parts=title,
        outage_began_at=fault.began if is_outage else None,
    )
    closed = replace(
        opened,
        closed_at=fault.until + 10,
        outage_ended_at=fault.until if is_outage else None,
        disruptions=disruptions,
        impact=impact_text(disruptions, over=True),
    )
    yield Event(EventKind.OPENED, opened.opened_at, KEY, opened)
    yield Event(EventKind.CLOSED, fault.until + 10, KEY, closed)
