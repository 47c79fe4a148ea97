"""Finds etcd's clusters in a Prometheus, and reads their past as readings of their members."""

import re
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Sequence
from math import inf
from typing import Final

from msgspec import Struct

from etcdscope.model.grpc_codes import BY_METRIC_NAME
from etcdscope.model.reading import Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    BACKEND_COMMIT,
    GRPC_HANDLED,
    PEER_SENT_BYTES,
    SCRAPED,
    SERVER_ID,
    SERVER_VERSION,
    TXN_APPLIES,
    UP,
    WAL_FSYNC,
    Kind,
)
from etcdscope.prometheus.client import MAX_BYTES, PrometheusClient, Series, quoted
from etcdscope.prometheus.errors import PrometheusError
from etcdscope.sources.prometheus.clusters import PEERS, ScrapedCluster, Target, clusters
from etcdscope.sources.prometheus.scrapes import Scrapes

Labels = frozenset[tuple[str, str]]

# An hour of three members has 150,000 samples; servers refuse some 50 million at once.
SPAN: Final = 3600.0
SHORTEST: Final = 300.0
# A dead member has no series but `up`: who it was stands in those of the day before.
_BEFORE: Final = "[1d:5m]"
# Of 850 series of gRPC for each member all but a few are 0 for ever. Only the others are read, once
# they were found in all series of so many members.
_COUNTED_AT_ONCE: Final = 100
# etcd has 50 methods, but a member may claim any. These are what is called most.
_METHODS: Final = 100
_WORD: Final = re.compile(r"[a-zA-Z_]\w{0,63}", re.ASCII)
# Of members that one address had, and of their peers.
_MOST_IDS: Final = 32
# The mean of a histogram needs its +Inf bucket; only the quantiles of these need the others.
_QUANTILES: Final = (WAL_FSYNC, BACKEND_COMMIT)
_BUCKETS: Final = [f"{name}_bucket" for signal in _QUANTILES for name in signal.metrics]


class Scope(Struct, frozen=True):
    """What a user names. ``selector``: labels, as in ``job="etcd"``; ``label``: names clusters."""

    selector: str = ""
    label: str = ""

    @property
    def matchers(self) -> str:
        return self.selector.strip().removeprefix("{").removesuffix("}").strip(" ,")


class Span(Struct, frozen=True):
    """The readings up to a time, in order.

    ``interval``: seconds between two scrapes, 0 if unknown. ``cluster``: set if it has new targets.
    """

    until: float
    interval: float
    readings: Sequence[Reading]
    cluster: ScrapedCluster | None = None

    @classmethod
    def of(cls, scrapes: Sequence[Scrapes], until: float) -> "Span":
        """Return the scrapes of all targets of a cluster as one."""
        found = (reading for one in scrapes for reading in one.readings())
        interval = float(round(max((one.interval for one in scrapes), default=0.0)))
        return cls(until, interval, sorted(found, key=lambda r: r.ended))


class PrometheusHistory:
    """Reads spans of time. Errors: PrometheusError."""

    def __init__(self, client: PrometheusClient, scope: Scope) -> None:
        self._client = client
        self._scope = scope

    async def clusters(self, start: float, end: float) -> tuple[ScrapedCluster, ...]:
        """Return the clusters scraped between two times, with members that died before."""
        over = f"[{max(end - start, 1.0):.0f}s]"
        mine = f"{{{self._scope.matchers}}}"
        ids = f"{SERVER_ID}{mine}"
        query = f"count_over_time({ids}{over}) or count_over_time({ids}{_BEFORE})"
        scraped = await self._client.query(query, end)
        peers: Sequence[Series] = ()
        for signal in (ACTIVE_PEERS, PEER_SENT_BYTES):
            one = f"{signal.metrics[0]}{mine}"
            query = f"max_over_time({one}{over}) > 0 or max_over_time({one}{_BEFORE}) > 0"
            if peers := await self._client.query(query, end):
                break
        if not scraped:
            return ()
        jobs = _any_of("job", {one.metric.get("job", "") for one in scraped})
        up = f"{UP}{{{jobs},{self._scope.matchers}}}"
        query = f"count_over_time({up}{over}) or count_over_time({up}{_BEFORE})"
        ups = await self._client.query(query, end)
        return clusters(_targets(ups, scraped, peers), self._scope.label)

    async def readings(
        self, cluster: ScrapedCluster, start: float, end: float, span: float = SPAN
    ) -> AsyncIterator[Span]:
        """Yield the spans of the time from ``start`` to ``end``; shorter ones if asked to."""
        calls = await self.calls(cluster.targets, start, end)
        while start < end:
            until = min(start + span, end)
            try:
                scrapes = await self.scrapes(cluster.targets, start, until, calls)
            except PrometheusError as error:
                if not error.too_much or span <= SHORTEST:
                    raise
                span /= 2
                continue
            yield Span.of([one for _, one in scrapes], until)
            start = until

    async def scrapes(
        self,
        targets: Sequence[Target],
        start: float,
        end: float,
        calls: str,
        most_bytes: int = MAX_BYTES,
    ) -> list[tuple[Target, Scrapes]]:
        """Return the scrapes of each target after ``start`` up to ``end``.

        ``most_bytes``: of an answer, for each target.
        """
        selected = _selector(targets)
        # A range includes samples at its very start, which belong to the span before.
        over = f"[{round((end - start) * 1000) - 1}ms]"
        series: list[Series] = []
        for names in (f"{_NAMES},{calls}", _any_of("__name__", _BUCKETS)):
            query = f"{{{names},{selected}}}{over}"
            series += await self._client.query(query, end, most_bytes * len(targets))
        at: defaultdict[str, list[tuple[Target, list[Series]]]] = defaultdict(list)
        for target in targets:
            at[target.instance].append((target, []))
        for one in series:
            if one.metric.get("__name__") == UP:  # every moment since the first one is evaluated
                one.values[:] = sorted(v for v in one.values if start - SHORTEST < v[0] < end + 1)
            for target, found in at[one.metric.get("instance", "")]:
                if target.labels.items() <= one.metric.items():
                    found.append(one)
        return [(t, Scrapes(t.instance, found)) for places in at.values() for t, found in places]

    async def calls(self, targets: Sequence[Target], start: float, end: float) -> str:
        """Return matchers for the gRPC methods and codes that were ever counted."""
        methods, codes = {"Snapshot": inf, "": inf}, {""}
        for first in range(0, len(targets), _COUNTED_AT_ONCE):
            selected = _selector(targets[first : first + _COUNTED_AT_ONCE])
            query = (
                f"sum by (grpc_method, grpc_code) (last_over_time({GRPC_HANDLED.metrics[0]}"
                f"{{{selected}}}[{max(end - start, 1.0):.0f}s])) > 0"
            )
            for one in await self._client.query(query, end):
                method, code = (one.metric.get(f"grpc_{name}", "") for name in ("method", "code"))
                if _WORD.fullmatch(method) and code in BY_METRIC_NAME and one.value:
                    methods[method] = max(methods.get(method, 0.0), one.value[1])
                    codes.add(code)
        most = sorted(methods, key=lambda method: -methods[method])[:_METHODS]
        return f"{_any_of('grpc_method', most)},{_any_of('grpc_code', codes)}"


def _any_of(label: str, values: Iterable[str]) -> str:
    return f"{label}=~{quoted('|'.join(re.escape(value) for value in sorted(values)))}"


def _names() -> str:
    """Return matchers for all series but those in ``_BUCKETS``."""
    names = [UP, SERVER_ID, SERVER_VERSION]
    for name, signal in SCRAPED.items():
        if signal.kind is Kind.HISTOGRAM:
            names += {f"{name}_bucket", f"{name}_sum"} - {*_BUCKETS}
        else:
            names.append(name)
    operations = {"", *(value for _, value in TXN_APPLIES.where)}
    return ",".join((
        _any_of("__name__", names),
        _any_of("le", ("", "+Inf")),
        _any_of("op", operations),
    ))  # fmt: skip


_NAMES: Final = _names()


def _selector(targets: Sequence[Target]) -> str:
    """Return matchers for the targets: the labels that they share, and their instances."""
    first, *others = targets
    shared = {
        name: value
        for name, value in first.labels.items()
        if name != "instance"
        and _WORD.fullmatch(name)
        and all(t.labels.get(name) == value for t in others)
    }
    matchers = [f"{name}={quoted(value)}" for name, value in sorted(shared.items())]
    return ",".join([*matchers, _any_of("instance", {t.instance for t in targets})])


def _targets(
    ups: Sequence[Series], scraped: Sequence[Series], peers: Sequence[Series]
) -> list[Target]:
    """Return each target with the ids seen there.

    Its labels are those of ``up``, which Prometheus writes: a member may add any to its own series.
    """
    at: defaultdict[str, list[Labels]] = defaultdict(list)
    for up in sorted(ups, key=lambda up: len(up.metric)):
        at[up.metric.get("instance", "")].append(
            frozenset(one for one in up.metric.items() if one[0] != "__name__")
        )

    def labels_of(one: Series) -> Labels:
        own = frozenset(one.metric.items())
        return next(filter(own.issuperset, at[one.metric.get("instance", "")]), frozenset())

    found: dict[Labels, Target] = {}
    for one in scraped:
        key = labels_of(one)
        known = found.get(key) or Target(dict(key), scrapes=0.0)
        if key and len(known.ids) < _MOST_IDS:
            times = one.value[1] if one.value else 0.0
            ids = known.ids | {one.metric.get("server_id", "")}
            found[key] = replace(known, ids=ids, scrapes=known.scrapes + times)
    for one in peers:
        if (target := found.get(key := labels_of(one))) and len(target.peers) < _MOST_IDS:
            named = {one.metric[name] for name in PEERS if name in one.metric}
            found[key] = replace(target, peers=target.peers | named)
    return list(found.values())
