"""Formats results as lines of text, which take fewer tokens than their JSON."""

import time
from collections.abc import Iterator

from etcdscope.agent.views.shapes import StoryObject
from etcdscope.mcp.clusters import ClusterListing
from etcdscope.model.cluster_facts import distinct_versions, version_and_backup
from etcdscope.model.public import received
from etcdscope.model.public.contract import CheckObject, IncidentLine, MemberObject
from etcdscope.model.public.reshaping import moment, parse_iso_time
from etcdscope.model.status import Service
from etcdscope.model.text.formatting import certainty, numbered_steps, size, value
from etcdscope.model.text.incident_body import Topic, incident_body


def cluster_line(cluster: ClusterListing) -> str:
    labels = "".join(f" {name}={label}" for name, label in cluster.labels.items())
    facts = version_and_backup(
        cluster.versions, received.backup_status(cluster.backup), time.time()
    )
    line = f"{cluster.key} [{cluster.level}{labels}] {cluster.headline}"
    return f"{line} ({facts})" if facts else line


def check_lines(check: CheckObject) -> Iterator[str]:
    """Yield an overview first, so that a long runbook hides no other incident."""
    versions = distinct_versions(member.version for member in check.members)
    backup = received.backup_status(check.cluster.backup)
    if facts := version_and_backup(versions, backup, parse_iso_time(check.at)):
        yield facts
    yield from map(_member_line, check.members)
    yield from map(incident_line, check.incidents)
    for spot in check.blind_spots:
        yield f"Not observed ({spot.source}): {spot.why} {spot.remedy or ''}".rstrip()
    for incident in check.incidents:
        yield from _details(incident, {member.id: member.name for member in check.members})


def incident_line(incident: IncidentLine) -> str:
    end = f"until {incident.until}" if incident.until else "open"
    state = f"{incident.severity}, since {incident.since}, {end}"
    if incident.outage_since:
        state += f", outage from {incident.outage_since} until {incident.outage_until or 'now'}"
    if incident.accepted:
        state += f", accepted: {incident.accepted}"
    return f"Incident {incident.incident} [{state}] {incident.summary}"


def story_lines(story: StoryObject) -> Iterator[str]:
    yield from _details(story.incident, {})
    yield "Timeline:"
    yield from (f"{moment(entry.at)} {entry.say}" for entry in story.story if not entry.restates)


def _details(line: IncidentLine, names: dict[str, str]) -> Iterator[str]:
    body = incident_body(received.incident(line, names))
    yield f"Cause: {line.cause} ({certainty(line.confidence)}). {line.summary}"
    yield from body.labelled(Topic.EVIDENCE, Topic.AGAINST, Topic.EFFECTS, Topic.TEST, Topic.IMPACT)
    if line.runbook:
        yield f"{Topic.STEPS}:"
        yield from numbered_steps(line.runbook, "$ {}")


def _member_line(member: MemberObject) -> str:
    name = f"Member {member.name} (ID {member.id}, {member.endpoint or 'no endpoint'})"
    if not member.reachable:
        return f"{name}: unreachable. {member.why_not or ''}".rstrip()
    parts = (
        "learner" if member.is_learner else member.role,
        f"{member.condition}, serves its clients {member.serves}"
        if member.serves in (Service.BADLY, Service.NOT_AT_ALL)
        else None,
        member.version and f"etcd {member.version}",
        f"{member.lag_entries} entries behind" if member.lag_entries else None,
        f"database {size(member.db_bytes)}" if member.db_bytes else None,
        f"in use {size(member.db_in_use_bytes)}" if member.db_in_use_bytes else None,
        f"quota {size(member.quota_bytes)}" if member.quota_bytes else None,
        f"WAL fsync p99 {value(member.fsync_p99, 's')}" if member.fsync_p99 else None,
    )
    return f"{name}: {', '.join(filter(None, parts))}"
