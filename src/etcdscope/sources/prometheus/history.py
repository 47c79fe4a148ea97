"""Discovers etcd clusters in Prometheus, and converts their stored series into readings.

A reading holds the values of one scrape of one member, in the form that the detectors use.
"""

import re
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.model.knowledge.grpc_codes import BY_METRIC_NAME
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    GRPC_HANDLED,
    PEER_SENT_BYTES,
    SCRAPED,
    SERVER_ID,
    SERVER_VERSION,
    TXN_APPLIES,
    UP,
    Kind,
)
from etcdscope.prometheus.client import MAX_BYTES, PrometheusClient, Series, quoted
from etcdscope.prometheus.errors import PrometheusError
from etcdscope.sources.prometheus.clusters import (
    PEER_LABELS,
    ScrapedCluster,
    Target,
    group_into_clusters,
)
from etcdscope.sources.prometheus.native_histograms import WITH_QUANTILES, as_classic
from etcdscope.sources.prometheus.scrapes import Scrape, Scrapes, merge_scrapes

Labels = frozenset[tuple[str, str]]

# One hour of three members is 150,000 samples. Servers reject queries above about 50 million.
SPAN_SECONDS: Final = 3600.0
MIN_SPAN_SECONDS: Final = 300.0
# A dead member has only the `up` series, so its id is looked up in the preceding day.
_LOOKBACK: Final = "[1d:5m]"
# Each member has 850 gRPC series, and all but a few are always 0. Only the non-zero ones are read.
# The query that finds them covers this many targets at a time.
_TARGETS_PER_GRPC_QUERY: Final = 100
# etcd has 50 methods, but a member could export any number. Only the most called ones are read.
_MAX_GRPC_METHODS: Final = 100
_IDENTIFIER: Final = re.compile(r"[a-zA-Z_]\w{0,63}", re.ASCII)
# The limit on the member ids, and on the peer ids, of one target.
_MAX_IDS: Final = 32
_BUCKET_METRICS: Final = [f"{name}_bucket" for name in WITH_QUANTILES]
_NATIVE_HISTOGRAM_METRICS: Final = [
    name for name, signal in SCRAPED.items() if signal.kind is Kind.HISTOGRAM
]


class Scope(Struct, frozen=True):
    """The user's selection of series.

    ``selector`` has label matchers such as ``job="etcd"``. ``label`` is the label that holds the
    cluster name.
    """

    selector: str = ""
    label: str = ""

    @property
    def matchers(self) -> str:
        return self.selector.strip().removeprefix("{").removesuffix("}").strip(" ,")


class Span(Struct, frozen=True):
    """The ordered readings of a time range that ends at ``until``.

    ``interval``: the scrape interval in seconds, or 0 if unknown.
    ``cluster``: set only if the cluster's targets have changed.
    ``delay``: the ingestion delay in seconds.
    ``warning``: the reason why the response may lack series.
    """

    until: float
    interval: float
    readings: Sequence[Reading]
    cluster: ScrapedCluster | None = None
    delay: float = 0.0
    warning: str = ""

    @classmethod
    def of(
        cls, target_scrapes: Sequence[tuple[Target, Sequence[Scrapes]]], until: float, *, last: bool
    ) -> "Span":
        """Merge the scrapes of all targets. If ``last``, an incomplete final scrape is dropped."""
        readings: list[Reading] = []
        for target, label_sets in target_scrapes:
            scrapes = merge_scrapes(target.instance, label_sets)
            if last:
                scrapes = scrapes[: max(len(Scrape.without_unfinished(scrapes)), len(scrapes) - 1)]
            readings += (scrape.reading for scrape in scrapes)
        intervals = (label_sets[0].interval for _, label_sets in target_scrapes if label_sets)
        interval = float(round(max(intervals, default=0.0)))
        return cls(until, interval, sorted(readings, key=lambda r: r.ended))


class PrometheusHistory:
    """Queries Prometheus for clusters and their scrapes. Errors: PrometheusError."""

    def __init__(self, client: PrometheusClient, scope: Scope) -> None:
        self._client = client
        self._scope = scope

    def take_warning(self) -> str:
        """Return the warning of any partial response since the last call, or an empty string."""
        return self._client.take_warning()

    async def clusters(self, start: float, end: float) -> tuple[ScrapedCluster, ...]:
        """Return the clusters scraped in a time range, including members that died before it."""
        span = f"[{max(end - start, 1.0):.0f}s]"
        selector = f"{{{self._scope.matchers}}}"
        ids = f"{SERVER_ID}{selector}"
        query = f"count_over_time({ids}{span}) or count_over_time({ids}{_LOOKBACK})"
        scraped = await self._client.query(query, end)
        peers: Sequence[Series] = ()
        for signal in (ACTIVE_PEERS, PEER_SENT_BYTES):
            metric = f"{signal.metrics[0]}{selector}"
            query = f"max_over_time({metric}{span}) > 0 or max_over_time({metric}{_LOOKBACK}) > 0"
            if peers := await self._client.query(query, end):
                break
        if not scraped:
            return ()
        jobs = _any_of("job", {metric.metric.get("job", "") for metric in scraped})
        up = f"{UP}{{{jobs},{self._scope.matchers}}}"
        query = f"count_over_time({up}{span}) or count_over_time({up}{_LOOKBACK})"
        up_series = await self._client.query(query, end)
        return group_into_clusters(_targets(up_series, scraped, peers), self._scope.label)

    async def readings(
        self, cluster: ScrapedCluster, start: float, end: float, span: float = SPAN_SECONDS
    ) -> AsyncIterator[Span]:
        """Yield consecutive spans, halving their length whenever a query is too large."""
        grpc_matchers = await self.grpc_matchers(cluster.targets, start, end)
        while start < end:
            until = min(start + span, end)
            try:
                scrapes = await self.scrapes(cluster.targets, start, until, grpc_matchers)
            except PrometheusError as error:
                if not error.too_much or span <= MIN_SPAN_SECONDS:
                    raise
                span /= 2
                continue
            yield replace(Span.of(scrapes, until, last=until == end), warning=self.take_warning())
            start = until

    async def scrapes(
        self,
        targets: Sequence[Target],
        start: float,
        end: float,
        grpc_matchers: str,
        max_bytes: int = MAX_BYTES,
    ) -> list[tuple[Target, list[Scrapes]]]:
        """Return the scrapes of each target in (``start``, ``end``], by label set.

        ``max_bytes`` limits the response size per label set.
        """
        selector = _selector(targets)
        # A range selector includes samples at its exact start, which belong to the previous span.
        time_range = f"[{round((end - start) * 1000) - 1}ms]"
        label_sets = sum(len(target.label_sets) for target in targets)
        series: list[Series] = []
        for names in (f"{_METRIC_MATCHERS},{grpc_matchers}", _HISTOGRAMS):
            query = f"{{{names},{selector}}}{time_range}"
            series += await self._client.query(query, end, max_bytes * label_sets)
        by_instance: defaultdict[str, list[Series]] = defaultdict(list)
        for item in as_classic(series):
            # Drop out-of-range samples, because evaluation covers all time since the first one.
            if item.metric.get("__name__") == UP:
                item.values[:] = sorted(
                    v for v in item.values if start - MIN_SPAN_SECONDS < v[0] < end + 1
                )
            by_instance[item.metric.get("instance", "")].append(item)
        return [(target, _by_label_set(target, by_instance)) for target in targets]

    async def grpc_matchers(self, targets: Sequence[Target], start: float, end: float) -> str:
        """Return matchers for the gRPC methods and codes that have non-zero counters."""
        # Snapshot/OK is read even if it is 0, to distinguish an idle member from dropped series.
        methods, codes = {"Snapshot": inf, "": inf}, {"", "OK"}
        for first in range(0, len(targets), _TARGETS_PER_GRPC_QUERY):
            selector = _selector(targets[first : first + _TARGETS_PER_GRPC_QUERY])
            query = (
                f"sum by (grpc_method, grpc_code) (last_over_time({GRPC_HANDLED.metrics[0]}"
                f"{{{selector}}}[{max(end - start, 1.0):.0f}s])) > 0"
            )
            for series in await self._client.query(query, end):
                method, code = (
                    series.metric.get(f"grpc_{name}", "") for name in ("method", "code")
                )
                if _IDENTIFIER.fullmatch(method) and code in BY_METRIC_NAME and series.value:
                    methods[method] = max(methods.get(method, 0.0), series.value[1])
                    codes.add(code)
        most_called = sorted(methods, key=lambda method: -methods[method])[:_MAX_GRPC_METHODS]
        return f"{_any_of('grpc_method', most_called)},{_any_of('grpc_code', codes)}"


def _by_label_set(target: Target, by_instance: Mapping[str, Sequence[Series]]) -> list[Scrapes]:
    """Group the target's series by their ``up`` series, since relabelling starts new series."""
    by_labels: dict[Labels, Scrapes] = {}
    for labels in target.label_sets:
        instance = labels.get("instance", "")
        matching = [s for s in by_instance.get(instance, ()) if labels.items() <= s.metric.items()]
        up_series = [_labels(series) for series in matching if series.metric.get("__name__") == UP]
        for up in up_series:
            if up not in by_labels:
                by_labels[up] = Scrapes(
                    instance,
                    matching if len(up_series) == 1 else _series_of(up, up_series, matching),
                )
    return [*by_labels.values()]


def _series_of(up: Labels, up_series: Sequence[Labels], series: Sequence[Series]) -> list[Series]:
    more_specific = [other for other in up_series if other > up]
    labelled = ((item, _labels(item)) for item in series)
    return [
        item
        for item, series_labels in labelled
        if up <= series_labels and not any(o <= series_labels for o in more_specific)
    ]


def _labels(series: Series) -> Labels:
    return frozenset(pair for pair in series.metric.items() if pair[0] != "__name__")


def _any_of(label: str, values: Iterable[str]) -> str:
    return f"{label}=~{quoted('|'.join(re.escape(value) for value in sorted(values)))}"


def _metric_matchers() -> str:
    """Return matchers for all series but those in ``_HISTOGRAMS``."""
    names = [UP, SERVER_ID, SERVER_VERSION]
    for name, signal in SCRAPED.items():
        if signal.kind is Kind.HISTOGRAM:
            names += {f"{name}_bucket", f"{name}_sum"} - {*_BUCKET_METRICS}
        else:
            names.append(name)
    return ",".join((_any_of("__name__", names), _any_of("le", ("", "+Inf")), _OPERATIONS))


_OPERATIONS: Final = _any_of("op", {"", *(value for _, value in TXN_APPLIES.where)})
_METRIC_MATCHERS: Final = _metric_matchers()
_HISTOGRAMS: Final = (
    f"{_any_of('__name__', _BUCKET_METRICS + _NATIVE_HISTOGRAM_METRICS)},{_OPERATIONS}"
)


def _selector(targets: Sequence[Target]) -> str:
    """Return matchers for the targets: the labels that they share, and their instances."""
    first, *others = label_sets = [labels for target in targets for labels in target.label_sets]
    shared = {
        name: value
        for name, value in first.items()
        if name != "instance"
        and _IDENTIFIER.fullmatch(name)
        and all(other.get(name) == value for other in others)
    }
    matchers = [f"{name}={quoted(value)}" for name, value in sorted(shared.items())]
    return ",".join(
        [*matchers, _any_of("instance", {labels.get("instance", "") for labels in label_sets})]
    )


def _targets(
    up_series: Sequence[Series], scraped: Sequence[Series], peers: Sequence[Series]
) -> list[Target]:
    """Return each target with the member and peer ids seen there.

    Target labels come from ``up``, which Prometheus writes itself. A member could add any label to
    its own series.
    """
    by_instance: defaultdict[str, list[Labels]] = defaultdict(list)
    for up in sorted(up_series, key=lambda up: len(up.metric)):
        by_instance[up.metric.get("instance", "")].append(_labels(up))

    def labels_of(series: Series) -> Labels:
        series_labels = frozenset(series.metric.items())
        return next(
            filter(series_labels.issuperset, by_instance[series.metric.get("instance", "")]),
            frozenset(),
        )

    targets: dict[Labels, Target] = {}
    for series in scraped:
        key = labels_of(series)
        known = targets.get(key) or Target(dict(key), scrapes=0.0)
        if key and len(known.ids) < _MAX_IDS:
            scrape_count = series.value[1] if series.value else 0.0
            ids = known.ids | {series.metric.get("server_id", "")}
            targets[key] = replace(known, ids=ids, scrapes=known.scrapes + scrape_count)
    for series in peers:
        if (target := targets.get(key := labels_of(series))) and len(target.peers) < _MAX_IDS:
            peer_ids = {series.metric[name] for name in PEER_LABELS if name in series.metric}
            targets[key] = replace(target, peers=target.peers | peer_ids)
    return list(targets.values())
