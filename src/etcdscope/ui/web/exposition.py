"""The agent's ``/metrics``: verdicts and incidents of all clusters, and the agent's own health."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import get_args

from prometheus_client import PROCESS_COLLECTOR
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    InfoMetricFamily,
    Metric,
)
from prometheus_client.registry import Collector

from etcdscope import __version__
from etcdscope.core.detect.facts.database import first_quota_forecast
from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Incident, Level, Verdict
from etcdscope.model.signal import (
    CERTIFICATE_END,
    LOOP_LAG,
    SINK_DROPPED,
    SINK_FAILING,
    STORE_FAILING,
    Signal,
)
from etcdscope.model.text.printable import replace_unprintable
from etcdscope.model.vitals import VitalState

Rows = Iterable[tuple[tuple[str, ...], float]]
# By the cluster's name: the seconds by service and state, and the target.
Availabilities = Mapping[str, tuple[Mapping[tuple[str, str], float], float | None]]


def exposition(
    states: Mapping[str, State], accept: str = "", availability: Availabilities | None = None
) -> tuple[bytes, str]:
    """Return the metrics and their content type: OpenMetrics if ``accept`` asks for it.

    ``states``: by the cluster's name.
    """
    encode, content_type = choose_encoder(accept)
    return encode(_Agent(states, availability or {})), content_type


@dataclass(frozen=True, slots=True)
class _Agent(Collector):
    """All clusters at one moment."""

    states: Mapping[str, State]
    availability: Availabilities

    def collect(self) -> Iterator[Metric]:
        yield InfoMetricFamily(
            "etcdscope_build", "Version of this agent.", value={"version": __version__}
        )
        yield from _verdicts(self.states)
        yield from _members({name: s.verdict for name, s in self.states.items() if s.verdict})
        yield from _backups(self.states)
        yield from _deadlines(self.states)
        yield from _availability(self.availability)
        yield _gauge(
            "etcdscope_incident_open",
            "1 for each open incident.",
            ("cluster", "cause", "severity", "subject"),
            (
                ((name, i.cause, str(i.severity), _subject(i)), 1.0)
                for name, state in self.states.items()
                for i in state.incidents
            ),
        )
        yield _gauge(
            "etcdscope_incident_accepted",
            "1 for each open incident that the configuration accepts.",
            ("cluster", "cause", "severity", "subject"),
            (
                ((name, i.cause, str(i.severity), _subject(i)), 1.0)
                for name, state in self.states.items()
                for i in state.incidents
                if i.accepted
            ),
        )
        yield from _own_health(self.states.values())
        yield _dropped(self.states.values())
        yield from PROCESS_COLLECTOR.collect()


def _verdicts(states: Mapping[str, State]) -> Iterator[Metric]:
    verdicts = {name: s.verdict or Verdict(Level.UNKNOWN, "") for name, s in states.items()}
    yield _gauge(
        "etcdscope_verdict",
        "1 for the current verdict, 0 for the others.",
        ("cluster", "verdict"),
        (
            ((name, level.value), float(level is verdict.level))
            for name, verdict in verdicts.items()
            for level in Level
        ),
    )
    yield _gauge(
        "etcdscope_vital_sign",
        "1 for the current state of a vital sign, 0 for the others.",
        ("cluster", "sign", "state"),
        (
            ((name, sign.name, state), float(state == sign.state))
            for name, verdict in verdicts.items()
            for sign in verdict.vital_signs
            for state in get_args(VitalState)
        ),
    )
    yield _gauge(
        "etcdscope_cluster_info",
        "Always 1; the labels hold the cluster's id and version.",
        ("cluster", "cluster_id", "version"),
        (((name, v.cluster, v.version), 1.0) for name, v in verdicts.items() if v.version),
    )
    yield _gauge(
        "etcdscope_margin",
        "How many more voters can fail; negative: no quorum.",
        ("cluster",),
        (((name,), v.margin) for name, v in verdicts.items() if v.margin is not None),
    )
    yield _gauge(
        "etcdscope_blind_spots",
        "Number of blind spots: data that is missing.",
        ("cluster",),
        (((name,), len(state.blind)) for name, state in states.items()),
    )
    yield _gauge(
        "etcdscope_last_evaluation_timestamp_seconds",
        "When the agent last evaluated the cluster; 0: not yet.",
        ("cluster",),
        (((name,), max(state.evaluated_at, 0.0)) for name, state in states.items()),
    )


def _members(verdicts: Mapping[str, Verdict]) -> Iterator[Metric]:
    labels = ("cluster", "member", "member_id")
    members = [((name, m.name, m.id), m, v) for name, v in verdicts.items() for m in v.members]
    yield _gauge(
        "etcdscope_member_reachable",
        "1 if the member responds to this agent.",
        labels,
        ((values, float(member.reachable)) for values, member, _ in members),
    )
    yield _gauge(
        "etcdscope_member_is_leader",
        "1 for the member that leads the cluster.",
        labels,
        ((values, float(member.id == verdict.leader)) for values, member, verdict in members),
    )
    yield _gauge(
        "etcdscope_member_info",
        "Always 1; the labels hold the member's version.",
        (*labels, "version"),
        (((*values, member.version), 1.0) for values, member, _ in members if member.version),
    )


def _backups(states: Mapping[str, State]) -> Iterator[Metric]:
    backups = {
        name: s.verdict.backup for name, s in states.items() if s.verdict and s.verdict.backup
    }
    yield _gauge(
        "etcdscope_backup_monitored",
        "1 if the agent checks backup files or CronJobs of the cluster.",
        ("cluster",),
        (((name,), float(one.state != "not-monitored")) for name, one in backups.items()),
    )
    yield _gauge(
        "etcdscope_backup_last_good_timestamp_seconds",
        "When the last good backup was saved; 0: there is none.",
        ("cluster",),
        (
            ((name,), one.last_good_at or 0.0)
            for name, one in backups.items()
            if one.state in ("found", "none")
        ),
    )


def _deadlines(states: Mapping[str, State]) -> Iterator[Metric]:
    windows = {name: state.window for name, state in states.items()}
    members = [(name, window, one) for name, window in windows.items() for one in window.members]
    yield _gauge(
        "etcdscope_quota_full_in_seconds",
        "Time until the first member reaches its quota; absent while no trend leads there.",
        ("cluster",),
        (
            ((name,), first.likely)
            for name, window in windows.items()
            if (first := first_quota_forecast(window))
        ),
    )
    yield _gauge(
        "etcdscope_certificate_expires_in_seconds",
        "Time until a certificate expires; negative: it has expired.",
        ("cluster", "member", "member_id", "port"),
        (
            ((name, member.label, member.id, port), end - window.now)
            for name, window, member in members
            for port in window.keys(member.id, CERTIFICATE_END)
            if (end := window.number(member.id, CERTIFICATE_END, port)) is not None
        ),
    )


def _availability(clusters: Availabilities) -> Iterator[Metric]:
    seconds = CounterMetricFamily(
        "etcdscope_service_seconds_total",
        "Time in which etcd or Kubernetes was available, unavailable or not observed.",
        labels=("cluster", "service", "state"),
    )
    yield _with_series(
        seconds,
        (
            ((name, *labels), value)
            for name, (counters, _) in clusters.items()
            for labels, value in counters.items()
        ),
    )
    yield _gauge(
        "etcdscope_availability_target_ratio",
        "The configured share of each month in which changes must be saved.",
        ("cluster",),
        (((name,), target) for name, (_, target) in clusters.items() if target),
    )


def _subject(incident: Incident) -> str:
    """Return the label ``subject``: m1, m1 → m2, cluster."""
    subject, names = incident.subject, incident.names
    ends = (names.get(end, end) for end in (subject.name, subject.to) if end)
    return " → ".join(ends) or subject.kind


def _own_health(states: Iterable[State]) -> Iterator[Metric]:
    """Yield what every cluster's window holds about the agent itself: the worst counts."""
    states = tuple(states)
    yield _gauge(
        "etcdscope_loop_lag_seconds",
        "How late the agent's event loop woke up.",
        (),
        _worst(states, LOOP_LAG),
    )
    yield _gauge(
        "etcdscope_sink_failing_seconds",
        "For how long a receiver has not accepted notifications; 0: it accepts them.",
        ("sink",),
        _worst(states, SINK_FAILING),
    )
    yield _gauge(
        "etcdscope_store_failing_seconds",
        "For how long the agent could not write its history; 0: it writes.",
        (),
        _worst(states, STORE_FAILING),
    )


def _dropped(states: Iterable[State]) -> Metric:
    family = CounterMetricFamily(
        "etcdscope_sink_dropped_total",
        "Notifications that a receiver will never get.",
        labels=("sink",),
    )
    return _with_series(family, _worst(states, SINK_DROPPED))


def _worst(states: Iterable[State], signal: Signal) -> Rows:
    """Return the signal's highest value, by what it is about."""
    worst: dict[tuple[str, ...], float] = {}
    for window in (state.window for state in states):
        for key in window.keys("", signal):
            value = window.number("", signal, key)
            if value is not None:
                labels = (key,) if key else ()
                worst[labels] = max(value, worst.get(labels, value))
    return worst.items()


def _gauge(name: str, help_text: str, labels: tuple[str, ...], rows: Rows) -> Metric:
    return _with_series(GaugeMetricFamily(name, help_text, labels=labels), rows)


def _with_series(family: GaugeMetricFamily | CounterMetricFamily, rows: Rows) -> Metric:
    """Add each series once: Prometheus rejects a whole scrape because of one duplicate."""
    for labels, value in dict(rows).items():
        # People read it with curl.
        family.add_metric([replace_unprintable(label) for label in labels], value)
    return family
