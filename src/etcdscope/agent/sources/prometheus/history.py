"""Converts the stored series of scraped clusters into readings.

A reading holds the values of one scrape of one member, in the form that the detectors use.
"""

from collections import defaultdict
from collections.abc import AsyncIterator, Iterator, Sequence
from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.native_histograms import WITH_QUANTILES, as_classic
from etcdscope.agent.sources.prometheus.scrapes import (
    Scrape,
    Scrapes,
    merge_scrapes,
    scrape_interval,
)
from etcdscope.agent.sources.prometheus.selectors import (
    IDENTIFIER,
    SplittingClient,
    any_of,
    matchers_for,
    series_labels,
)
from etcdscope.agent.sources.prometheus.targets import LabelSet, Target, TargetIndex, label_set
from etcdscope.clients.prometheus.client import MAX_BYTES, PrometheusClient, Series
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.knowledge.grpc_codes import BY_METRIC_NAME
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    GRPC_HANDLED,
    SCRAPED,
    SERVER_ID,
    SERVER_VERSION,
    TXN_APPLIES,
    UP,
    Kind,
)

# One hour of three members is 150,000 samples. Servers reject queries above about 50 million.
SPAN_SECONDS: Final = 3600.0
MIN_SPAN_SECONDS: Final = 300.0
# Scrapes that arrive later than this are too old to evaluate.
MAX_DELAY_SECONDS: Final = 300.0
# Each member has 850 gRPC series, and all but a few are always 0. Only the non-zero ones are read.
# etcd has 50 methods, but a member could export any number. Only the most called ones are read.
_MAX_GRPC_METHODS: Final = 100
_BUCKET_METRICS: Final = [f"{name}_bucket" for name in WITH_QUANTILES]
_NATIVE_HISTOGRAM_METRICS: Final = [
    name for name, signal in SCRAPED.items() if signal.kind is Kind.HISTOGRAM
]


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
        intervals = (scrape_interval(label_sets) for _, label_sets in target_scrapes)
        interval = float(round(max(intervals, default=0.0)))
        return cls(until, interval, sorted(readings, key=lambda r: r.ended))


class PrometheusHistory:
    """Queries Prometheus for the scrapes of clusters. Errors: PrometheusError."""

    def __init__(self, client: PrometheusClient) -> None:
        self._client = client
        self._splitting = SplittingClient(client)

    @property
    def client(self) -> PrometheusClient:
        return self._client

    def take_warning(self) -> str:
        """Return the warning of any partial response since the last call, or an empty string."""
        return self._client.take_warning()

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
            read = replace(Span.of(scrapes, until, last=until == end), warning=self.take_warning())
            yield await self._with_delay(cluster, read) if until == end else read
            start = until

    async def _with_delay(self, cluster: ScrapedCluster, span: Span) -> Span:
        """End the span with its last scrape if the store is behind, and the targets still exist.

        The store is behind if it has nothing newer from the same site, of whichever job.
        """
        newest = span.readings[-1].ended if span.readings else -inf
        delay = span.until - newest
        if not (span.interval and span.interval < delay <= MAX_DELAY_SECONDS):
            return span
        site = {name: value for name, value in cluster.scope.items() if name != "namespace"}
        own = matchers_for(series_labels(cluster.targets))
        query = f"max(timestamp({UP}{{{matchers_for([site])}}})) and count({UP}{{{own}}})"
        for series in await self._client.query(query, span.until):
            if series.value and series.value[1] <= newest + span.interval:
                return replace(span, until=newest + span.interval / 3, delay=delay)
        return span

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
        # A range selector includes samples at its exact start, which belong to the previous span.
        # PromQL has no empty range, and a target can be due for less than a millisecond.
        time_range = f"[{max(round((end - start) * 1000) - 1, 1)}ms]"
        label_sets = series_labels(targets)

        async def read(names: str) -> list[Series]:
            return await self._splitting.query(
                lambda matchers: f"{{{names},{matchers}}}{time_range}", label_sets, end, max_bytes
            )

        series = await read(f"{_METRIC_MATCHERS},{grpc_matchers}") + await read(_HISTOGRAMS)
        for item in series:
            # Drop out-of-range samples, because evaluation covers all time since the first one.
            if item.metric.get("__name__") == UP:
                item.values[:] = sorted(
                    v for v in item.values if start - MIN_SPAN_SECONDS < v[0] < end + 1
                )
        return [*_by_target(targets, [*as_classic(series)])]

    async def grpc_matchers(self, targets: Sequence[Target], start: float, end: float) -> str:
        """Return matchers for the gRPC methods and codes that have non-zero counters."""
        # Snapshot/OK is read even if it is 0, to distinguish an idle member from dropped series.
        methods, codes = {"Snapshot": inf, "": inf}, {"", "OK"}

        def query(matchers: str) -> str:
            return (
                f"sum by (grpc_method, grpc_code) (last_over_time({GRPC_HANDLED.metrics[0]}"
                f"{{{matchers}}}[{max(end - start, 1.0):.0f}s])) > 0"
            )

        for series in await self._splitting.query(query, series_labels(targets), end):
            method, code = (series.metric.get(f"grpc_{name}", "") for name in ("method", "code"))
            if IDENTIFIER.fullmatch(method) and code in BY_METRIC_NAME and series.value:
                methods[method] = max(methods.get(method, 0.0), series.value[1])
                codes.add(code)
        most_called = sorted(methods, key=lambda method: -methods[method])[:_MAX_GRPC_METHODS]
        return f"{any_of('grpc_method', most_called)},{any_of('grpc_code', codes)}"


def _by_target(
    targets: Sequence[Target], series: Sequence[Series]
) -> Iterator[tuple[Target, list[Scrapes]]]:
    """Yield each target's scrapes by label set. The answer may have other targets' series too."""
    scraped = {label_set(item.metric) for item in series if item.metric.get("__name__") == UP}
    index = TargetIndex(scraped.union(label_set(one) for t in targets for one in t.label_sets))
    by_labels: defaultdict[LabelSet, list[Series]] = defaultdict(list)
    for item in series:
        for key in index.targets_of(item.metric):
            by_labels[key].append(item)
    for target in targets:
        keys = map(label_set, target.label_sets)
        yield (
            target,
            [Scrapes(dict(k).get("instance", ""), by_labels[k]) for k in keys if k in scraped],
        )


def _metric_matchers() -> str:
    """Return matchers for all series but those in ``_HISTOGRAMS``."""
    names = [UP, SERVER_ID, SERVER_VERSION]
    for name, signal in SCRAPED.items():
        if signal.kind is Kind.HISTOGRAM:
            names += {f"{name}_bucket", f"{name}_sum"} - {*_BUCKET_METRICS}
        else:
            names.append(name)
    return ",".join((any_of("__name__", names), any_of("le", ("", "+Inf")), _OPERATIONS))


_OPERATIONS: Final = any_of("op", {"", *(value for _, value in TXN_APPLIES.where)})
_METRIC_MATCHERS: Final = _metric_matchers()
_HISTOGRAMS: Final = (
    f"{any_of('__name__', _BUCKET_METRICS + _NATIVE_HISTOGRAM_METRICS)},{_OPERATIONS}"
)
