"""Incidents, the verdict on a cluster, and the events that one evaluation emits."""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Literal

from msgspec import Struct, field

from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.closure import Closure
from etcdscope.model.cluster import Role
from etcdscope.model.disruption import Disruption
from etcdscope.model.episode import FaultEpisode
from etcdscope.model.finding import (
    Alternative,
    BlindSpot,
    Evidence,
    Finding,
    NextTest,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.high_value import HighValue
from etcdscope.model.title import Title
from etcdscope.model.vitals import ALARM_RAISED, VitalSign

Ending = Literal["", "recovery", "removal", "threshold", "timeout", "closure"]
# It begins the note of an incident whose cluster has left, and has not recovered.
OTHER_CLUSTER = "Another cluster now responds at these endpoints."


class StepRemark(Struct, frozen=True):
    """A part of a step's sentence or command that applies only to some platforms.

    ``platforms`` is empty for an alternative command that may apply anywhere.
    """

    text: str
    platforms: tuple[str, ...] = ()


class Step(Struct, frozen=True, omit_defaults=True):
    """One step of a runbook. ``say`` is the instruction, and ``run`` an optional command.

    ``branch``: the step is a condition, under which the following steps apply.
    ``destructive``: in an incident, it is part of a procedure that deletes data or a member.
    ``heading``: the step only introduces the following ones.
    ``offers_fix``: the command is `etcdscope fix` for the whole cluster.
    ``platforms``: those to which the step is limited, if any.
    ``alternative``: the case in which the step applies, if it is not among the next things to do.
    ``verifies``: the step shows whether the others have worked.
    """

    say: str
    run: str = ""
    branch: Literal["", "alternative", "last-resort"] = ""
    destructive: bool = False
    heading: bool = False
    offers_fix: bool = False
    platforms: tuple[str, ...] = ()
    remarks: tuple[StepRemark, ...] = ()
    alternative: str = ""
    verifies: bool = False

    def reworded(self, say: str, run: str) -> "Step":
        """Return a plain step with another text and the same role in its runbook."""
        return Step(
            say,
            run,
            self.branch,
            self.destructive,
            self.heading,
            self.offers_fix,
            self.platforms,
            self.remarks,
            self.alternative,
            self.verifies,
        )


class Incident(Struct, frozen=True):
    """Findings with one cause, from the first symptom to the end. Times are Unix seconds.

    ``id``: never changes, even if ``cause`` does.
    ``summary``: for a closed incident, the summary at its worst moment.
    ``since``: the time of the first symptom.
    ``opened_at``: when the incident was reported.
    ``note``: how the incident ended.
    ``names``: member names by hex id.
    ``alternatives``: other possible causes, the most likely first.
    ``test``: distinguishes the cause from the first alternative.
    ``recovering``: the cause has ended, but its effects persist.
    ``cluster_name``: the configured name, if the agent monitors several clusters.
    ``cause_summary``: the detector's summary, without the additions of the lifecycle.
    ``episodes``: how many times an intermittent cause has occurred.
    ``hold_seconds``: how long the incident stays open in case the cause recurs.
    ``failed_together``: ids of other members that went down with the subject.
    ``merged_into``: the id of the incident that continues this one after a merge.
    ``accepted``: the reason, if the user has accepted the incident. It then affects no verdict and
        no receiver. ``accepted_until``: when that ends, if it does.
    ``ended_by``: what closed the incident, if that is known.
    ``outage_began_at``, ``outage_ended_at``: its latest outage, as the service record has it. The
        end is None while it lasts.
    ``disruptions``: those of the service record since it began.
    ``impact``: the sentences on its disruptions, and then ``risk``, which is what its cause can do.
    ``episode``: the latest period in which the fault itself was a warning or critical.
    ``closure``: set if a person has closed the incident as intended.
    ``title_parts``: None where only the summary is known, as in a history in a Prometheus.
    ``clients_get``: the clause on the clients' requests with which the summary begins, if any.
    """

    id: str
    cluster: str
    cause: str
    subject: Subject
    severity: Severity
    summary: str
    confidence: float
    since: float
    opened_at: float
    evidence: tuple[Evidence, ...] = ()
    effects: tuple[str, ...] = ()
    ruled_out: tuple[RuledOut, ...] = ()
    impact: str = ""
    runbook: tuple[Step, ...] = ()
    next_test: str = ""
    closed_at: float | None = None
    note: str = ""
    names: Mapping[str, str] = field(default_factory=dict)
    alternatives: tuple[Alternative, ...] = ()
    test: NextTest | None = None
    recovering: bool = False
    cluster_name: str = ""
    cause_summary: str = ""
    episodes: int = 1
    hold_seconds: float = 0.0
    failed_together: tuple[str, ...] = ()
    outage_ended_at: float | None = None
    merged_into: str = ""
    accepted: str = ""
    accepted_until: float | None = None
    ended_by: Ending = ""
    outage_began_at: float | None = None
    episode: FaultEpisode | None = None
    closure: Closure | None = None
    title_parts: Title | None = None
    disruptions: tuple[Disruption, ...] = ()
    risk: str = ""
    clients_get: str = ""

    @property
    def worded(self) -> Title:
        """Return the parts of the title, or else the first sentence of the summary."""
        return self.title_parts or Title.of_text(self.summary.partition(". ")[0].removesuffix("."))

    @property
    def title(self) -> str:
        """Return the effect and the cause in one sentence, in the past once it is closed."""
        return self.worded.present if self.open else self.worded.past

    @property
    def fault(self) -> tuple[str, Subject]:
        return self.cause, self.subject

    @property
    def fault_is_present(self) -> bool:
        return self.open and (self.episode is None or self.episode.ongoing)

    @property
    def open(self) -> bool:
        return self.closed_at is None

    @property
    def state(self) -> Literal["open", "merged", "resolved", "closed"]:
        """Return "closed" if it has ended without a recovery, for example by a person's word."""
        if self.open:
            return "open"
        if self.merged_into:
            return "merged"
        return "resolved" if self.ended_by in ("", "recovery") else "closed"


def warnings_and_critical(incidents: Iterable[Incident]) -> list[Incident]:
    """Return the incidents with severity warning or critical."""
    return [incident for incident in incidents if incident.severity > Severity.INFO]


def needing_attention(incidents: Iterable[Incident]) -> list[Incident]:
    """Return the warnings and critical incidents that the user has not accepted."""
    return [incident for incident in warnings_and_critical(incidents) if not incident.accepted]


class Level(StrEnum):
    """The health of a cluster, which determines the exit code of ``etcdscope check``."""

    OK = "ok"
    WARNING = "warning"
    CRITICAL = "critical"
    UNKNOWN = "unknown"

    @property
    def exit_code(self) -> int:
        return {"ok": 0, "warning": 1, "critical": 2, "unknown": 3}[self.value]


class MemberState(Struct, frozen=True):
    """The current state of one member. Unknown values are None."""

    id: str
    name: str
    endpoint: str
    role: Role
    is_learner: bool = False
    reachable: bool = False
    version: str | None = None
    term: int | None = None
    committed_index: int | None = None
    applied_index: int | None = None
    lag_entries: int | None = None
    db_bytes: int | None = None
    db_in_use_bytes: int | None = None
    quota_bytes: int | None = None
    answer_seconds: float | None = None  # the shortest recent response time
    fsync_p99: float | None = None
    commit_p99: float | None = None
    peer_rtt: float | None = None
    why_not: str = ""  # why the member is unreachable
    seen_by_peers: bool = False  # it has no address to poll, but its peers show that it works
    condition: str = ""  # of its status, as is the next field; empty in earlier releases' data
    serves: str = ""
    condition_since: float | None = None
    mark: int = 0  # selects its colour and shape; see model/roster.py
    high_values: tuple[HighValue, ...] = ()


class Verdict(Struct, frozen=True):
    """The state of the whole cluster.

    ``margin``: how many more voters can fail, whichever they are (``Voting.margin``). Negative
    without quorum, None if unknown.
    ``data_agreed_at``: when all voters last had the same hash, up to ``data_agreed_revision``.
    ``backup``: None in the verdicts of earlier releases.
    ``proves_health``: the sentence calls the cluster healthy. False in those verdicts too.
    """

    level: Level
    sentence: str
    cluster: str = ""
    version: str = ""
    voters: int = 0
    quorum: int = 0
    margin: int | None = None
    leader: str = ""
    term: int | None = None
    members: tuple[MemberState, ...] = ()
    vital_signs: tuple[VitalSign, ...] = ()
    data_agreed_at: float | None = None
    data_agreed_revision: int = 0
    backup: BackupStatus | None = None
    proves_health: bool = False

    def exit_code(self, *, strict: bool = False) -> int:
        """Return the exit code of ``check``. ``strict``: 0 needs all vital signs to be known."""
        unproven = strict and any(sign.state == "unknown" for sign in self.vital_signs)
        return (Level.UNKNOWN if unproven and self.level is Level.OK else self.level).exit_code

    @property
    def under_alarm(self) -> bool:
        """Return whether etcd has raised an alarm, under which it refuses writes."""
        return any(sign.reason.startswith(ALARM_RAISED) for sign in self.vital_signs)

    @property
    def names(self) -> dict[str, str]:
        """Return the members' names by hex id."""
        return {member.id: member.name for member in self.members}

    @property
    def marks(self) -> dict[str, int]:
        """Return the members' marks by hex id."""
        return {member.id: member.mark for member in self.members}

    @property
    def members_by_name(self) -> list[MemberState]:
        """Return the members in the order in which text, ``top`` and the page list them."""
        return sorted(self.members, key=lambda m: (m.name, m.id))


class EventKind(StrEnum):
    """The ``event`` field of ``watch --json``."""

    OPENED = "opened"
    CHANGED = "changed"
    CLOSED = "closed"
    BLIND_SPOT = "blind-spot"
    SIGHTED = "sighted"  # a blind spot has ended: its data can be read again
    VERDICT = "verdict"


class Event(Struct, frozen=True):
    """A change that an evaluation reports. ``cluster_name`` is set only with several clusters."""

    kind: EventKind
    at: float
    cluster: str
    incident: Incident | None = None
    blind_spot: BlindSpot | None = None
    verdict: Verdict | None = None
    names: Mapping[str, str] = field(default_factory=dict)
    cluster_name: str = ""


class DetectionResult(Struct, frozen=True):
    """The findings and blind spots of one evaluation."""

    findings: tuple[Finding, ...] = ()
    blind_spots: tuple[BlindSpot, ...] = ()
