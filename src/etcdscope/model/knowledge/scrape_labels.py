"""What the labels of a scrape target conventionally mean."""

from typing import Final

# These hold a cluster's name, the most common first. OpenTelemetry writes `k8s_cluster_name`.
CLUSTER_LABELS: Final = (
    "cluster",
    "cluster_name",
    "k8s_cluster",
    "kubernetes_cluster",
    "k8s_cluster_name",
    "k8s.cluster.name",
)
# These distinguish servers that scrape the same targets.
REPLICA_LABELS: Final = ("prometheus_replica", "replica", "__replica__", "receive_replica")
# These give a member a more readable name than its address.
MEMBER_NAME_LABELS: Final = ("pod", "node", "nodename", "hostname", "host")
# These say where a member runs, and may change when it restarts.
MEMBER_LABELS: Final = ("instance", *MEMBER_NAME_LABELS, "pod_ip", "controller_revision_hash")
# These say how a process is scraped.
JOB_LABELS: Final = ("job", "service", "endpoint", "container", "metrics_path")
# By default, generated rules select members and separate clusters with these.
# Prometheus is very slow to parse a negated class such as [^/].
RULE_SELECTOR: Final = 'job=~".*etcd.*", job!~".*etcd(scope[-_a-z0-9]*|-backup|-operator)"'
RULE_CLUSTER_LABELS: Final = ("cluster", "k8s_cluster_name", "namespace", "job")
