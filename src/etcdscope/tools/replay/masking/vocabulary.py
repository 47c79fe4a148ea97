"""The words of etcd, Kubernetes and etcdscope that a masked recording may contain.

Detectors compare text with these words. If a detector looks for a new one, add it here.
"""

from functools import cache
from typing import Final

from etcdscope.agent.sources.raft_status import NOTED_FLAGS
from etcdscope.clients.etcd.logs.traces import STAGE_EXPLANATIONS
from etcdscope.core import reference
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.facts.scrapes import DELAYED, PARTIAL
from etcdscope.core.detect.families.kubernetes.static_pods import PER_NODE_FLAGS
from etcdscope.model import usage
from etcdscope.model.changes.summary import CHANGES_ENDPOINT, WRITERS_ENDPOINT
from etcdscope.model.cluster import CLIENT_AUTH, SERVER_AUTH, Role
from etcdscope.model.knowledge.grpc_codes import BY_METRIC_NAME, MEMBER_FAULT_ERRORS
from etcdscope.model.knowledge.kept_flags import KEPT_FLAGS
from etcdscope.model.knowledge.login import LOGIN_STALLS
from etcdscope.model.knowledge.place import PLATFORM_BY_PATH
from etcdscope.model.reading import Failure
from etcdscope.model.signal import TABLE
from etcdscope.model.signal_kubernetes import BACKUPS, KUBERNETES
from etcdscope.model.source import SourceName
from etcdscope.model.status import Condition
from etcdscope.model.timeseries.peer_names import PEER_NAMES_ENDPOINT
from etcdscope.model.values import deletion, logs
from etcdscope.model.values.baseline import BASELINE_ENDPOINT
from etcdscope.model.values.keyspace import OTHER, REGISTRY_ENDPOINT
from etcdscope.model.values.kubernetes import KubernetesUse

FIXED_ENDPOINTS: Final = frozenset({
    BACKUPS, CHANGES_ENDPOINT, DELAYED, deletion.DELETIONS_ENDPOINT, KUBERNETES, PARTIAL,
    BASELINE_ENDPOINT, REGISTRY_ENDPOINT, deletion.SCOPES_ENDPOINT, WRITERS_ENDPOINT,
    usage.LISTS_ENDPOINT, PEER_NAMES_ENDPOINT,
})  # fmt: skip
# Flags whose value is a number, a duration or a switch.
TUNING_FLAGS: Final = KEPT_FLAGS | {
    "etcd-compaction-interval",
    "quota-backend-bytes",
    "secure-port",
}
# These parts of a free text are kept.
PHRASES: Final = (
    LOGIN_STALLS,
    *MEMBER_FAULT_ERRORS,
    *PLATFORM_BY_PATH,
    "/health",
    "/livez",
    "/readyz",
    "authentication failed",
    "client",
    "connection refused",
    "crc mismatch",
    "did not answer in time",
    "does not match with snapshot",
    "etcdscope's certificate ",
    "expired",
    "for learner",
    "freepages",
    "invalid database",
    "invalid user ID or password",
    "is missing",
    "no space left on device",
    "peer",
    "refuses connections",
    "serializable=true",
    "too many open files",
    "x509",
)

_ETCD: Final = """
    NOSPACE CORRUPT probe replicate snapshot periodic revision true false config-file
    debug info warn error dpanic panic fatal range put txn transaction delete_range compact
"""
_GRPC: Final = """
    etcdserverpb KV Range RangeStream Put DeleteRange Txn Compact Watch
    Lease LeaseGrant LeaseRevoke LeaseKeepAlive LeaseTimeToLive LeaseLeases
    Cluster MemberAdd MemberRemove MemberUpdate MemberList MemberPromote
    Maintenance Alarm Status Defragment Hash HashKV Snapshot MoveLeader Downgrade
    Auth AuthEnable AuthDisable AuthStatus Authenticate
"""
_KUBERNETES: Final = """
    etcd etcd-readiness kube-apiserver kube-system openshift-etcd control-plane master shutdown
    kube-scheduler kube-controller-manager
    advertise-address etcd-certfile etcd-servers etcd-servers-overrides
    True False Unknown KubeletReady KubeletNotReady NodeStatusUnknown
    Completed ContainerCreating CrashLoopBackOff Error OOMKilled
    NamespaceContentRemaining NamespaceDeletionDiscoveryFailure NamespaceFinalizersRemaining
    APPLY CONNECT DELETE GET LIST PATCH POST PUT WATCH
    create delete get list listStream listWithCount update success failure
"""
_KEYS: Final = """
    registry k8s io kubernetes openshift apiextensions apiregistration apps batch coordination
    apiservices configmaps controllerrevisions cronjobs customresourcedefinitions daemonsets
    deployments endpoints endpointslices events jobs leases masterleases minions namespaces nodes
    persistentvolumeclaims persistentvolumes pods replicasets secrets serviceaccounts services specs
    statefulsets protobuf json cbor encrypted empty other
"""
_HOSTS: Final = """
    proc node_exporter cgroup host cpu agent_cpu memory pressure data wal db.tmp snap.db broken tmp
    D I R S T Z t disk lists pod unit container program
"""
_ETCDSCOPE: Final = """
    client peer ours open silent resolved unresolved present dropped gone newer same
    cluster member link endpoint node apiserver namespace resource etcdscope kubernetes controller
    voters added removed replaced jump split unseen index recovery removal threshold
"""


@cache
def known_words() -> frozenset[str]:
    """Return the texts that are kept where they are a whole value, or a whole part of a key."""
    listed = (_ETCD, _GRPC, _KUBERNETES, _KEYS, _HOSTS, _ETCDSCOPE)
    messages = reference.messages()
    return frozenset(
        {
            *(word for words in listed for word in words.split()),
            *("block device", "bytes written", "data directory", "open files", OTHER),
            *(
                one.value
                for kind in (Condition, Failure, KubernetesUse, Role, SourceName)
                for one in kind
            ),
            *(word for one in TABLE.values() for word in (one.name, one.source, one.unit.value)),
            *(word for one in DETECTORS for word in (one.id, *one.limits.values)),
            *(usage.CADVISOR, usage.KUBELET, usage.REQUESTS),
            *(deletion.LAST_REVISION, deletion.COMMON_PREFIX),
            *(deletion.KEYS_LOST, deletion.KEYS_BEFORE, deletion.KEYS_AFTER),
            *(logs.UNKNOWN, logs.SKIPPED, logs.PANIC, logs.TRACE, *messages),
            *(text for entry in messages.values() for text in entry.messages),
            *(flag for flags in PER_NODE_FLAGS.values() for flag in flags),
            *TUNING_FLAGS,
            *NOTED_FLAGS,
            *(SERVER_AUTH, CLIENT_AUTH),
            *reference.flags(),
            *reference.places(),
            *PLATFORM_BY_PATH.values(),
            *BY_METRIC_NAME,
            *STAGE_EXPLANATIONS,
        }
    )
