"""The objects of the API; ``schemas/openapi.json`` is generated from them.

Times are unix seconds, sizes bytes, durations seconds, ratios 0 to 1. Unknown values are null.
Incidents and blind spots are the lines of ``watch --json``.
"""

from typing import Literal

import msgspec
from msgspec import Struct

from etcdscope.model.high_value import HighValue
from etcdscope.model.public.audit import AuditSection
from etcdscope.model.public.contract import (
    BackupObject,
    BlindSpotLine,
    DataAgreedObject,
    EvidenceObject,
    IncidentLine,
    RoleWord,
    SeverityWord,
    SubjectObject,
    VerdictWord,
)
from etcdscope.model.status import Service
from etcdscope.model.values.bench import BenchRecord
from etcdscope.model.vitals import VitalSign

MemberWord = Literal["ok", "frozen", "down", "isolated", "unreachable", "stopped", "never-started"]
LinkWord = Literal["ok", "slow", "lossy", "saturated", "one-way", "cut", "unknown"]
# The source of a past state: all readings, or one sample every five seconds.
Rebuilt = Literal["sweeps", "samples"]
UnitWord = Literal["s", "B", "B/s", "1/s", "ratio", "count"]
ServesWord = Literal["well", "badly", "reads only", "not at all", "unknown"]
MomentWord = Literal[
    "first-sign",
    "opened",
    "changed",
    "effect",
    "verdict",
    "closed",
    "service",
    "election",
    "action",
]
ProgressWord = Literal["replicate", "probe", "snapshot"]


class CountsObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The number of open incidents by severity. Accepted ones count only as ``accepted``."""

    critical: int
    warning: int
    info: int
    accepted: int = 0


class QuotaFullObject(Struct, frozen=True, kw_only=True):
    """The forecast range in which the quota will be full."""

    early: float
    late: float
    likely: float


class ChipObject(Struct, frozen=True, kw_only=True):
    """A member in the list of clusters.

    ``mark``: selects its colour and shape. It stays the same, and a replacement inherits it.
    """

    id: str
    name: str
    mark: int
    role: RoleWord
    learner: bool
    reachable: bool
    seen_by_peers: bool = False
    high_values: tuple[HighValue, ...] = ()


class TrafficObject(Struct, frozen=True, kw_only=True):
    """What clients do, as totals of the members that respond. Rates are of the last 15 s.

    ``requests_per_s``: gRPC requests without streams, and without this agent's own.
    ``writes_per_s``: committed raft entries, without those of refused writes.
    ``read_seconds``: the last linearizable read of the slowest member.
    ``write_p99``: of the slowest of Put, Txn and DeleteRange. Before 3.7, etcd measures it only
    with ``--metrics=extensive``. It is not read from a Prometheus.
    ``members``: how many members' requests are counted.
    """

    requests_per_s: float | None = None
    errors_per_s: float | None = None
    writes_per_s: float | None = None
    read_seconds: float | None = None
    write_p99: float | None = None
    wal_fsync_p99: float | None = None
    watchers: int | None = None
    watch_streams: int | None = None
    members: int = 0


class HeadlineIncidentObject(Struct, frozen=True, kw_only=True):
    """The warning or critical incident of the headline.

    ``outage_since``: the start of its outage, while that goes on.
    """

    id: str
    cause: str
    since: float
    outage_since: float | None = None


class AgentFailureObject(Struct, frozen=True, kw_only=True):
    """A warning about the agent itself. ``id``: of its incident, which this cluster stores."""

    id: str
    cause: str
    summary: str


class ClusterFields(Struct, frozen=True, kw_only=True):
    """The state of one cluster.

    ``key``: its name in URLs. ``leader``: member id.
    ``leader_since``: elected at this time if ``election_observed``, and otherwise then or earlier.
    ``latency``: the slowest linearizable read of any member, sixty values of two seconds each,
    oldest first. ``db_size``, ``db_in_use``: of the member with the largest database.
    ``former_names``: earlier keys, which still work in URLs.
    ``versions``: those of all members, the oldest first.
    ``agent_failures``: they change neither ``level`` nor ``headline``.
    """

    key: str
    name: str
    labels: dict[str, str]
    cluster_id: str | None
    level: VerdictWord
    headline: str
    margin: int | None
    voters: int
    quorum: int
    leader: str | None
    leader_since: float | None
    term: int | None
    db_size: int | None
    db_in_use: int | None
    quota: int | None
    quota_full: QuotaFullObject | None
    latency: tuple[float | None, ...]
    judged_at: float | None
    former_names: tuple[str, ...]
    headline_incident: HeadlineIncidentObject | None
    versions: tuple[str, ...]
    backup: BackupObject | None
    election_observed: bool
    agent_failures: tuple[AgentFailureObject, ...]


class SummaryObject(ClusterFields, frozen=True, kw_only=True):
    """One cluster in the list of clusters. ``blind_spots``: their number.

    ``audit``: the sections without their lines; that of security only after a recent audit.
    """

    members: tuple[ChipObject, ...]
    incidents: CountsObject
    blind_spots: int
    audit: tuple[AuditSection, ...]


class SourceObject(Struct, frozen=True, kw_only=True):
    """The metric or RPC of a number, and its age in seconds."""

    source: str
    age: float


class MemberView(ChipObject, frozen=True, kw_only=True):
    """One member. ``index``: committed index; ``lag``: entries behind the highest one.

    ``serves``: what its clients get. ``writes_per_s``: committed raft entries.
    ``sources``: by field name.
    """

    endpoint: str | None
    state: MemberWord
    serves: Service | None
    why: str | None
    term: int | None
    index: int | None
    applied: int | None
    lag: int | None
    db_size: int | None
    db_in_use: int | None
    quota: int | None
    version: str | None
    answers_in: float | None
    wal_fsync_p99: float | None
    backend_commit_p99: float | None
    writes_per_s: float | None
    certificate_ends: float | None
    sources: dict[str, SourceObject]


class LinkView(Struct, frozen=True, kw_only=True):
    """One direction between two members, by member id.

    ``rtt``: etcd's peer round-trip time, unless reads prove it wrong. ``failures``: failed messages
    per second; etcd has no metric for lost packets. ``match``, ``behind`` (entries) and
    ``progress``: the leader's raft progress of a follower.
    """

    from_: str = msgspec.field(name="from")
    to: str
    state: LinkWord
    rtt: float | None
    failures: float | None
    sent_per_s: float | None
    match: int | None
    behind: int | None
    progress: ProgressWord | None


class ForecastObject(Struct, frozen=True, kw_only=True):
    """When a member's database reaches its quota at the current growth rate.

    ``rate``: bytes per second. ``looked_back``: seconds of data used.
    """

    member: str
    at: float
    size: int
    quota: int
    early: float
    likely: float
    late: float
    rate: float
    looked_back: float


class LiveObject(ClusterFields, frozen=True, kw_only=True):
    """One cluster with the data that changes every second."""

    members: tuple[MemberView, ...]
    links: tuple[LinkView, ...]
    incidents: CountsObject
    blind_spots: int
    traffic: TrafficObject = TrafficObject()
    vital_signs: tuple[VitalSign, ...] = ()


class ClusterView(ClusterFields, frozen=True, kw_only=True):
    """One cluster with all data.

    ``bench``: the last published result of ``etcdscope bench``.
    ``as_of``, ``rebuilt_from``: only for a past state.
    """

    members: tuple[MemberView, ...]
    links: tuple[LinkView, ...]
    counts: CountsObject
    incidents: tuple[IncidentLine, ...]
    planned: tuple[IncidentLine, ...]
    blind_spots: tuple[BlindSpotLine, ...]
    bench: BenchRecord | None
    forecast: ForecastObject | None
    quorum_say: str
    traffic: TrafficObject = TrafficObject()
    vital_signs: tuple[VitalSign, ...] = ()
    data_agreed: DataAgreedObject | None = None
    as_of: float | None = None
    rebuilt_from: Rebuilt | None = None


class ClustersObject(Struct, frozen=True, kw_only=True):
    """All monitored clusters, the worst first."""

    at: float
    clusters: tuple[SummaryObject, ...]


class HelloObject(Struct, frozen=True, kw_only=True):
    """The first event of a stream. ``started_at``: changes when the agent restarts."""

    version: str
    started_at: float
    at: float


class ResetObject(Struct, frozen=True, kw_only=True):
    """Missed events are no longer available; reload the incidents."""

    why: str


# --- charts ----------------------------------------------------------------------------------


class LimitObject(Struct, frozen=True, kw_only=True):
    """The limit line of a chart, and its label."""

    value: float
    say: str


class ChartObject(Struct, frozen=True, kw_only=True):
    """One available chart. ``by``: what a line stands for. ``needs``: why it may have no data."""

    id: str
    family: Literal["disk", "network", "clients", "raft", "space", "process", "kubernetes"]
    title: str
    unit: UnitWord
    limit: LimitObject | None
    kind: Literal["line"] = "line"
    by: Literal["member", "method"] = "member"
    needs: str | None = None


class ChartsObject(Struct, frozen=True, kw_only=True):
    """All available charts."""

    charts: tuple[ChartObject, ...]


class LineObject(Struct, frozen=True, kw_only=True):
    """The line of one member, or of one member and ``key``, such as a peer.

    In a chart by method, ``member`` and ``name`` are the method.
    """

    member: str
    name: str
    mark: int
    key: str | None
    values: tuple[float | None, ...]


class RangeObject(Struct, frozen=True, kw_only=True):
    """The data of one chart. ``at``: the end of each step; null: no data.

    ``source``: without a history ``memory``, which holds the last minutes.
    """

    id: str
    unit: UnitWord
    limit: LimitObject | None
    at: tuple[float, ...]
    lines: tuple[LineObject, ...]
    source: Literal["history", "memory"]


class RangesObject(Struct, frozen=True, kw_only=True):
    """The data of several charts."""

    ranges: tuple[RangeObject, ...]


class RunObject(Struct, frozen=True, kw_only=True):
    """A period in which a member had one raft role."""

    begin: float
    end: float
    role: str


class LaneObject(Struct, frozen=True, kw_only=True):
    """The raft roles of one member over time."""

    member: str
    name: str
    mark: int
    runs: tuple[RunObject, ...]


class MarkObject(Struct, frozen=True, kw_only=True):
    """An election, incident or planned work. ``end``: null if ongoing.

    ``id``: incident id; null for an election.
    """

    at: float
    end: float | None
    kind: Literal["election", "incident", "planned"]
    id: str | None
    say: str
    severity: SeverityWord


class LanesObject(Struct, frozen=True, kw_only=True):
    """Raft roles over time, with elections, incidents and planned work."""

    lanes: tuple[LaneObject, ...]
    marks: tuple[MarkObject, ...]


# --- incidents -------------------------------------------------------------------------------


class IncidentsObject(Struct, frozen=True, kw_only=True):
    """Incidents, the newest first."""

    incidents: tuple[IncidentLine, ...]


class MomentObject(Struct, frozen=True, kw_only=True):
    """One entry on the timeline of an incident. ``restates``: it is no change of its own.

    The event ``service`` is a change in what clients get, and ``action`` one to the cluster.
    """

    at: float
    event: MomentWord
    say: str
    evidence: tuple[EvidenceObject, ...]
    restates: bool = False


class CropObject(Struct, frozen=True, kw_only=True):
    """A chart for an incident, and the time range to show."""

    chart: str
    from_: float = msgspec.field(name="from")
    to: float


class ServicePeriodObject(Struct, frozen=True, kw_only=True):
    """A period in which a member served its clients in one way. ``condition``: why not well."""

    begin: float
    end: float
    serves: ServesWord
    condition: str = ""


class ServiceObject(Struct, frozen=True, kw_only=True):
    """How one member served its clients over time."""

    member: str
    name: str
    periods: tuple[ServicePeriodObject, ...]


class CauseChartObject(Struct, frozen=True, kw_only=True):
    """The signal in an incident's evidence. ``member``: whose value the evidence has, if any."""

    title: str
    member: str
    range: RangeObject


class PictureObject(Struct, frozen=True, kw_only=True):
    """An incident over time. ``chart``: null if its evidence has no series.

    ``service_text``: for how long which members did not serve well during the incident.
    ``culprit``: what the pod, unit, program or client that the incident names has used.
    """

    from_: float = msgspec.field(name="from")
    to: float
    chart: CauseChartObject | None
    service: tuple[ServiceObject, ...]
    service_text: str
    culprit: CauseChartObject | None = None


class LogObject(Struct, frozen=True, kw_only=True):
    """One line of a member's log, or ``count`` similar ones."""

    at: float
    member: str
    name: str
    level: str
    kind: str
    message: str
    count: int


class SimilarObject(Struct, frozen=True, kw_only=True):
    """An earlier incident with the same cause."""

    id: str
    opened_at: float
    closed_at: float | None
    severity: SeverityWord
    subject: SubjectObject
    summary: str
    since: float | None = None


class StoryObject(Struct, frozen=True, kw_only=True):
    """An incident with its timeline, charts, log lines and similar incidents.

    A closed incident is shown at its worst moment. ``ended_by``: what changed just before its end.
    ``evidence_text``: each item of the incident's evidence in words.
    """

    incident: IncidentLine
    story: tuple[MomentObject, ...]
    charts: tuple[CropObject, ...]
    logs: tuple[LogObject, ...]
    logs_read: bool
    similar: tuple[SimilarObject, ...]
    ended_by: tuple[str, ...] = ()
    evidence_text: tuple[str, ...]


class FindingObject(Struct, frozen=True, kw_only=True):
    """A problem that one detector currently finds with one subject."""

    detector: str
    severity: SeverityWord
    subject: SubjectObject
    summary: str
    confidence: float
    evidence: tuple[EvidenceObject, ...]


class FindingsObject(Struct, frozen=True, kw_only=True):
    """All findings of the last evaluation, effects included."""

    at: float
    findings: tuple[FindingObject, ...]
