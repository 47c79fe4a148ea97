"""The names under which classes and fields are stored in the history and in recordings.

These strings are part of the file formats. They look like Python names, but they never change:
when a class moves or is renamed, change only the right-hand side. A class that is not listed cannot
be stored, and a file cannot make etcdscope create one. A new field needs a default value.
"""

from collections.abc import Mapping
from typing import Any, Final

from etcdscope.model.backup_status import BackupStatus
from etcdscope.model.changes.summary import (
    ChangedKey,
    ChangeMinute,
    ChangeRow,
    ChangeSummary,
    ChangeTotal,
    DeletionBurst,
)
from etcdscope.model.closure import Closure
from etcdscope.model.cluster import Alarm, Certificate, Hashed, Member, MemberList, Role
from etcdscope.model.culprit import ResourceShortage, ShortageReason
from etcdscope.model.disruption import Disruption, Harm, Requests, ServiceRecord, Witness
from etcdscope.model.episode import FaultEpisode, SeenSpan
from etcdscope.model.evaluation import Criteria, Depth, EvaluationScope, RecordedAcceptance
from etcdscope.model.finding import (
    Alternative,
    BlindSpot,
    Evidence,
    Finding,
    Limits,
    NextTest,
    Outcome,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.high_value import HighValue
from etcdscope.model.incident import (
    Event,
    EventKind,
    Incident,
    Level,
    MemberState,
    Step,
    StepRemark,
    Verdict,
)
from etcdscope.model.persisted import (
    EtcdLocation,
    HighWaterMark,
    IdentityChange,
    KnownMember,
    PersistedState,
    QuotaFiller,
)
from etcdscope.model.plan import HostEffect
from etcdscope.model.reading import Failure, Histogram
from etcdscope.model.remedy import HostWork, Procedure, Remedy
from etcdscope.model.restart import RestartOutlook, RestartProblem
from etcdscope.model.roster import RosterEntry
from etcdscope.model.source import SourceName
from etcdscope.model.title import Clause, Title
from etcdscope.model.usage import Consumer, ResourceUse, UsageOwner
from etcdscope.model.values.baseline import Baseline, DiskLatency, SlowGrowth
from etcdscope.model.values.deletion import DeletedGroup, DeletedScope, DeletedScopes, KeyDeletion
from etcdscope.model.values.keyspace import (
    Cell,
    CountHistory,
    File,
    Helm,
    KeySize,
    KeyspaceCount,
    Orphan,
)
from etcdscope.model.values.kubernetes import (
    Apis,
    BackupJob,
    BackupSnapshot,
    ControllerLease,
    Ending,
    Health,
    Leases,
    Leaving,
    LivenessProbe,
    Namespaces,
    Node,
    NodeLease,
    Nodes,
    StaticPod,
)
from etcdscope.model.values.location import MemberLocation, ProcessSetup
from etcdscope.model.values.logs import LogEvent, TraceStep
from etcdscope.model.vitals import VitalSign

STORED_TYPES: Final[Mapping[str, type[Any]]] = {
    "backup.BackupStatus": BackupStatus,
    "baseline.Baseline": Baseline,
    "baseline.DiskLatency": DiskLatency,
    "baseline.SlowGrowth": SlowGrowth,
    "census.Cell": Cell,
    "census.Census": KeyspaceCount,
    "census.Chronicle": CountHistory,
    "census.File": File,
    "census.Helm": Helm,
    "census.Key": KeySize,
    "census.Orphan": Orphan,
    "changes.ChangedKey": ChangedKey,
    "changes.ChangeMinute": ChangeMinute,
    "changes.ChangeRow": ChangeRow,
    "changes.ChangeSummary": ChangeSummary,
    "changes.ChangeTotal": ChangeTotal,
    "changes.DeletionBurst": DeletionBurst,
    "closure.Closure": Closure,
    "cluster.Alarm": Alarm,
    "cluster.Certificate": Certificate,
    "cluster.Hashed": Hashed,
    "cluster.Member": Member,
    "cluster.MemberList": MemberList,
    "cluster.Role": Role,
    "culprit.ShortageReason": ShortageReason,
    "culprit.ResourceShortage": ResourceShortage,
    "deletion.DeletedGroup": DeletedGroup,
    "deletion.DeletedScope": DeletedScope,
    "deletion.DeletedScopes": DeletedScopes,
    "deletion.KeyDeletion": KeyDeletion,
    "disruption.Disruption": Disruption,
    "disruption.Harm": Harm,
    "disruption.Requests": Requests,
    "disruption.ServiceRecord": ServiceRecord,
    "disruption.Witness": Witness,
    "episode.Episode": FaultEpisode,
    "episode.SeenSpan": SeenSpan,
    "evaluation.Criteria": Criteria,
    "evaluation.Depth": Depth,
    "evaluation.EvaluationScope": EvaluationScope,
    "evaluation.RecordedAcceptance": RecordedAcceptance,
    "finding.Alternative": Alternative,
    "finding.BlindSpot": BlindSpot,
    "finding.Evidence": Evidence,
    "finding.Finding": Finding,
    "finding.Limits": Limits,
    "finding.NextTest": NextTest,
    "finding.Outcome": Outcome,
    "finding.RuledOut": RuledOut,
    "finding.Severity": Severity,
    "finding.Subject": Subject,
    "high_value.HighValue": HighValue,
    "incident.Event": Event,
    "incident.EventKind": EventKind,
    "incident.Incident": Incident,
    "incident.Level": Level,
    "incident.MemberState": MemberState,
    "incident.StepRemark": StepRemark,
    "incident.Step": Step,
    "incident.Verdict": Verdict,
    "kubernetes.Apis": Apis,
    "kubernetes.BackupJob": BackupJob,
    "kubernetes.ControllerLease": ControllerLease,
    "kubernetes.Ending": Ending,
    "kubernetes.Health": Health,
    "kubernetes.Leases": Leases,
    "kubernetes.Leaving": Leaving,
    "kubernetes.LivenessProbe": LivenessProbe,
    "kubernetes.Namespaces": Namespaces,
    "kubernetes.Node": Node,
    "kubernetes.NodeLease": NodeLease,
    "kubernetes.Nodes": Nodes,
    "kubernetes.Snapshot": BackupSnapshot,
    "kubernetes.StaticPod": StaticPod,
    "location.MemberLocation": MemberLocation,
    "location.ProcessSetup": ProcessSetup,
    "logs.LogEvent": LogEvent,
    "logs.TraceStep": TraceStep,
    "memory.Change": IdentityChange,
    "memory.Mark": HighWaterMark,
    "memory.Memory": PersistedState,
    "memory.Remembered": KnownMember,
    "persisted.EtcdLocation": EtcdLocation,
    "persisted.QuotaFiller": QuotaFiller,
    "reading.Failure": Failure,
    "reading.Histogram": Histogram,
    "plan.HostEffect": HostEffect,
    "remedy.HostWork": HostWork,
    "remedy.Procedure": Procedure,
    "remedy.Remedy": Remedy,
    "restart.RestartOutlook": RestartOutlook,
    "restart.RestartProblem": RestartProblem,
    "roster.RosterEntry": RosterEntry,
    "source.SourceName": SourceName,
    "title.Clause": Clause,
    "title.Title": Title,
    "usage.Consumer": Consumer,
    "usage.UsageOwner": UsageOwner,
    "usage.ResourceUse": ResourceUse,
    "vitals.VitalSign": VitalSign,
}
# Names that an earlier release wrote. They are only read.
FORMER_TYPES: Final[Mapping[str, type[Any]]] = {
    "incident.Effect": Event,
    "incident.EffectKind": EventKind,
    "repair.Recover": Step,
    "repair.Rejoin": Step,
}
# Attributes that were renamed, with the name that they keep in files.
STORED_FIELDS: Final[Mapping[type[Any], Mapping[str, str]]] = {
    CountHistory: {"keyspaces": "censuses"},
}
