"""The public JSON: the lines of ``watch --json`` and the object of ``check --json``.

Unknown values are omitted, never null or empty text.
Lists and booleans are always present, except ``alternatives`` (omitted if empty), ``recovering``
(only if true) and ``cluster_name`` (only with several clusters). Times are ISO-8601 in UTC with
milliseconds. Members have their name and their hex id. ``check`` contains incidents and blind spots
exactly as ``watch`` prints them.
"""

from collections.abc import Iterable, Mapping, Sequence
from math import isfinite
from typing import Any, Final, Literal

import msgspec
from msgspec import Struct

from etcdscope.model.backup_status import BackupState
from etcdscope.model.disruption import Disruption, Harm, Requests, Witness
from etcdscope.model.finding import (
    Alternative,
    BlindSpot,
    Evidence,
    NextTest,
    RuledOut,
    Share,
    Subject,
)
from etcdscope.model.high_value import HighValue
from etcdscope.model.incident import Event, EventKind, Incident, MemberState, Step, Verdict
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.public.reshaping import Moment, moment, reshape
from etcdscope.model.public.retrospect import lasted
from etcdscope.model.records import replace
from etcdscope.model.status import Condition, Service
from etcdscope.model.text.printable import json_bytes
from etcdscope.model.vitals import VitalSign

SeverityWord = Literal["info", "warning", "critical"]
VerdictWord = Literal["ok", "warning", "critical", "unknown"]
RoleWord = Literal["leader", "follower", "candidate", "pre-candidate", "unknown"]
SubjectKind = Literal[
    "cluster",
    "member",
    "link",
    "endpoint",
    "node",
    "apiserver",
    "namespace",
    "resource",
    "client",
    "self",
]
_NAMED_BY_KIND: Final = frozenset(
    {"endpoint", "node", "apiserver", "namespace", "resource", "client"}
)
# Larger JSON numbers lose digits in parsers that use doubles.
_MAX_EXACT_INTEGER: Final = 2**53


class SubjectObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The affected object. ``kind`` determines which of the other fields are present."""

    kind: SubjectKind
    member: str | None = None
    member_id: str | None = None
    from_: str | None = msgspec.field(default=None, name="from")
    to: str | None = None
    from_id: str | None = None
    to_id: str | None = None
    endpoint: str | None = None
    node: str | None = None
    apiserver: str | None = None
    namespace: str | None = None
    resource: str | None = None
    client: str | None = None


class EvidenceObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One measurement. ``for`` is false if it contradicts the cause or suggests a similar one."""

    signal: str
    member: str | None = None
    value: int | float | str
    unit: str | None = None
    limit: int | float | None = None
    source: str | None = None
    for_: bool = msgspec.field(name="for")
    says: str | None = None


class DisruptionObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An interval in which clients were not served well. ``source`` says how that was measured.

    ``until``: while it is ``ongoing``, the time of its latest evidence. ``share``: of the requests
    that failed. ``latency_seconds``: what a request typically took at least.
    """

    kind: Literal["member", "cluster", "apiserver", "kubernetes", "controller"]
    name: str | None = None
    requests: Requests
    harm: Harm
    since: Moment
    until: Moment
    seconds: float
    ongoing: bool
    source: Witness
    reason: str | None = None
    share: Share | None = None
    latency_seconds: float | None = None
    count: int | None = None


class IncidentLine(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An incident that opened, changed or closed. Only closed incidents have ``until``.

    ``recovering``: the cause has ended, but its effects persist. ``merged_into``: the incident has
    closed, but its fault continues in the incident with this id. ``accepted``: the reason, if the
    user has accepted it. ``ended_by``: recovery, removal, threshold, timeout or closure (by a
    person), if that is known.
    ``title``: the effect on users and then the cause, in the past tense once it has closed.
    ``outage_since``, ``outage_until``: the latest time in which nothing could be written.
    ``disruptions``: what clients got since the incident began, as far as it was measured.
    ``over_after_seconds``: from the first symptom until its last disruption ended.

    Only the API gives an open incident ``urgency``, whose lower numbers are more urgent, and
    ``closable``, if it is about a past event. It marks the agent's own failures as ``of_agent``.
    """

    at: Moment
    event: Literal["opened", "changed", "closed"]
    incident: str
    cluster: str
    cluster_name: str | None = None
    cause: str
    severity: SeverityWord
    subject: SubjectObject
    summary: str
    confidence: Share
    since: Moment
    until: Moment | None = None
    seconds: float | None = None
    note: str | None = None
    evidence: tuple[EvidenceObject, ...]
    effects: tuple[str, ...]
    ruled_out: tuple[RuledOut, ...]
    impact: str | None = None
    runbook: tuple[Step, ...]
    next_test: str | None = None
    alternatives: tuple[Alternative, ...] = ()
    test: NextTest | None = None
    recovering: bool = False
    merged_into: str | None = None
    accepted: str | None = None
    accepted_until: Moment | None = None
    ended_by: str | None = None
    urgency: int | None = None
    closable: bool = False
    title: str = ""
    outage_since: Moment | None = None
    outage_until: Moment | None = None
    disruptions: tuple[DisruptionObject, ...] = ()
    over_after_seconds: float | None = None
    of_agent: bool = False


class BlindSpotLine(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Data that became unavailable (``blind-spot``) or is available again (``sighted``).

    ``hides`` lists the causes that cannot be detected without this data.
    """

    at: Moment
    event: Literal["blind-spot", "sighted"]
    cluster: str
    cluster_name: str | None = None
    source: str
    subject: SubjectObject
    why: str
    remedy: str | None = None
    hides: tuple[str, ...]


class MemberObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The last observed state of a member. ``why_not`` is the reason if it is unreachable.

    ``seen_by_peers``: present if it has no address to poll, but its peers show that it works.
    ``condition``: what it is doing, since ``condition_since`` or longer.
    ``serves``: what its clients get.
    ``mark``: selects its colour and shape. It stays the same, and a replacement inherits it.
    """

    name: str
    id: str
    endpoint: str | None = None
    role: RoleWord
    is_learner: bool
    reachable: bool
    version: str | None = None
    term: int | None = None
    committed_index: int | None = None
    applied_index: int | None = None
    lag_entries: int | None = None
    db_bytes: int | None = None
    db_in_use_bytes: int | None = None
    quota_bytes: int | None = None
    answer_seconds: float | None = None
    fsync_p99: float | None = msgspec.field(default=None, name="fsync_p99_seconds")
    commit_p99: float | None = msgspec.field(default=None, name="commit_p99_seconds")
    peer_rtt: float | None = msgspec.field(default=None, name="peer_rtt_seconds")
    why_not: str | None = None
    seen_by_peers: bool = False
    condition: Condition | None = None
    condition_since: Moment | None = None
    serves: Service | None = None
    mark: int | None = None
    high_values: tuple[HighValue, ...] = ()


class DataAgreedObject(Struct, frozen=True, kw_only=True):
    """When all voters last returned the same hash, and up to which revision it covers the data."""

    at: Moment
    revision: int


class BackupObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The last good backup. Only the state ``found`` has ``last_good_at``, however old it is."""

    state: BackupState
    last_good_at: Moment | None = None


class VerdictLine(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The state of the whole cluster. ``leader`` is omitted if there is no known leader."""

    at: Moment
    event: Literal["verdict"]
    cluster: str
    cluster_name: str | None = None
    verdict: VerdictWord
    summary: str
    quorum: int
    voters: int
    margin: int | None = None
    leader: str | None = None
    leader_id: str | None = None
    term: int | None = None
    version: str | None = None
    members: tuple[MemberObject, ...]
    vital_signs: tuple[VitalSign, ...] = ()
    data_agreed: DataAgreedObject | None = None
    backup: BackupObject | None = None


class ClusterObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The cluster. ``margin`` is how many more voters can fail, and is negative without quorum."""

    id: str | None = None
    version: str | None = None
    quorum: int
    voters: int
    margin: int | None = None
    leader: str | None = None
    leader_id: str | None = None
    term: int | None = None
    data_agreed: DataAgreedObject | None = None
    backup: BackupObject | None = None


class CheckObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The output of ``etcdscope check --json``."""

    at: Moment
    verdict: VerdictWord
    summary: str
    cluster: ClusterObject
    members: tuple[MemberObject, ...]
    incidents: tuple[IncidentLine, ...]
    blind_spots: tuple[BlindSpotLine, ...]
    vital_signs: tuple[VitalSign, ...] = ()
    cluster_name: str = ""  # only if several clusters were checked


Line = IncidentLine | BlindSpotLine | VerdictLine


_encoder: Final = msgspec.json.Encoder()
parse_check: Final = msgspec.json.Decoder(CheckObject).decode


# --- encoding ------------------------------------------------------------------------------------


def line(event: Event, cluster_name: str = "") -> bytes:
    """Return the event as JSON without a newline. ``cluster_name``: only with several clusters."""
    encoded = line_of(event)
    if cluster_name:
        encoded = replace(encoded, cluster_name=cluster_name)
    return encode_line(encoded)


def encode_line(one: Line) -> bytes:
    return json_bytes(_encoder.encode(one))


def line_of(event: Event) -> Line:
    if event.incident is not None:
        return _incident_line(event.incident, event.kind, event.at, event.names)
    if event.blind_spot is not None:
        return blind_spot_line(event.blind_spot, event.at, event.cluster, event.names, event.kind)
    assert event.verdict is not None, f"{event.kind} event without content"
    return _verdict_line(event.verdict, event.at, event.cluster)


def latest_line(incident: Incident) -> IncidentLine:
    """Return an incident as ``watch --json`` prints it when it opens, or when it closes."""
    if incident.closed_at is None:
        return _incident_line(incident, EventKind.OPENED, incident.opened_at, {})
    return _incident_line(incident, EventKind.CLOSED, incident.closed_at, {})


def check_object(
    verdict: Verdict,
    incidents: Sequence[Incident],
    blind_spots: Sequence[BlindSpot],
    at: float,
    cluster_name: str = "",
) -> bytes:
    names = verdict.names
    return _encoder.encode(
        CheckObject(
            cluster_name=cluster_name,
            at=moment(at),
            verdict=verdict.level.value,
            summary=verdict.sentence,
            cluster=reshape(
                ClusterObject,
                verdict,
                id=verdict.cluster or None,
                leader=_label(verdict.leader, names),
                leader_id=verdict.leader or None,
                data_agreed=data_agreed(verdict),
                backup=backup_object(verdict),
            ),
            members=tuple(map(_member, verdict.members)),
            incidents=tuple(_incident_line(i, EventKind.OPENED, at, names) for i in incidents),
            blind_spots=tuple(blind_spot_line(b, at, verdict.cluster, names) for b in blind_spots),
            vital_signs=verdict.vital_signs,
        )
    )


def _incident_line(
    incident: Incident, kind: EventKind, at: float, names: Mapping[str, str]
) -> IncidentLine:
    names = {**names, **incident.names}
    until = incident.closed_at
    return reshape(
        IncidentLine,
        incident,
        at=moment(at),
        event=kind.value,
        incident=incident.id,
        cluster_name=None,
        severity=str(incident.severity),
        subject=subject_object(incident.subject, names),
        confidence=round(min(max(incident.confidence, 0.0), 1.0), 3),
        since=moment(incident.since),
        until=None if until is None else moment(until),
        seconds=None if until is None else round(max(until - incident.since, 0.0), 3),
        outage_since=moment(incident.outage_began_at) if incident.outage_began_at else None,
        outage_until=moment(incident.outage_ended_at)
        if incident.outage_began_at and incident.outage_ended_at
        else None,
        disruptions=disruption_objects(incident.disruptions),
        over_after_seconds=round(lasted(incident, until), 3)
        if until and incident.disruptions
        else None,
        accepted_until=moment(incident.accepted_until) if incident.accepted_until else None,
        evidence=tuple(evidence_object(e, names) for e in incident.evidence),
    )


def disruption_objects(disruptions: Iterable[Disruption]) -> tuple[DisruptionObject, ...]:
    return tuple(
        reshape(
            DisruptionObject,
            one,
            kind=one.affected.kind,
            since=moment(one.began),
            until=moment(one.until),
            seconds=round(one.seconds, 3),
            source=one.witness,
            share=round(one.share, 3) or None,
            latency_seconds=round(one.latency, 3) or None,
            count=int(one.count) or None,
        )
        for one in disruptions
        if one.is_notable
    )


def blind_spot_line(
    blind_spot: BlindSpot,
    at: float,
    cluster: str,
    names: Mapping[str, str],
    kind: EventKind = EventKind.BLIND_SPOT,
) -> BlindSpotLine:
    return reshape(
        BlindSpotLine,
        blind_spot,
        at=moment(at),
        event=kind.value,
        cluster=cluster,
        cluster_name=None,
        subject=subject_object(blind_spot.subject, names),
    )


def _verdict_line(verdict: Verdict, at: float, cluster: str) -> VerdictLine:
    return reshape(
        VerdictLine,
        verdict,
        at=moment(at),
        event="verdict",
        cluster=verdict.cluster or cluster,
        cluster_name=None,
        verdict=verdict.level.value,
        summary=verdict.sentence,
        leader=_label(verdict.leader, verdict.names),
        leader_id=verdict.leader or None,
        members=tuple(map(_member, verdict.members)),
        data_agreed=data_agreed(verdict),
        backup=backup_object(verdict),
    )


def data_agreed(verdict: Verdict | None) -> DataAgreedObject | None:
    if verdict is None or verdict.data_agreed_at is None:
        return None
    return DataAgreedObject(
        at=moment(verdict.data_agreed_at), revision=verdict.data_agreed_revision
    )


def backup_object(verdict: Verdict | None) -> BackupObject | None:
    if verdict is None or verdict.backup is None:
        return None
    at = verdict.backup.last_good_at
    return BackupObject(state=verdict.backup.state, last_good_at=moment(at) if at else None)


def _member(member: MemberState) -> MemberObject:
    since = member.condition_since
    return reshape(
        MemberObject,
        member,
        name=member.name or member.id,
        role=member.role.value,
        condition_since=None if since is None else moment(since),
    )


def subject_object(subject: Subject, names: Mapping[str, str]) -> SubjectObject:
    kind: Any = subject.kind  # an unknown kind fails against the schema
    if kind == "member":
        return SubjectObject(kind=kind, member=_label(subject.name, names), member_id=subject.name)
    if kind == "link":
        return SubjectObject(
            kind=kind,
            from_=_label(subject.name, names),
            to=_label(subject.to, names),
            from_id=subject.name,
            to_id=subject.to,
        )
    if kind in _NAMED_BY_KIND:
        return SubjectObject(kind=kind, **{kind: subject.name or None})
    return SubjectObject(kind=kind)


def evidence_object(evidence: Evidence, names: Mapping[str, str]) -> EvidenceObject:
    limit = evidence.limit
    return reshape(
        EvidenceObject,
        evidence,
        member=_label(evidence.member, names),
        value=_json_number(evidence.value),
        limit=_int_if_exact(limit) if limit is not None and isfinite(limit) else None,
    )


def _label(member_id: str, names: Mapping[str, str]) -> str | None:
    return names.get(member_id) or member_id or None


def _json_number(value: float | str) -> int | float | str:
    """Return whole numbers without ".0", and infinity as text, since JSON has none."""
    if isinstance(value, str):
        return value
    return _int_if_exact(value) if isfinite(value) else str(value)


def _int_if_exact(value: float) -> int | float:
    return int(value) if value == int(value) and abs(value) < _MAX_EXACT_INTEGER else value


# --- schema ------------------------------------------------------------------------------------


def schema() -> dict[str, dict[str, Any]]:
    """Return the JSON schemas (draft 2020-12) of ``watch`` and ``check`` by file name."""
    return {
        "watch-line.schema.json": schema_of(
            "watch-line",
            "One line of etcdscope watch --json",
            IncidentLine,
            BlindSpotLine,
            VerdictLine,
        ),
        "check.schema.json": schema_of("check", "What etcdscope check --json prints", CheckObject),
    }
