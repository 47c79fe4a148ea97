"""For each cause, its usual risk and the clause that names it in a title.

They stand in one table so that they can be read together, and sound alike. A key such as
``data-diverged/cluster`` applies to one kind of subject, one severity or one variant of a finding.
A clause must be true for every finding with its key, and leaves the numbers to the summary.

A clause is written in the present tense, with the verbs that ``wording.py`` can put into the past.
It may contain:

- ``{subject}``: "member m2", "API server cp-1", and so on. ``{name}`` is the bare name.
- ``{network}``: "the network between m1 and m3", or "the network of member m1".
- ``{missing}``: which members a lost quorum lacks, as a whole clause.
- ``{etcd}``: "etcd ", if the title begins with Kubernetes.
- ``{culprit}``: "backup.service", "pod shop/web-0", and so on; only in ``REASONS``.
"""

from typing import Final

from etcdscope.core.diagnose.titles.effects import Effect
from etcdscope.model.incident import Incident
from etcdscope.model.text.printable import one_line

MAX_CULPRIT_CHARACTERS: Final = 70

TITLES: Final[dict[str, tuple[Effect, str]]] = {
    # Members
    "member-down": (Effect.FEWER_MEMBERS, "{subject} is down"),
    "member-down/unconfirmed": (Effect.FEWER_MEMBERS, "{subject} is down, or cannot be reached"),
    "member-frozen": (Effect.FEWER_MEMBERS, "{subject} is frozen"),
    "member-frozen/or-slow": (Effect.FEWER_MEMBERS, "{subject} is frozen or very slow"),
    "member-frozen/unproven": (Effect.FEWER_MEMBERS, "{subject} does not answer"),
    "member-isolated": (Effect.FEWER_MEMBERS, "{subject} is cut off from the others"),
    "member-isolated/intermittent": (Effect.FEWER_MEMBERS, "{subject} is often without a leader"),
    "member-isolated/unconfirmed": (Effect.FEWER_MEMBERS, "{subject} does not hear the leader"),
    "member-unreachable": (Effect.UNNOTICED, "{subject} does not answer the monitor"),
    "member-restarting": (Effect.MAY_LOSE_MEMBER, "{subject} is restarting again and again"),
    "member-stopped": (Effect.FEWER_MEMBERS, "{subject} was shut down"),
    "member-stopped/unconfirmed": (Effect.FEWER_MEMBERS, "{subject} is probably being restarted"),
    "member-never-started": (Effect.FEWER_MEMBERS, "one {etcd}member has not joined the cluster"),
    "clients-not-served": (
        Effect.SOME_FAILING,
        "{subject} does not serve clients, and the cause is not known",
    ),
    "clients-not-served/cluster": (Effect.FAILING, "the cause is not known"),
    "start-failed": (Effect.FEWER_MEMBERS, "{subject} cannot start"),
    "wal-corrupt": (Effect.FEWER_MEMBERS, "the write-ahead log of {subject} is damaged"),
    "backend-corrupt": (Effect.FEWER_MEMBERS, "the database file of {subject} is damaged"),
    "raft-state-rolled-back": (
        Effect.FEWER_MEMBERS,
        "the disk of {subject} was reset to an older state",
    ),
    "cpu-starved": (Effect.SLOW, "{subject} is short of CPU"),
    "cpu-starved/logins": (Effect.SLOW, "{subject} is spending its CPU on logins"),
    "member-slow": (Effect.SLOW, "{subject} is slow, and the cause is not known"),
    "memory-exhausted": (Effect.MAY_LOSE_MEMBER, "{subject} is short of memory"),
    "memory-shared": (Effect.SLOW, "other processes are taking the memory of {subject}"),
    "file-descriptors-exhausted": (
        Effect.MAY_LOSE_MEMBER,
        "{subject} is short of file descriptors",
    ),
    "clock-skewed": (Effect.CONNECTIONS, "the clock of {subject} is wrong"),
    # Consensus
    "quorum-lost": (Effect.STOPPED, "{missing}"),
    "quorum-lost/unconfirmed": (Effect.STOPPED, "some {etcd}members are down, or are cut off"),
    "cluster-unreachable": (Effect.PROBABLY_DOWN, "no {etcd}member is answering"),
    "cluster-unreachable/warning": (Effect.UNNOTICED, "no {etcd}member is answering the monitor"),
    "cluster-unreachable/unconfirmed": (
        Effect.STOPPED,
        "no {etcd}member that can be asked is answering",
    ),
    "quorum-margin-zero": (Effect.LAST_MEMBER, "not all {etcd}members are working"),
    "leader-missing": (Effect.STOPPED, "the {etcd}members have no leader"),
    "leader-missing/unconfirmed": (Effect.STOPPED, "some {etcd}members are down, or are cut off"),
    "leader-changed": (Effect.SOME_SLOW, "another {etcd}member was elected leader"),
    "leader-transferred": (Effect.SOME_SLOW, "the leadership was handed to another {etcd}member"),
    "leader-flapping": (Effect.SLOW, "the {etcd}members are electing new leaders again and again"),
    "leader-misplaced": (Effect.SLOW, "{subject} is the leader, but is slower than another member"),
    "timeouts-differ": (Effect.AT_RISK, "the {etcd}members have different timeouts"),
    "failover-slow": (Effect.AT_RISK, "etcd is configured to replace a failed leader slowly"),
    "pre-vote-off": (Effect.AT_RISK, "a member that returns can force an election"),
    "voters-even": (Effect.AT_RISK, "the number of {etcd}members is even"),
    "voters-even/warning": (Effect.LAST_MEMBER, "only two {etcd}members can vote"),
    "voters-too-many": (Effect.SLOW, "the cluster has more than seven {etcd}members"),
    "forced-single-voter": (Effect.LAST_MEMBER, "etcd was forced to restart with one member"),
    "split-brain": (Effect.WRONG_DATA, "{subject} is leading a separate cluster"),
    "apply-lag": (Effect.SOME_SLOW, "{subject} is falling behind with the changes"),
    "proposals-failing": (Effect.SOME_FAILING, "{subject} cannot complete writes"),
    "proposals-piling": (Effect.SLOW, "writes are piling up on {subject}"),
    "read-index-slow": (Effect.SOME_SLOW, "reads are waiting on {subject}"),
    "snapshot-storm": (Effect.FEWER_MEMBERS, "{subject} cannot catch up with the others"),
    # Membership
    "membership-changing": (
        Effect.FEWER_MEMBERS,
        "a member was removed from etcd, probably to be replaced",
    ),
    "learner-stuck": (Effect.NO_REPLACEMENT, "{subject} has not become a full member"),
    "learner-refuses-clients": (
        Effect.SOME_FAILING,
        "clients reach {subject} before it is a full member",
    ),
    "learners-at-maximum": (Effect.NO_REPLACEMENT, "etcd has as many joining members as it allows"),
    "membership-diverged": (Effect.AT_RISK, "{subject} has another member list than the others"),
    "member-list-stale": (Effect.NO_REPLACEMENT, "{subject} has an outdated member list"),
    "members-returned": (Effect.NO_REPLACEMENT, "removed {etcd}members are listed again"),
    "member-removed-running": (
        Effect.NO_REPLACEMENT,
        "a removed {etcd}member is still being started",
    ),
    "reconfiguration-refused": (Effect.NO_REPLACEMENT, "not all members are connected"),
    "member-id-duplicate": (Effect.WRONG_DATA, "two processes are running as {subject}"),
    "clusters-separate": (Effect.WRONG_DATA, "the {etcd}members are running as separate clusters"),
    "cluster-id-mixed": (Effect.WRONG_DATA, "the endpoints are part of different clusters"),
    "identity-changed": (Effect.CONNECTIONS, "{subject} has a new identity"),
    "version-skew": (Effect.AT_RISK, "the members are running different versions of etcd"),
    "version-known-bad": (Effect.AT_RISK, "this version of etcd has a known defect"),
    "downgrade-running": (Effect.AT_RISK, "a downgrade of etcd is not finished"),
    # Network
    "link-one-way": (Effect.FEWER_MEMBERS, "{network} is cut or very lossy"),
    "link-one-way/or-rebooted": (
        Effect.FEWER_MEMBERS,
        "{network} is cut or has not recovered from a restart",
    ),
    "link-one-way/info": (Effect.FEWER_MEMBERS, "{network} is not fully reconnected"),
    "link-lossy": (Effect.SLOW, "{network} is losing packets"),
    "link-lossy/or-full": (Effect.SLOW, "{network} is losing packets or is saturated"),
    "link-lossy/or-repaired": (Effect.SLOW, "{network} is lossy, full or recovering from a cut"),
    "link-slow": (Effect.SLOW, "{network} is slow"),
    "link-slow/or-lossy": (Effect.SLOW, "{network} is slow or is losing packets"),
    "link-saturated": (Effect.SLOW, "{network} is saturated"),
    "rtt-metric-misleading": (Effect.UNNOTICED, "etcd's metric of the round-trip time is wrong"),
    "advertised-url-unreachable": (
        Effect.CONNECTIONS,
        "{subject} is advertising an address that others cannot reach",
    ),
    "peer-name-unresolvable": (
        Effect.MAY_LOSE_MEMBER,
        "{subject} cannot resolve the name of another member",
    ),
    "peer-name-unresolvable/lead": (Effect.AT_RISK, "the monitor cannot resolve a peer's name"),
    # Disks
    "wal-fsync-slow": (Effect.SLOW, "the disk of {subject} is slow"),
    "wal-fsync-slow/or-cpu": (Effect.SLOW, "{subject} has a slow disk or is short of CPU"),
    "storage-stalled-together/or-cpu": (
        Effect.SLOW,
        "most {etcd}members have slow disks or are short of CPU",
    ),
    "backend-commit-slow": (Effect.SLOW, "the database disk of {subject} is slow"),
    "storage-stalled-together": (
        Effect.SLOW,
        "the disks of most {etcd}members are stalling together",
    ),
    "disk-shared": (Effect.SLOW, "another process is keeping the disk of {subject} busy"),
    "disk-hung": (Effect.SLOW, "the disk of {subject} does not respond"),
    "disk-slower": (Effect.SLOW, "the disk of {subject} is slower than last week"),
    "disk-full": (Effect.MAY_LOSE_MEMBER, "the disk of {subject} is full or nearly full"),
    "quota-exceeds-disk": (
        Effect.MAY_LOSE_MEMBER,
        "the disk of {subject} is smaller than its database may become",
    ),
    "snapshot-files-orphaned": (Effect.WASTE, "{subject} has leftover snapshot files"),
    "defrag-blocking": (Effect.SOME_SLOW, "{subject} is being defragmented"),
    "member-defragmented": (Effect.SOME_SLOW, "{subject} was defragmented"),
    "compaction-pauses": (Effect.SOME_SLOW, "etcd is deleting old revisions"),
    # Database
    "quota-exhausted": (Effect.STOPPED, "the {etcd}database has reached its size limit"),
    "quota-near": (Effect.SPACE, "the {etcd}database is close to its size limit"),
    "quota-forecast": (Effect.SPACE, "the {etcd}database is growing toward its size limit"),
    "compaction-stalled": (Effect.SPACE, "nobody is deleting old revisions"),
    "db-fragmented": (Effect.WASTE, "the {etcd}database file is mostly free pages"),
    "db-size-uneven": (
        Effect.WASTE,
        "the database of {subject} is larger than the others, or has another limit",
    ),
    "read-transaction-long": (Effect.WASTE, "a long read is holding old pages on {subject}"),
    "events-flood": (Effect.SPACE, "events are filling the {etcd}database"),
    "registry-growing": (Effect.SPACE, "{name} are growing steadily"),
    "keys-orphaned": (Effect.WASTE, "{name} are still stored, although their definition is gone"),
    "objects-giant": (Effect.OVERLOAD, "a few objects are very large"),
    "backup-stale": (Effect.DATA_AT_RISK, "there is no recent backup of etcd"),
    "fsync-off": (Effect.DATA_AT_RISK, "{subject} runs without fsync"),
    "db-file-deleted": (Effect.DATA_AT_RISK, "the database file of {subject} was deleted"),
    "data-diverged": (Effect.WRONG_DATA, "{subject} has other data than the rest"),
    "data-diverged/cluster": (Effect.WRONG_DATA, "the {etcd}members have different data"),
    "auth-diverged": (Effect.WRONG_DATA, "{subject} has other users and roles than the rest"),
    "auth-diverged/cluster": (
        Effect.WRONG_DATA,
        "the {etcd}members have different users and roles",
    ),
    "alarm-corrupt": (Effect.STOPPED, "etcd has found corrupt data"),
    "data-dir-empty": (Effect.LOST_DATA, "{subject} was started with an empty database"),
    "revision-rewound": (Effect.LOST_DATA, "etcd was reset to an earlier state"),
    "revision-rewound/revision-kept": (Effect.NOT_NORMAL, "etcd was restored from a backup"),
    "keys-deleted": (Effect.LOST_DATA, "many keys were deleted"),
    "namespace-deleted": (Effect.LOST_DATA, "{subject} was deleted"),
    "namespace-deleted/cluster": (Effect.LOST_DATA, "a namespace was deleted"),
    "crd-deleted": (Effect.LOST_DATA, "a custom resource definition was deleted, with its objects"),
    # Clients
    "errors-rising": (Effect.SOME_FAILING, "etcd is answering with errors"),
    "errors-rising/critical": (Effect.FAILING, "etcd is answering with errors"),
    "errors-rising/old tokens": (
        Effect.FAILING,
        "clients are using tokens that etcd has forgotten",
    ),
    "errors-rising/lost leases": (Effect.FAILING, "clients are using leases that have expired"),
    "errors-rising/old revisions": (
        Effect.FAILING,
        "clients are asking for revisions that etcd does not hold",
    ),
    "request-too-large": (Effect.SOME_FAILING, "a client is sending more than etcd accepts"),
    "watchers-slow": (Effect.LATE_UPDATES, "watchers on {subject} are lagging"),
    "watchers-leaking": (Effect.OVERLOAD, "the number of watchers on {subject} is growing"),
    "watch-revision-compacted": (
        Effect.OVERLOAD,
        "clients are asking for revisions that etcd no longer keeps",
    ),
    "list-storm": (Effect.OVERLOAD, "clients are reading large lists again and again"),
    "range-expensive": (Effect.OVERLOAD, "a client is reading very many keys at once"),
    "leases-piling": (Effect.OVERLOAD, "leases are piling up in etcd"),
    "lease-expiry-storm": (Effect.OVERLOAD, "very many leases have expired at once"),
    "transaction-huge": (Effect.OVERLOAD, "a client is writing very many keys at once"),
    "write-hotspot": (Effect.OVERLOAD, "clients are rewriting a few keys again and again"),
    "txn-conflicts": (Effect.OVERLOAD, "most transactions are failing their comparison"),
    # Security
    "certificate-expiring": (Effect.AT_RISK, "a certificate of {subject} is about to expire"),
    "certificate-expiring/self": (
        Effect.UNNOTICED,
        "the certificate of etcdscope is about to expire",
    ),
    "certificate-expired": (Effect.CONNECTIONS, "a certificate of {subject} has expired"),
    "certificate-expired/self": (Effect.UNNOTICED, "the certificate of etcdscope has expired"),
    "certificate-mismatched": (
        Effect.CONNECTIONS,
        "a certificate of {subject} does not fit its use",
    ),
    "restart-would-fail": (Effect.AT_RISK, "{subject} would not come back from a restart"),
    "tls-off": (Effect.EXPOSED, "the traffic of etcd is not encrypted"),
    "auth-off": (Effect.EXPOSED, "etcd does not require a login"),
    # Kubernetes
    "apiserver-unready": (Effect.SOME_FAILING, "{subject} is not ready"),
    "apiserver-unready/critical": (Effect.STOPPED, "no API server is ready"),
    "apiserver-etcd-slow": (Effect.SOME_SLOW, "{subject} is waiting long for etcd"),
    "apiserver-writes-failing": (Effect.SOME_FAILING, "{subject} cannot complete writes"),
    "apiserver-lists-failing": (Effect.SOME_FAILING, "{subject} cannot list a resource"),
    "apiserver-decryption-failing": (
        Effect.SOME_FAILING,
        "{subject} cannot decrypt stored objects",
    ),
    "apiserver-view-differs": (Effect.WRONG_DATA, "{subject} does not agree with etcd"),
    "apiserver-pinned": (Effect.AT_RISK, "{subject} is using a single etcd member on another node"),
    "apiserver-certificate-expiring": (
        Effect.AT_RISK,
        "the etcd certificate of {subject} is about to expire",
    ),
    "apiserver-certificate-invalid": (
        Effect.CONNECTIONS,
        "the etcd certificate of {subject} is not valid",
    ),
    "watch-cache-lagging": (Effect.LATE_UPDATES, "the cache of {subject} is lagging"),
    "storage-writes-failing": (
        Effect.SOME_FAILING,
        "etcd is refusing the writes of the API servers",
    ),
    "storage-override-sick": (Effect.SOME_FAILING, "the separate etcd for {name} is failing"),
    "node-not-ready": (Effect.WORKLOADS, "{subject} is not ready"),
    "node-leases-stale": (Effect.WORKLOADS, "{subject} does not report to Kubernetes"),
    "node-leases-stale/cluster": (Effect.WORKLOADS, "no node is reporting to Kubernetes"),
    "namespace-stuck": (Effect.WORKLOADS, "{subject} cannot finish its deletion"),
    "member-without-node": (Effect.AT_RISK, "{subject} has no Kubernetes node"),
    "node-without-member": (Effect.FEWER_MEMBERS, "control-plane {subject} has no etcd member"),
    "member-address-differs": (
        Effect.MAY_LOSE_MEMBER,
        "{subject} is registered with an address that its node does not use",
    ),
    "etcd-pod-missing": (Effect.MAY_LOSE_MEMBER, "{subject} has no pod"),
    "liveness-kill-loop/unconfirmed": (
        Effect.MAY_LOSE_MEMBER,
        "{subject} is killed again and again",
    ),
    "liveness-kill-loop": (
        Effect.MAY_LOSE_MEMBER,
        "the kubelet is killing {subject} again and again",
    ),
    "flags-drift": (Effect.AT_RISK, "the control-plane nodes have different settings"),
    # The monitor itself
    "monitor-starved": (Effect.UNNOTICED, "etcdscope is short of CPU"),
    "monitor-paused": (Effect.UNNOTICED, "etcdscope was stopped, suspended or too busy"),
    "monitoring-gap": (Effect.UNNOTICED, "no etcdscope agent was running"),
    "partner-absent": (Effect.UNNOTICED, "the other etcdscope agent is absent"),
    "sink-failing": (Effect.UNNOTICED, "receiver {name} is not accepting messages"),
    "store-failing": (Effect.NO_HISTORY, "etcdscope cannot write its history"),
    "cluster-unobserved": (Effect.UNNOTICED, "etcdscope cannot observe the cluster"),
    "vital-sign-unknown": (Effect.UNNOTICED, "etcdscope cannot read all that it needs"),
}

# If the evidence has one of these names, its clause replaces that of the cause.
REASONS: Final = {
    "cpu_neighbour": "{culprit} is taking the CPU of {subject}",
    "cpu_own_limit": "{subject} is held back by its own CPU limit",
    "cpu_shared_limit": "{subject} is held back by a CPU limit that it shares with others",
    "cpu_device": "the hypervisor is withholding CPU from {subject}",
    "memory_neighbour": "{culprit} is taking the memory of {subject}",
    "memory_own_limit": "{subject} has reached its own memory limit",
    "disk_neighbour": "{culprit} is keeping the disk of {subject} busy",
    "disk_own_limit": "{subject} is held back by its own limit on disk writes",
    "lists_neighbour": "{culprit} is reading large lists again and again",
}


def reason_clause(incident: Incident) -> tuple[str, str]:
    """Return the clause that gives the reason for a shortage and its culprit, or empty texts."""
    for evidence in incident.evidence:
        if evidence.for_ and evidence.signal in REASONS:
            return REASONS[evidence.signal], one_line(str(evidence.value), MAX_CULPRIT_CHARACTERS)
    return "", ""
