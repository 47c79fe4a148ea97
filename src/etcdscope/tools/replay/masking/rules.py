"""The rule for each text that a reading can hold. A text without a rule is left out.

A rule of ``texts`` applies to a text, and to each text in a tuple or mapping. Numbers and
enumerations need no rule, and a record within a value has the rules of its own class.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from etcdscope.model import cluster, persisted, restart, signal, signal_kubernetes, usage
from etcdscope.model.changes import summary as changes
from etcdscope.model.closure import Closure
from etcdscope.model.disruption import Disruption
from etcdscope.model.evaluation import Criteria, EvaluationScope
from etcdscope.model.finding import SELF, Evidence, Limits, Subject
from etcdscope.model.high_value import HighValue
from etcdscope.model.incident import Incident
from etcdscope.model.roster import RosterEntry
from etcdscope.model.title import Clause
from etcdscope.model.values import baseline, deletion, keyspace, kubernetes, location, logs
from etcdscope.tools.replay.masking import texts
from etcdscope.tools.replay.masking.pseudonyms import Pseudonyms
from etcdscope.tools.replay.masking.texts import (
    address,
    endpoint,
    identifier,
    key,
    opaque,
    prose,
    word,
)

TextRule = Callable[[Pseudonyms, str], str]


class Whole(NamedTuple):
    """A rule that gets the whole value, because its parts need different rules."""

    mask: Callable[[Pseudonyms, Any], object]


Rule = TextRule | Whole
Pairs = tuple[tuple[str, str], ...]


def _flags(names: Pseudonyms, flags: Pairs) -> Pairs:
    return tuple((word(names, flag), texts.flag_value(names, flag, text)) for flag, text in flags)


def _subject(names: Pseudonyms, subject: Subject) -> Subject:
    if subject == SELF:
        return subject
    rule = _SUBJECT_NAMES.get(subject.kind, endpoint)
    ends = (end and rule(names, end) for end in (subject.name, subject.to))
    return Subject(word(names, subject.kind), *ends)


def _each(rule: Rule, fields: str) -> dict[str, Rule]:
    return dict.fromkeys(fields.split(), rule)


_SUBJECT_NAMES: Final[Mapping[str, TextRule]] = {
    "member": identifier,
    "link": identifier,
    "controller": word,
    "namespace": key,
    "resource": key,
    "self": opaque,
}
_EMPTIED: Final = Whole(lambda _, __: ())

# The keys of observations, by the ``by`` of their signal.
KEY_RULES: Final[Mapping[str, TextRule]] = {
    **dict.fromkeys(("From", "Remote", "To", "peer"), identifier),
    **dict.fromkeys(("endpoint", "url"), endpoint),
    **dict.fromkeys(("fallback", "kind", "of", "operation", "port", "status", "what"), word),
    **dict.fromkeys(("grpc_code", "grpc_method", "verb"), word),
    **dict.fromkeys(("grpc_service grpc_method", "grpc_service grpc_method grpc_code"), key),
    **dict.fromkeys(("group resource", "resource", "resource group"), key),
    **dict.fromkeys(("rank", "verb code"), texts.labels),
    "host": address,
    "neighbour": opaque,
    **dict.fromkeys(("file", "flow_schema", "partner", "sink", "storage_cluster_id"), opaque),
}

# The values of states and facts. None: the value has text only within records.
VALUE_RULES: Final[Mapping[signal.Signal, Rule | None]] = {
    signal.ADVERTISED_STATE: word,
    signal.ALARMS: None,
    signal.BASELINE: None,
    signal.CERTIFICATE: None,
    signal.CHANGES: None,
    signal.CLOSURE: None,
    signal.CLUSTER_ID: identifier,
    signal.DATA_DIR: opaque,
    signal.DELETED_SCOPES: None,
    signal.DISK_NAME: opaque,
    signal.DOWNGRADE_TARGET: texts.version,
    signal.FLAGS: Whole(_flags),
    signal.HASHED: None,
    signal.HOST_VIEW: word,
    signal.KEY_DELETION: None,
    signal.LEAD_TRANSFEREE: identifier,
    signal.LEADER: identifier,
    signal.LIVENESS: word,
    signal.LOG_EVENT: None,
    signal.LONE_MEMBER_AT: None,
    signal.MEMBER_LIST: None,
    signal.NEIGHBOURS_UNSEEN: prose,
    signal.NEXT_START: None,
    signal.PASSWORD_WITHHELD: prose,
    signal.PEER_NAME_STATE: word,
    signal.PERSISTED: None,
    signal.PLACE: word,
    signal.PORT_STATE: word,
    signal.PROC_STATE: word,
    signal.PROCESS_SETUP: None,
    signal.PROGRESS_STATE: word,
    signal.RAFT_LEAD: identifier,
    signal.RAFT_STATE: word,
    signal.REGISTRY: None,
    signal.RESOURCE_USE: None,
    signal.RESUMED: None,
    signal.STATUS_DENIED: word,
    signal.STATUS_ERRORS: texts.status_error,
    signal.VERSION: texts.version,
    signal.WRITER: texts.process,
    signal_kubernetes.APISERVER_CERTIFICATE: None,
    signal_kubernetes.APISERVER_HEALTH: None,
    signal_kubernetes.APISERVER_NODE: address,
    signal_kubernetes.BACKUP: None,
    signal_kubernetes.KUBE_APIS: None,
    signal_kubernetes.KUBE_ASKED: prose,
    signal_kubernetes.KUBE_BACKUP_JOBS: None,
    signal_kubernetes.KUBE_CONTROLLERS: None,
    signal_kubernetes.KUBE_KEYS: word,
    signal_kubernetes.KUBE_LEASES: None,
    signal_kubernetes.KUBE_NAMESPACES: None,
    signal_kubernetes.KUBE_NODES: None,
    signal_kubernetes.KUBE_PODS: None,
    signal_kubernetes.KUBE_UNSEEN: prose,
}

# The fields of records.
FIELD_RULES: Final[Mapping[type, Mapping[str, Rule]]] = {
    Closure: {
        "cluster": identifier,
        "cause": word,
        "subject": Whole(_subject),
        **_each(opaque, "reason author"),
    },
    Criteria: {
        "acceptances": _EMPTIED,
        "labels": Whole(lambda _, __: {}),
        **_each(opaque, "name cluster_name"),
        **_each(word, "limits skipped runs_in"),
    },
    EvaluationScope: {"dropped": endpoint},
    Limits: {"values": word},
    baseline.Baseline: {"problem": prose},
    baseline.DiskLatency: {"member": endpoint},
    cluster.Alarm: {"kind": word, "member": identifier},
    cluster.Certificate: {
        **_each(address, "fingerprint names"),  # an IdentityChange has fingerprints too
        **_each(opaque, "serial subject issuer authority"),
        "lacks": word,
    },
    cluster.Member: {"id": identifier, **_each(address, "name peer_urls client_urls")},
    persisted.IdentityChange: {
        "member": identifier,
        **_each(word, "what key"),
        **_each(texts.version_or_address, "before after"),
    },
    persisted.KnownMember: {
        "id": identifier,
        "version": texts.version,
        "certificates": word,
        **_each(address, "name peer_urls client_urls"),
    },
    persisted.PersistedState: {
        "endpoints": endpoint,
        **_each(word, "platform kubernetes"),
        **_each(identifier, "home cluster"),
    },
    persisted.QuotaFiller: {"prefix": key},
    HighValue: {"say": prose, **_each(word, "measure level")},
    RosterEntry: {"id": identifier, **_each(address, "name peer_urls")},
    location.MemberLocation: {
        "namespace": key,
        **_each(address, "node pod"),
        **_each(opaque, "statefulset claim unit data_dir wal_dir"),
    },
    location.ProcessSetup: {"platform": word, **_each(opaque, "unit data_dir wal_dir")},
    restart.RestartOutlook: {"read": opaque, "unseen": prose},
    restart.RestartProblem: {
        "member": identifier,
        **_each(word, "topic cause"),
        **_each(prose, "summary repair"),
    },
    usage.Consumer: {"target": key, "ties": word},
    usage.UsageOwner: {"kind": word, "name": opaque, "namespace": key},
    usage.ResourceUse: {"source": word},
    logs.LogEvent: {
        "prefix": key,
        **_each(word, "kind level operation"),
        **_each(identifier, "member peer"),
        **_each(address, "host client"),
        **_each(prose, "text error means"),
    },
    logs.TraceStep: {"stage": word, "says": prose},
    kubernetes.Apis: {"unavailable": key},
    kubernetes.BackupJob: {"schedule": texts.schedule, **_each(key, "namespace name")},
    kubernetes.BackupSnapshot: {
        "path": opaque,
        "cluster": identifier,
        **_each(prose, "why suspect"),
    },
    kubernetes.ControllerLease: {"name": word, **_each(address, "node former_node")},
    kubernetes.Ending: {"reason": word},
    kubernetes.Health: {"failing": texts.health_check},
    kubernetes.Leaving: {"name": key, "conditions": prose, "finalizers": opaque},
    kubernetes.LivenessProbe: {"path": prose},
    kubernetes.Node: {
        "zone": opaque,
        "message": prose,
        **_each(address, "name addresses etcd_name"),
        **_each(word, "roles ready reason place"),
    },
    kubernetes.NodeLease: {"node": address, "ready": word},
    kubernetes.StaticPod: {
        "version": texts.version,
        "flags": Whole(_flags),
        "namespace": key,
        **_each(word, "kind waiting"),
        **_each(address, "name node address"),
        **_each(opaque, "statefulset claim manifest"),
    },
    keyspace.Cell: _each(key, "prefix resource namespace"),
    keyspace.File: {"damaged": prose},
    keyspace.KeySize: _each(key, "key resource namespace"),
    keyspace.KeyspaceCount: {"of": endpoint, "kinds": word, "notes": prose},
    keyspace.Orphan: {"resource": key},
    deletion.DeletedGroup: {"name": key},
    deletion.DeletedScope: {"name": key},
    deletion.KeyDeletion: {"prefix": key, "unread": prose, "description": prose},
    changes.ChangedKey: _each(key, "key writers"),
    changes.ChangeRow: _each(key, "writer resource namespace prefix top_key"),
    changes.ChangeSummary: {"of": endpoint, "notes": prose},
    changes.ChangeTotal: {"name": key},
    changes.DeletionBurst: {"command": prose, **_each(key, "namespaces definitions prefix")},
    Evidence: {
        "value": key,
        "member": identifier,
        "says": prose,
        **_each(word, "signal unit source derived_from"),
    },
    Disruption: {"affected": Whole(_subject), "name": address, "reason": word},
    Clause: _each(prose, "present past"),
    Incident: {
        "subject": Whole(_subject),
        **_each(Whole(lambda _, __: None), "test title_parts"),
        "cluster_name": opaque,
        "names": address,
        **_each(texts.incident_id, "id merged_into"),
        **_each(identifier, "cluster failed_together"),
        **_each(word, "cause effects ended_by"),
        **_each(prose, "summary cause_summary clients_get impact risk next_test note accepted"),
        **_each(_EMPTIED, "ruled_out runbook alternatives"),
    },
}
