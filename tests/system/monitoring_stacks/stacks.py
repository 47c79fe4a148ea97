"""The labels, intervals and keep lists of common monitoring stacks."""

from dataclasses import dataclass, field

from tests.system.monitoring_stacks.scraping import Job

from etcdscope.model.records import replace


@dataclass(frozen=True)
class Stack:
    """``name``, ``killed``: what etcdscope should call the cluster and its third member.

    ``others``: further clusters, which are healthy. ``delay``: of remote write, in seconds.
    ``lacks``: a metric without which nothing proves health. ``selector``: that the rules need.
    """

    jobs: tuple[Job, ...]
    name: str
    killed: str
    others: tuple[str, ...] = ()
    external: dict[str, str] = field(default_factory=dict)
    delay: int = 0
    lacks: str = ""
    selector: str = ""


def monitor(job, namespace, port, **more):
    """Return the labels that the Prometheus operator gives a target."""
    return {"job": job, "namespace": namespace, "instance": f"{{ip}}:{port}", **more}


def labelled(job, /, **labels):
    return replace(job, labels=job.labels | labels)


# prometheus-community/helm-charts: kube-prometheus-stack/templates/exporters/kube-etcd/
KUBE_ETCD = Job(
    monitor(
        "kube-etcd",
        "kube-system",
        2381,
        service="kps-kube-etcd",
        endpoint="http-metrics",
        pod="etcd-cp{n}",
    )
)
# rancher/charts: packages/rancher-pushprox. Its Service selects the proxy's clients.
RANCHER = labelled(
    KUBE_ETCD,
    namespace="cattle-monitoring-system",
    service="pushprox-kube-etcd-client",
    endpoint="metrics",
    pod="pushprox-kube-etcd-client-9qd{n}m",
)
# grafana/k8s-monitoring-helm: feature-integrations/integrations/etcd-values.yaml
ALLOY = Job(
    monitor("integrations/etcd", "kube-system", 2381, cluster="prod", pod="etcd-cp{n}"), interval=60
)
# bitnami/charts: bitnami/etcd/templates/podmonitor.yaml. A Pending pod is no target.
BITNAMI = Job(
    monitor("monitoring/etcd", "db", 2379, endpoint="client", container="etcd", pod="etcd-{n}"),
    vanishes=True,
)
# victoria-metrics-k8s-stack, with a list of addresses. The recording has no interval of 20 s.
VICTORIA = Job(
    monitor(
        "kube-etcd",
        "kube-system",
        2381,
        service="vm-victoria-metrics-k8s-stack-kube-etcd",
        endpoint="http-metrics",
    ),
    interval=15,
)
# openshift/cluster-etcd-operator: bindata/etcd/minimal-sm.yaml
OPENSHIFT = Job(
    monitor(
        "etcd",
        "openshift-etcd",
        9979,
        service="etcd",
        endpoint="etcd-metrics",
        pod="etcd-master-{n}",
    ),
    keep="etcd_disk_(backend_commit|wal_fsync)_duration_seconds_bucket"
    "|etcd_mvcc_db_total_size_(in_use_)?in_bytes"
    "|etcd_network_peer_(round_trip_time_seconds_bucket|sent_failures_total)"
    "|etcd_server_(has_leader|is_leader|proposals_failed_total|quota_backend_bytes)"
    "|grpc_server_(handled_total|handling_seconds_bucket|started_total)|process_start_time_seconds",
)
# gardener/gardener: pkg/component/etcd/etcd/etcd.go. A second job scrapes the backup sidecar.
GARDENER = Job(
    monitor(
        "virtual-garden-etcd", "garden", 2379, endpoint="client", role="main", pod="etcd-main-{n}"
    ),
    labeldrop="instance",
)
GARDENER_BACKUP = replace(
    labelled(
        GARDENER, job="virtual-garden-etcd-backup", instance="{ip}:8080", endpoint="backuprestore"
    ),
    keep="process_(resident_memory_bytes|cpu_seconds_total)",
    twin=True,
)
# k3s is one process with one registry, so the ports of all its components show etcd's metrics.
K3S = (
    Job(monitor("apiserver", "default", 6443, service="kubernetes", endpoint="https")),
    Job(
        monitor("kubelet", "kube-system", 10250, node="server{n}", metrics_path="/metrics"),
        offset=15,
    ),
)
# openshift/hypershift: hostedcontrolplane/v2/etcd/servicemonitor.go and support/metrics/sets.go
HYPERSHIFT = Job(monitor("etcd", "clusters-a", 2381, pod="etcd-{n}", _id="a"))
HYPERSHIFT_OTHER = replace(
    labelled(HYPERSHIFT, namespace="clusters-b", instance="10.9.0.{n}:2381", _id="b"), twin=True
)
HYPERSHIFT_TELEMETRY = replace(
    HYPERSHIFT,
    keep="etcd_disk_(backend_commit|wal_fsync)_duration_seconds_bucket"
    "|etcd_mvcc_db_total_size_(in_use_)?in_bytes|etcd_server_leader_changes_seen_total"
    "|etcd_network_peer_round_trip_time_seconds_bucket",
)
PLAIN = Job({"job": "etcd", "instance": "{ip}:2379"})
PROD = labelled(KUBE_ETCD, cluster="prod")
REPLICAS = (
    replace(labelled(PROD, prometheus_replica="a"), blind_from=300),
    replace(labelled(PROD, prometheus_replica="b"), offset=15),
)
SITES = (
    labelled(PLAIN, k8s_cluster_name="west"),
    replace(labelled(PLAIN, k8s_cluster_name="east"), twin=True),
)

STACKS = {
    "kube-prometheus-stack": Stack((KUBE_ETCD,), "prod", "etcd-cp2", external={"cluster": "prod"}),
    "rancher": Stack((RANCHER,), "cattle-monitoring-system", "10.0.1.3"),
    "alloy": Stack((ALLOY,), "prod", "etcd-cp2"),
    "bitnami": Stack((BITNAMI,), "db", "etcd-2"),
    "victoria-metrics-k8s-stack": Stack((VICTORIA,), "kube-system", "10.0.1.3"),
    "replicas": Stack(REPLICAS, "prod", "etcd-cp2"),
    "openshift-minimal": Stack((OPENSHIFT,), "openshift-etcd", "etcd-master-2"),
    "gardener": Stack((GARDENER, GARDENER_BACKUP), "garden", "etcd-main-2"),
    "k3s": Stack(K3S, "default", "10.0.1.3", selector='job="apiserver"'),
    "hypershift-all": Stack(
        (HYPERSHIFT, HYPERSHIFT_OTHER), "clusters-a", "etcd-2", ("clusters-b",)
    ),
    "hypershift-telemetry": Stack(
        (HYPERSHIFT_TELEMETRY,), "clusters-a", "etcd-2", lacks="etcd_server_has_leader"
    ),
    "two-sites": Stack(SITES, "west", "10.0.1.3", ("east",)),
    "late-remote-write": Stack((PROD,), "prod", "etcd-cp2", delay=60),
}
