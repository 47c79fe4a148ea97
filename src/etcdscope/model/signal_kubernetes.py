"""Signals of the Kubernetes API and of each API server.

Metric names come from Kubernetes' source and a recorded scrape of 1.36; older names come last. An
API server measures etcd as its client.
"""

from functools import partial

from etcdscope.model.signal import (
    BYTES,
    COUNTER,
    DURATIONS,
    FACT,
    FLAG,
    NUMBER,
    RETENTION_15M_SECONDS,
    SECONDS,
    SECONDS_TOTAL,
    TABLE,
    TIME,
    WORD,
    by_metric,
    declare,
)
from etcdscope.model.source import SourceName

# The endpoints under which a window stores these readings.
KUBERNETES = "kubernetes:api"
APISERVER_PREFIX = "apiserver:"
CERTIFICATE_PREFIX = "apiserver-certificate:"
BACKUPS = "backup:files"

# --- the Kubernetes API --------------------------------------------------------------------------
_kube = partial(declare, SourceName.KUBERNETES)
KUBE_NODES = _kube(FACT, "kube_nodes")
KUBE_LEASES = _kube(FACT, "kube_leases")
KUBE_CONTROLLERS = _kube(FACT, "kube_controllers")
KUBE_PODS = _kube(FACT, "kube_pods", keep=RETENTION_15M_SECONDS)
KUBE_NAMESPACES = _kube(FACT, "kube_namespaces")
KUBE_APIS = _kube(FACT, "kube_apis")
KUBE_BACKUP_JOBS = _kube(FACT, "kube_backup_jobs")
KUBE_RENEWALS = _kube(COUNTER, "kube_renewals", keep=RETENTION_15M_SECONDS)
KUBE_UNSEEN = _kube(FACT, "kube_unseen", by="kind")
KUBE_DENIED = _kube(FLAG, "kube_denied", by="kind")
KUBE_KEYS = _kube(WORD, "kube_keys")  # the KubernetesUse that the keys in etcd show
KUBE_ASKED = _kube(WORD, "kube_asked")

# --- an API server's /readyz -------------------------------------------------------------------
_health = partial(declare, SourceName.APISERVER)
APISERVER_HEALTH = _health(FACT, "apiserver_health", keep=RETENTION_15M_SECONDS)
APISERVER_NODE = _health(WORD, "apiserver_node")

# --- an API server's /metrics --------------------------------------------------------------------
_metric = partial(
    declare, SourceName.APISERVER, source="API server /metrics", fresh=40.0, keep=320.0
)
_counter, _durations = partial(_metric, COUNTER), partial(_metric, DURATIONS)
_number, _bytes = partial(_metric, NUMBER), partial(_metric, BYTES)
APISERVER_ETCD_SECONDS = _durations(
    "apiserver_etcd_seconds", "etcd_request_duration_seconds", by="operation"
)
# The source writes these keys as kubectl does, such as "pods" and "deployments.apps".
BY_RESOURCE = "resource group"
_EVENTS = (("resource", "events"),)
APISERVER_EVENTS_SECONDS = _durations(
    "apiserver_events_seconds", "etcd_request_duration_seconds", where=_EVENTS
)
APISERVER_OTHERS_SECONDS = _durations(
    "apiserver_others_seconds", "etcd_request_duration_seconds", unless=_EVENTS
)
APISERVER_ETCD_REQUESTS = _counter("apiserver_etcd_requests", "etcd_requests_total", by="operation")
APISERVER_ETCD_ERRORS = _counter(
    "apiserver_etcd_errors", "etcd_request_errors_total", by="operation"
)
APISERVER_EVENTS_REQUESTS = _counter(
    "apiserver_events_requests", "etcd_requests_total", where=_EVENTS
)
APISERVER_EVENTS_ERRORS = _counter(
    "apiserver_events_errors", "etcd_request_errors_total", where=_EVENTS
)
APISERVER_REQUESTS = _counter("apiserver_requests", "apiserver_request_total", by="verb code")
_by_resource = partial(_counter, by=BY_RESOURCE, sparse=True)
APISERVER_FAILED_LISTS = _by_resource(
    "apiserver_failed_lists", "apiserver_request_total", where=(("code", "500"), ("verb", "LIST"))
)
APISERVER_REFUSED_WATCHES = _by_resource(
    "apiserver_refused_watches",
    "apiserver_request_total",
    where=(("code", "429"), ("verb", "WATCH")),
)
APISERVER_DECODE_ERRORS = _by_resource(
    "apiserver_decode_errors", "apiserver_storage_decode_errors_total"
)
APISERVER_CACHE_FILL_ERRORS = _by_resource(
    "apiserver_cache_fill_errors", "apiserver_watch_cache_initialization_errors_total"
)
APISERVER_DECRYPT_FAILURES = _by_resource(
    "apiserver_decrypt_failures",
    "apiserver_storage_transformation_operations_total",
    where=(("transformation_type", "from_storage"),),
    unless=(("status", "OK"),),
)
APISERVER_SECONDS = _durations("apiserver_seconds", "apiserver_request_duration_seconds", by="verb")
APISERVER_DB_BYTES = _bytes(
    "apiserver_db_bytes", "apiserver_storage_size_bytes", by="storage_cluster_id"
)
APISERVER_OBJECTS = _number(
    "apiserver_objects",
    "apiserver_resource_objects",
    "apiserver_storage_objects",
    "etcd_object_counts",
    by=BY_RESOURCE,
    keep=160.0,
)
APISERVER_CACHE_REVISION = _number(
    "apiserver_cache_revision",
    "apiserver_watch_cache_resource_version",
    by="group resource",
    keep=120.0,
)
APISERVER_CACHE_WAIT = _durations("apiserver_cache_wait", "apiserver_watch_cache_read_wait_seconds")
APISERVER_CACHE_READS = _counter(
    "apiserver_cache_reads", "apiserver_watch_cache_consistent_read_total", by="fallback"
)
APISERVER_CACHE_CHECKS = _counter(
    "apiserver_cache_checks", "apiserver_storage_consistency_checks_total", by="status"
)
APISERVER_LISTED_OBJECTS = _counter(
    "apiserver_listed_objects",
    "apiserver_storage_list_fetched_objects_total",
    by="group resource",
    unless=(("storage", "watchcache"),),
    sparse=True,
    keep=120.0,
)
APISERVER_FLOW_SECONDS = _metric(
    SECONDS_TOTAL,
    "apiserver_flow_seconds",
    "apiserver_flowcontrol_request_execution_seconds_sum",
    by="flow_schema",
    unless=(("type", "watch"),),
    keep=120.0,
)
APISERVER_START = _metric(TIME, "apiserver_start", "process_start_time_seconds")
APISERVER_SCRAPE = _metric(SECONDS, "apiserver_scrape")
BY_METRIC, SECONDARY_SIGNALS = by_metric(
    s for s in TABLE.values() if s.read_by is SourceName.APISERVER
)

# --- the files of a control-plane node -----------------------------------------------------------
APISERVER_CERTIFICATE = declare(
    SourceName.APISERVER_CERTIFICATE, FACT, "apiserver_certificate", by="file", keep=7200.0
)

# --- backups -------------------------------------------------------------------------------------
BACKUP = declare(SourceName.BACKUP, FACT, "backup")
