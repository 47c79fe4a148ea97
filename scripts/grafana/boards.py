"""The four dashboards: all clusters, one cluster, one member, and what fills the database."""

from typing import Final

from grafana_foundation_sdk.builders import (
    common,
    dashboard,
    stat,
    statetimeline,
    table,
    timeseries,
)
from grafana_foundation_sdk.models.common import BigValueTextMode, VisibilityMode
from grafana_foundation_sdk.models.dashboard import (
    DataTransformerConfig,
    DynamicConfigValue,
    ValueMap,
    ValueMappingResult,
)
from grafana_foundation_sdk.models.prometheus import PromQueryFormat

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.tools.rules.members import MemberQueries, without_replicas
from scripts.grafana.panels import (
    CLUSTER,
    GREEN,
    IDS,
    MEMBER,
    RED,
    SOURCE,
    YELLOW,
    Steps,
    board,
    chart,
    number,
    query,
    thresholds,
    variable,
)

LIMITS: Final = {detector.id: detector.limits.values for detector in DETECTORS}
ETCD: Final = 'job=~"$jobs"'
BY: Final = ", ".join(IDS)
OVER: Final = "[$__rate_interval]"
FULL: Final = ((None, GREEN), (0.8, YELLOW), (0.95, RED))
SPARE: Final = ((None, RED), (0.0, YELLOW), (1.0, GREEN))
NONE: Final = ((None, GREEN), (1.0, RED))


def _full(of: str) -> str:
    return (
        f"etcd_mvcc_db_total_size_in_bytes{{{of}}} / (etcd_server_quota_backend_bytes{{{of}}} > 0)"
    )


def _spare(of: str) -> str:
    """Return how many more members can fail before etcd refuses writes."""
    members = MemberQueries(of, BY)
    return f"{members.total('up')} - floor({members.size()} / 2) - 1"


def _down(of: str) -> str:
    members = MemberQueries(of, BY)
    return f"{members.size()} - {members.total('up')}"


def _leaders(of: str) -> str:
    return MemberQueries(of, BY).total("etcd_server_is_leader")


def _rate(series: str) -> str:
    return without_replicas(f"rate({series}{OVER})")


def _quantile(metric: str, of: str, quantile: float = 0.99) -> str:
    return f"histogram_quantile({quantile}, rate({metric}_bucket{{{of}}}{OVER}))"


# --- all clusters ----------------------------------------------------------------------------

# Columns of the table: title, query, unit, and from which value on a cell has which colour.
COLUMNS: Final[tuple[tuple[str, str, str, Steps], ...]] = (
    ("Members", MemberQueries(ETCD, BY).size(), "short", ((None, "text"),)),
    ("Down", _down(ETCD), "short",
     ((None, GREEN), (1.0, YELLOW), (2.0, RED))),
    ("Can lose", _spare(ETCD), "short", SPARE),
    ("Leaders", _leaders(ETCD), "short",
     ((None, RED), (1.0, GREEN), (2.0, RED))),
    ("Elections, 1 h",
     f"max by ({BY}) (increase(etcd_server_leader_changes_seen_total{{{ETCD}}}[1h]))", "short",
     ((None, GREEN), (5.0, YELLOW))),
    ("Quota used", f"max by ({BY}) ({_full(ETCD)})", "percentunit", FULL),
    ("WAL fsync p99",
     f"max by ({BY}) ({_quantile('etcd_disk_wal_fsync_duration_seconds', ETCD)})", "s",
     ((None, GREEN), (0.01, YELLOW), (LIMITS["wal-fsync-slow"]["warning"], RED))),
)  # fmt: skip


def fleet() -> dashboard.Dashboard:
    """Return the dashboard of all clusters; a row leads to its cluster."""
    leaderless = f"count(max by ({BY}) (etcd_server_has_leader{{{ETCD}}}) == 0) or vector(0)"
    fragile = f"count(({_spare(ETCD)}) <= 0) or vector(0)"
    full = f"count(max by ({BY}) ({_full(ETCD)}) > 0.8) or vector(0)"
    jobs = dashboard.TextBoxVariable("jobs").label("Jobs, as a pattern").default_value(".*etcd.*")
    return (
        board("fleet", "etcd / all clusters", "Every etcd that this Prometheus scrapes.")
        .with_variable(jobs)
        .with_panel(number("Clusters", f"count(count by ({BY}) (up{{{ETCD}}}))", ((None, "blue"),)))
        .with_panel(number("Without a leader", leaderless, NONE, cause="leader-missing"))
        .with_panel(number("Cannot lose a member", fragile, NONE, cause="quorum-margin-zero"))
        .with_panel(number("Over 80 % of the quota", full, NONE, cause="quota-near"))
        .with_panel(_clusters())
    )


def _clusters() -> table.Panel:
    variables = "&".join(f"var-{name}=${{__data.fields.{name}}}" for name in IDS)
    link = {"title": "Show the cluster", "url": f"/d/etcdscope-cluster?{variables}"}
    panel = table.Panel().title("Clusters").datasource(SOURCE).height(20).span(24)
    titles = {}
    for letter, (title, expr, unit, steps) in zip("ABCDEFG", COLUMNS, strict=True):
        titles[f"Value #{letter}"] = title
        cells = query(expr).instant().format(PromQueryFormat.TABLE).ref_id(letter)
        panel = panel.with_target(cells).override_by_name(
            title,
            [
                DynamicConfigValue("unit", unit),
                DynamicConfigValue("thresholds", thresholds(steps).build()),
                DynamicConfigValue("custom.cellOptions", {"type": "color-text"}),
            ],
        )
    for name in IDS:
        panel = panel.override_by_name(name, [DynamicConfigValue("links", [link])])
    named = {"renameByName": titles, "excludeByName": {"Time": True}}
    return panel.transformations([
        DataTransformerConfig(id_val="merge", options={}),
        DataTransformerConfig(id_val="organize", options=named),
    ]).sort_by([common.TableSortByFieldState().display_name("Can lose")])  # fmt: skip


# --- one cluster -----------------------------------------------------------------------------


def cluster() -> dashboard.Dashboard:
    """Return the dashboard of one cluster, its members side by side."""
    elections = f"max(increase(etcd_server_leader_changes_seen_total{{{CLUSTER}}}[1h]))"
    found = _of_cluster("cluster", "etcd / cluster", "One cluster: quorum, disks, network, load.")
    for panel in (
        number("Leaders", _leaders(CLUSTER),
               ((None, RED), (1.0, GREEN), (2.0, RED)), cause="leader-missing"),
        number("Members down", _down(CLUSTER),
               ((None, GREEN), (1.0, YELLOW), (2.0, RED)), cause="member-down"),
        number("Members that can still fail", _spare(CLUSTER), SPARE, cause="quorum-margin-zero"),
        number("Quota used", f"max({_full(CLUSTER)})", FULL, unit="percentunit",
               cause="quota-near"),
        number("Elections in 1 h", elections, ((None, GREEN), (5.0, YELLOW)),
               cause="leader-flapping"),
        _versions(),
    ):  # fmt: skip
        found = found.with_panel(panel)
    found = found.with_panel(_roles())
    for lines in (*_storage(CLUSTER), *_requests(CLUSTER), *_raft(CLUSTER), *_process(CLUSTER)):
        found = found.with_panel(lines)
    return found


def _of_cluster(name: str, title: str, about: str) -> dashboard.Dashboard:
    found = board(name, title, about)
    for position, label in enumerate(IDS):
        found = found.with_variable(variable(label, "etcd_server_has_leader", *IDS[:position]))
    firing = f'ALERTS{{alertname=~"[Ee]tcd.+", alertstate="firing", {CLUSTER}}}'
    # The agent and Prometheus may call a cluster differently; the ids of its members are the same.
    ids = f"last_over_time(etcd_server_id{{{CLUSTER}}}[1d])"
    incidents = (
        "etcdscope_history_incident and on (cluster)"
        " (last_over_time(etcdscope_history_db_bytes[1d])"
        f' and on (member) label_replace({ids}, "member", "$1", "server_id", "(.+)"))'
    )
    return found.annotation(_annotation("Alerts", firing, RED)).annotation(
        _annotation("Incidents of etcdscope", incidents, "purple")
    )


def _annotation(name: str, expr: str, colour: str) -> dashboard.AnnotationQuery:
    marks = dashboard.AnnotationQuery().name(name).expr(expr).icon_color(colour)
    return marks.datasource(SOURCE).enable(enable=True)


def _versions() -> stat.Panel:
    expr = f"count by (server_version) (etcd_server_version{{{CLUSTER}}})"
    panel = number("Version", expr, ((None, "blue"),), cause="version-skew")
    versions = query(expr, "{{server_version}}").instant()
    return panel.targets([versions]).text_mode(BigValueTextMode.NAME)


def _roles() -> statetimeline.Panel:
    roles = {"0": ("no leader", RED), "1": ("follower", "blue"), "2": ("leader", GREEN)}
    texts = {value: ValueMappingResult(text=t, color=c) for value, (t, c) in roles.items()}
    return (
        statetimeline.Panel()
        .title("Roles")
        .description("A gap: Prometheus could not scrape the member.")
        .datasource(SOURCE)
        .with_target(
            query(f"etcd_server_has_leader{{{CLUSTER}}} + etcd_server_is_leader{{{CLUSTER}}}")
        )
        .mappings([ValueMap(options=texts)])
        .show_value(VisibilityMode.NEVER)
        .height(6)
        .span(24)
    )


# --- one member ------------------------------------------------------------------------------


def member() -> dashboard.Dashboard:
    """Return the dashboard of one member and its links to the others."""
    found = _of_cluster("member", "etcd / member", "One member: disk, peers, clients, process.")
    found = found.with_variable(variable("instance", "etcd_server_has_leader", *IDS))
    for panel in (
        *_storage(MEMBER),
        *_links(),
        *_requests(MEMBER),
        *_raft(MEMBER),
        *_process(MEMBER),
    ):
        found = found.with_panel(panel)
    return found


def _storage(of: str) -> tuple[timeseries.Panel, ...]:
    fsync, commit = (
        "etcd_disk_wal_fsync_duration_seconds",
        "etcd_disk_backend_commit_duration_seconds",
    )
    return (
        chart(
            "WAL fsync, p99", query(_quantile(fsync, of)), unit="s",
            limit=LIMITS["wal-fsync-slow"]["warning"], cause="wal-fsync-slow",
            about="Every write waits for it. A good disk needs less than 10 ms.",
        ),
        chart(
            "Backend commit, p99", query(_quantile(commit, of)), unit="s",
            limit=LIMITS["backend-commit-slow"]["warning"], cause="backend-commit-slow",
        ),
        chart(
            "Database",
            query(f"etcd_mvcc_db_total_size_in_bytes{{{of}}}", "{{instance}} file"),
            query(f"etcd_mvcc_db_total_size_in_use_in_bytes{{{of}}}", "{{instance}} in use"),
            query(f"min(etcd_server_quota_backend_bytes{{{of}}})", "quota"),
            unit="bytes", cause="quota-near",
            about="Defragmentation returns the difference between file and use.",
        ),
    )  # fmt: skip


def _requests(of: str) -> tuple[timeseries.Panel, ...]:
    unary = f'{of}, grpc_type="unary"'
    codes = "Canceled|DataLoss|DeadlineExceeded|Internal|ResourceExhausted|Unavailable|Unknown"
    failed = f'{unary}, grpc_code=~"{codes}"'
    started = _rate(f"grpc_server_started_total{{{unary}}}")
    handled = _rate(f"grpc_server_handled_total{{{failed}}}")
    return (
        chart(
            "Requests",
            query(f"sum by (grpc_method) ({started}) > 0", "{{grpc_method}}"),
            unit="reqps",
        ),
        chart(
            "Failed requests",
            query(f"sum by (grpc_method, grpc_code) ({handled})", "{{grpc_method}} {{grpc_code}}"),
            unit="reqps", cause="errors-rising",
        ),
        chart("Watches", query(f"etcd_debugging_mvcc_watcher_total{{{of}}}"),
              cause="watchers-slow"),
    )  # fmt: skip


def _raft(of: str) -> tuple[timeseries.Panel, ...]:
    committed, applied = (
        f"etcd_server_proposals_{one}_total{{{of}}}" for one in ("committed", "applied")
    )
    return (
        chart("Writes", query(f"rate({committed}{OVER})"), unit="wps",
              about="Entries that raft has committed: writes, lease renewals, elections."),
        chart("Writes that wait", query(f"etcd_server_proposals_pending{{{of}}}"),
              limit=LIMITS["proposals-piling"]["pending"], cause="proposals-piling"),
        chart("Committed, not applied", query(f"{committed} - {applied}"),
              limit=LIMITS["apply-lag"]["warning"], cause="apply-lag"),
    )  # fmt: skip


def _process(of: str) -> tuple[timeseries.Panel, ...]:
    return (
        chart("CPU", query(f"rate(process_cpu_seconds_total{{{of}}}{OVER})"), unit="short",
              about="Cores in use.", cause="cpu-starved"),
        chart("Memory", query(f"process_resident_memory_bytes{{{of}}}"), unit="bytes",
              cause="memory-exhausted"),
        chart("File descriptors", query(f"process_open_fds{{{of}}} / process_max_fds{{{of}}}"),
              unit="percentunit", limit=LIMITS["file-descriptors-exhausted"]["share"],
              cause="file-descriptors-exhausted"),
    )  # fmt: skip


def _links() -> tuple[timeseries.Panel, ...]:
    rtt = "etcd_network_peer_round_trip_time_seconds"
    return (
        chart("Round trip to peers, p90", query(_quantile(rtt, MEMBER, 0.9), "to {{To}}"),
              unit="s", cause="link-slow", about="etcd measures it every 30 seconds."),
        chart("Sent to peers", query(f"rate(etcd_network_peer_sent_bytes_total{{{MEMBER}}}{OVER})",
              "to {{To}}"), unit="Bps", cause="link-saturated"),
        chart("Connected peers", query(f"etcd_network_active_peers{{{MEMBER}}}", "{{Remote}}"),
              cause="link-one-way", about="1: a connection is open; 0: it is lost."),
    )  # fmt: skip


# --- what fills the database -----------------------------------------------------------------


def registry() -> dashboard.Dashboard:
    """Return the dashboard of what Kubernetes stores in etcd, from the API servers' metrics."""
    found = board("registry", "etcd / what Kubernetes stores", "From the API servers' metrics.")
    for position, label in enumerate(IDS):
        found = found.with_variable(
            variable(label, "etcd_request_duration_seconds_count", *IDS[:position])
        )
    # Kubernetes 1.34 has renamed the metric.
    objects = f"(apiserver_resource_objects{{{CLUSTER}}} or apiserver_storage_objects{{{CLUSTER}}})"
    seconds, of = "etcd_request_duration_seconds", "{{group}} {{resource}}"
    slowest = f"sum by (le, operation) (rate({seconds}_bucket{{{CLUSTER}}}{OVER}))"
    busiest = f"sum by (group, resource) ({_rate(f'{seconds}_count{{{CLUSTER}}}')})"
    for panel in (
        chart("Objects", query(f"topk(15, max by (group, resource) {objects})", of),
              cause="registry-growing"),
        chart("Growth in the shown time",
              query("topk(15, max by (group, resource) (delta(apiserver_resource_objects"
                    f"{{{CLUSTER}}}[$__range]) or delta(apiserver_storage_objects{{{CLUSTER}}}"
                    "[$__range])))", of), cause="registry-growing"),
        chart("Database, as the API servers see it",
              query(f"max by (storage_cluster_id) (apiserver_storage_size_bytes{{{CLUSTER}}})",
                    "{{storage_cluster_id}}"), unit="bytes", cause="apiserver-view-differs"),
        chart("Requests to etcd, p99",
              query(f"histogram_quantile(0.99, {slowest})", "{{operation}}"), unit="s",
              limit=LIMITS["apiserver-etcd-slow"]["warning"], cause="apiserver-etcd-slow"),
        chart("Requests to etcd", query(f"topk(15, {busiest})", of), unit="reqps",
              cause="write-hotspot"),
    ):  # fmt: skip
        found = found.with_panel(panel)
    return found


BOARDS: Final = {"fleet": fleet, "cluster": cluster, "member": member, "registry": registry}
