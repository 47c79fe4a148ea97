"""Converts the public JSON of another etcdscope back to values of the model."""

from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.cluster import Role
from etcdscope.model.disruption import Disruption
from etcdscope.model.finding import SELF, BlindSpot, Evidence, Severity, Subject
from etcdscope.model.incident import Incident, Level, MemberState, Verdict
from etcdscope.model.public.contract import (
    BackupObject,
    CheckObject,
    DisruptionObject,
    IncidentLine,
    MemberObject,
    SubjectObject,
)
from etcdscope.model.public.reshaping import parse_iso_time, reshape
from etcdscope.model.title import Title


def verdict(data: CheckObject) -> Verdict:
    agreed = data.cluster.data_agreed
    return reshape(
        Verdict,
        data.cluster,
        level=Level(data.verdict),
        sentence=data.summary,
        vital_signs=data.vital_signs,
        data_agreed_at=parse_iso_time(agreed.at) if agreed else None,
        data_agreed_revision=agreed.revision if agreed else 0,
        backup=backup_status(data.cluster.backup),
        cluster=data.cluster.id or "",
        leader=data.cluster.leader_id or "",
        members=tuple(_member(m) for m in data.members),
    )


def backup_status(data: BackupObject | None) -> BackupStatus | None:
    if data is None:
        return None
    at = data.last_good_at
    return BackupStatus(data.state, parse_iso_time(at) if at else None)


def _member(data: MemberObject) -> MemberState:
    since = data.condition_since
    return reshape(
        MemberState,
        data,
        endpoint=data.endpoint or "",
        role=Role(data.role),
        condition_since=None if since is None else parse_iso_time(since),
    )


def incidents(data: CheckObject) -> tuple[Incident, ...]:
    names = {m.id: m.name for m in data.members}
    return tuple(incident(line, names) for line in data.incidents)


def blind_spots(data: CheckObject) -> tuple[BlindSpot, ...]:
    return tuple(
        reshape(BlindSpot, line, subject=_subject(line.subject), detector="")
        for line in data.blind_spots
    )


def incident(data: IncidentLine, names: dict[str, str]) -> Incident:
    ids = {name: member_id for member_id, name in names.items()}
    return reshape(
        Incident,
        data,
        id=data.incident,
        subject=_subject(data.subject),
        severity=Severity[data.severity.upper()],
        since=parse_iso_time(data.since),
        opened_at=_opened_at(data),
        evidence=tuple(
            reshape(Evidence, e, member=ids.get(e.member or "", e.member or ""))
            for e in data.evidence
        ),
        closed_at=None if data.until is None else parse_iso_time(data.until),
        accepted_until=parse_iso_time(data.accepted_until) if data.accepted_until else None,
        outage_began_at=parse_iso_time(data.outage_since) if data.outage_since else None,
        outage_ended_at=parse_iso_time(data.outage_until) if data.outage_until else None,
        disruptions=tuple(_disruption(one, ids) for one in data.disruptions),
        names=names,
        title_parts=None if data.summary.startswith(data.title) else Title.of_text(data.title),
    )


def _disruption(data: DisruptionObject, ids: dict[str, str]) -> Disruption:
    name = data.name or ""
    return reshape(
        Disruption,
        data,
        affected=Subject(data.kind, ids.get(name, name) if data.kind == "member" else name),
        witness=data.source,
        began=parse_iso_time(data.since),
        until=parse_iso_time(data.until),
        latency=data.latency_seconds or 0.0,
    )


def _opened_at(data: IncidentLine) -> float:
    """Return when the incident was opened: its id ends with that time in milliseconds."""
    milliseconds = data.incident.rpartition("/")[2]
    return (
        int(milliseconds) / 1000
        if milliseconds.isascii() and milliseconds.isdecimal()
        else parse_iso_time(data.since)
    )


def _subject(data: SubjectObject) -> Subject:
    if data.kind == "member":
        return Subject.member(data.member_id or "")
    if data.kind == "link":
        return Subject.link(data.from_id or "", data.to_id or "")
    if data.kind == "self":
        return SELF
    return Subject(data.kind, getattr(data, data.kind, None) or "")
