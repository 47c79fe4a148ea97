"""Asks Prometheus for etcd's scrape targets, and for the evidence that groups them.

A target's labels come from ``up``, which Prometheus writes itself. A member could add any label to
its own series.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import isfinite
from typing import Final

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.grouping import group_into_clusters
from etcdscope.agent.sources.prometheus.selectors import Scope, SplittingClient, series_labels
from etcdscope.agent.sources.prometheus.targets import LabelSet, Target, TargetIndex, label_set
from etcdscope.clients.prometheus.client import PrometheusClient, Series
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.knowledge.scrape_labels import CLUSTER_LABELS
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    CLIENT_SENT_BYTES,
    HAS_LEADER,
    IS_LEADER,
    PEER_SENT_BYTES,
    PROCESS_START,
    SERVER_ID,
    UP,
)

# A cluster without a scrape for this long was deleted, provided that others are still scraped.
RETIRED_AFTER_SECONDS: Final = 3600.0
# The limit on the member ids, and on the peer ids, of one target.
_MAX_IDS: Final = 32
_ETCD_JOBS: Final = 'job=~".*[eE][tT][cC][dD].*"'
# Keep lists have at least one of these. Programs that only link etcd's code report them as 0.
_SIGNS_OF_ETCD: Final = (
    HAS_LEADER.names[0],
    "etcd_mvcc_db_total_size_in_bytes",
    "etcd_server_leader_changes_seen_total",
)
# etcd keeps measuring the round trip to a dead peer, and stops when the peer is removed.
_ROUND_TRIPS: Final = "etcd_network_peer_round_trip_time_seconds_bucket"
_SEND_FAILURES: Final = "etcd_network_peer_sent_failures_total"
_EVERYWHERE: Final[Sequence[Mapping[str, str]]] = ({},)


class TargetDiscovery:
    """Finds the clusters that a Prometheus scrapes. Errors: PrometheusError.

    ``warning``: why the last discovery may have missed targets.
    """

    def __init__(self, client: PrometheusClient, scope: Scope) -> None:
        self.warning = ""
        self._client = client
        self._splitting = SplittingClient(client)
        self._scope = scope
        self._external: Mapping[str, str] | None = None

    async def clusters(
        self, start: float, end: float, *, day_before: bool = True
    ) -> tuple[ScrapedCluster, ...]:
        """Return the clusters of a time range, and of at least an hour.

        A dead member has only the ``up`` series. ``day_before``: its id is looked up in that day.
        """
        try:
            return await self._find(_EVERYWHERE, start, end, day_before=day_before)
        except PrometheusError as error:
            if not (error.too_much and day_before):
                raise
        return await self._find(_EVERYWHERE, start, end, day_before=False)

    async def again(
        self, clusters: Sequence[ScrapedCluster], start: float, end: float
    ) -> tuple[ScrapedCluster, ...]:
        """Return the present targets of known clusters, without reading the rest of the store."""
        where: list[Mapping[str, str]] = []
        members = []
        for cluster in clusters:
            if cluster.scope.keys() - {"namespace"} or cluster.by == "namespace" or not cluster.ids:
                where += _scopes(cluster)
            else:
                where += map(_address, series_labels(cluster.targets))
                ids = cluster.ids.union(cluster.unscraped)
                members += [{**cluster.scope, "server_id": member_id} for member_id in sorted(ids)]
        survey = _Survey(self._splitting, self._scope, members, (start, end), day_before=False)
        where += (_address(series.metric) for series in await survey.ids())
        unique = {label_set(labels): labels for labels in where}
        return await self._find([*unique.values()], start, end, day_before=False)

    async def has_new_members(self, since: float, now: float) -> bool:
        """Return whether members have appeared anywhere. The store answers with one number."""
        matchers, ago = self._scope.matchers, f"{max(now - since, 1.0):.0f}s"
        selectors = [f"{name}{{{matchers}}}" for name in (SERVER_ID, HAS_LEADER.names[0])]
        for selector in (*selectors, f"{UP}{{{_ETCD_JOBS},{matchers}}}"):
            present, before = (
                f"count without (instance, pod) ({selector}{offset})"
                for offset in ("", f" offset {ago}")
            )
            if await self._client.query(f"count({present} unless {present} <= {before})", now):
                return True
        return False

    def nothing_found(self) -> PrometheusError:
        """Return the error for a discovery without any cluster."""
        where = f" with {{{self._scope.matchers}}}" if self._scope.matchers else ""
        advice = self.warning or (
            f"Scrape etcd's /metrics and keep the series {UP}, {SERVER_ID} and"
            f" {HAS_LEADER.names[0]}, or correct --selector or --tenant"
        )
        detail = f"Prometheus has no scrape target of etcd{where} in that time. {advice}."
        return PrometheusError(Failure.UNSUPPORTED, detail)

    async def _find(
        self, where: Sequence[Mapping[str, str]], start: float, end: float, *, day_before: bool
    ) -> tuple[ScrapedCluster, ...]:
        survey = _Survey(self._splitting, self._scope, where, (start, end), day_before=day_before)
        targets = await survey.targets()
        removed = await survey.removed_without_answer()
        self.warning = self._client.take_warning()
        if self._external is None:
            self._external = await self._client.external_labels()
        external = dict(self._external)
        if self._scope.name:
            external[self._scope.label or CLUSTER_LABELS[0]] = self._scope.name
        clusters = group_into_clusters(targets, self._scope.label, external)
        return tuple(c for c in clusters if self.warning or not _consists_of(c, removed))


def _consists_of(cluster: ScrapedCluster, targets: set[LabelSet]) -> bool:
    return all(label_set(labels) in targets for t in cluster.targets for labels in t.label_sets)


def without_retired(clusters: Sequence[ScrapedCluster]) -> Sequence[ScrapedCluster]:
    """If no cluster is scraped any more, the fault is more likely with Prometheus: all stay."""
    return [cluster for cluster in clusters if cluster.recent] or clusters


def _address(labels: Mapping[str, str]) -> Mapping[str, str]:
    name = "instance" if "instance" in labels else "pod"
    return {name: labels.get(name, "")}


def _scopes(cluster: ScrapedCluster) -> Iterator[Mapping[str, str]]:
    names = cluster.scope.keys() - {"instance"} or {"job"}
    for labels in series_labels(cluster.targets):
        yield {name: labels.get(name, "") for name in names}


class _Survey:
    """The queries of one discovery. They cover the series with one of the label sets ``where``."""

    def __init__(
        self,
        client: SplittingClient,
        scope: Scope,
        where: Sequence[Mapping[str, str]],
        span: tuple[float, float],
        *,
        day_before: bool,
    ) -> None:
        self._client, self._scope, self._where = client, scope, where
        start, self._end = span
        self._asked = f"[{max(self._end - start, 1.0):.0f}s]"
        self._seconds = max(self._end - start, RETIRED_AFTER_SECONDS)
        self._recent = f"[{self._seconds:.0f}s]"
        self._ranges = (self._recent, "[1d:5m]") if day_before else (self._recent,)
        self._other_jobs: list[str] = []
        self._targets: dict[LabelSet, Target] = {}
        self._index = TargetIndex(())

    async def ids(self) -> Sequence[Series]:
        return await self._ask(lambda m: self._ever(f"{SERVER_ID}{{{m}}}", " > 0"))

    async def targets(self) -> list[Target]:
        await self._find_members()
        await self._find_peers()
        if any(target.failing and not target.ids for target in self._targets.values()):
            await self._find_dead_peers()
        if any(target.ids and not target.peers for target in self._targets.values()):
            for key, target, _ in self._matched(await self._ask(self._maybe_not_alone)):
                self._targets[key] = replace(target, peers_dropped=not target.peers)
        uses = Counter(member_id for t in self._targets.values() for member_id in t.ids)
        anonymous = (t.proven or t.meant_for_etcd for t in self._targets.values() if not t.ids)
        if any(anonymous) or max(uses.values(), default=0) > 1:
            await self._find_lifetimes()
        return [*self._targets.values()]

    async def removed_without_answer(self) -> set[LabelSet]:
        """Return the targets that never answered and are gone, such as mistyped addresses."""
        failed = {key for key, t in self._targets.items() if t.recent and not t.answered}
        present = await self._ask_jobs(lambda m: f"{UP}{{{m}}}") if failed else ()
        return failed - {label_set(series.metric) for series in present}

    async def _find_members(self) -> None:
        signs = [*await self.ids(), *await self._ask(self._signs_without_id)]
        jobs = {series.metric.get("job", "") for series in signs}
        self._other_jobs = sorted(job for job in jobs if "etcd" not in job.lower())
        for series in await self._ask_jobs(lambda m: self._ever(f"{UP}{{{m}}}", " > 0", "")):
            key = label_set(series.metric)
            answered = _number(series) > 0
            self._targets[key] = Target(dict(key), recent=False, answered=answered, proven=False)
        self._index = TargetIndex(self._targets)
        for key, target, series in self._matched(signs):
            self._targets[key] = replace(
                target,
                ids=_with(target.ids, series, "server_id"),
                answered=True,
                proven=True,
                dropped=target.dropped.union(target.labels.keys() - series.metric.keys()),
            )
        latest = await self._ask_jobs(lambda m: f"last_over_time({UP}{{{m}}}{self._recent})")
        for key, target, series in self._matched(latest):
            self._targets[key] = replace(target, recent=True, failing=not _number(series))

    def _signs_without_id(self, matchers: str) -> str:
        signs = (f"max_over_time({n}{{{matchers}}}{self._recent}) > 0" for n in _SIGNS_OF_ETCD)
        ids = f"max_over_time({SERVER_ID}{{{matchers}}}{self._recent})"
        return f"({' or '.join(signs)}) unless ignoring (server_id) {ids}"

    def _maybe_not_alone(self, matchers: str) -> str:
        """A single member leads, and has network metrics for its clients only."""
        ids, leads, traffic = (
            f"last_over_time({name}{{{matchers}}}{self._recent})"
            for name in (SERVER_ID, IS_LEADER.names[0], CLIENT_SENT_BYTES.names[0])
        )
        return f"{ids} unless ignoring (server_id) ({leads} == 1 or {traffic})"

    async def _find_peers(self) -> None:
        """Take each target's peers from the first metric that its keep list has."""
        queries: Sequence[Callable[[str], str]] = (
            lambda m: self._ever(f"{ACTIVE_PEERS.names[0]}{{{m}}}", " > 0"),
            lambda m: self._ever(f"{PEER_SENT_BYTES.names[0]}{{{m}}}", " > 0"),
            lambda m: f'rate({_ROUND_TRIPS}{{le="+Inf",{m}}}{self._asked}) > 0',
        )
        for query in queries:
            lacking = {key for key, t in self._targets.items() if t.proven and not t.peers}
            for key, target, series in self._matched(await self._ask(query) if lacking else ()):
                if key in lacking:
                    self._targets[key] = replace(
                        target,
                        ids=target.ids or _with(target.ids, series, "Local"),
                        peers=_with(target.peers, series, "Remote", "To"),
                    )

    async def _find_dead_peers(self) -> None:
        """Add the peers that died before the first scrape. The leader still tries to reach them."""
        answer = await self._ask(lambda m: f"rate({_SEND_FAILURES}{{{m}}}{self._asked}) > 0")
        for key, target, series in self._matched(answer):
            if target.ids and target.peers:
                self._targets[key] = replace(target, peers=_with(target.peers, series, "To"))

    async def _find_lifetimes(self) -> None:
        """Add what tells one process with two targets from two processes that look alike."""
        # The range begins earlier, so that an old target does not seem to appear at its start.
        steps = f"[{self._seconds + 300:.0f}s:{max(15.0, self._seconds / 2000):.0f}s]"

        def scraped_at(function: str) -> Callable[[str], str]:
            return lambda m: f"{function}(timestamp({UP}{{{m}}}){steps}) or timestamp({UP}{{{m}}})"

        def started_at(function: str) -> Callable[[str], str]:
            return lambda m: f"{function}({PROCESS_START.names[0]}{{{m}}}{self._recent})"

        for key, target, series in self._matched(await self._ask_jobs(scraped_at("min_over_time"))):
            self._targets[key] = replace(target, first_at=_number(series))
        for key, target, series in self._matched(await self._ask_jobs(scraped_at("max_over_time"))):
            self._targets[key] = replace(target, last_at=_number(series))
        for function in ("min_over_time", "max_over_time"):
            for key, target, series in self._matched(await self._ask_jobs(started_at(function))):
                # The kernel counts hundredths of a second. VictoriaMetrics adds noise below that.
                starts = target.starts | {round(_number(series), 2)}
                self._targets[key] = replace(target, starts=starts)

    def _ever(self, selector: str, *conditions: str) -> str:
        """Return a query for the highest value in the first range that meets a condition."""
        return " or ".join(
            f"max_over_time({selector}{over}){condition}"
            for condition in conditions
            for over in self._ranges
        )

    def _matched(self, answer: Sequence[Series]) -> Iterator[tuple[LabelSet, Target, Series]]:
        for series in answer:
            for key in self._index.targets_of(series.metric):
                yield key, self._targets[key], series

    async def _ask(
        self, build: Callable[[str], str], where: Sequence[Mapping[str, str]] | None = None
    ) -> list[Series]:
        def scoped(matchers: str) -> str:
            return build(",".join(filter(None, (matchers, self._scope.matchers))))

        return await self._client.query(scoped, self._where if where is None else where, self._end)

    async def _ask_jobs(self, build: Callable[[str], str]) -> list[Series]:
        """Ask about series that every program has, but only in jobs that may scrape etcd."""
        others = [{**labels, "job": job} for job in self._other_jobs for labels in self._where]
        return await self._ask(lambda m: build(f"{_ETCD_JOBS},{m}")) + await self._ask(
            build, others
        )


def _number(series: Series) -> float:
    return series.value[1] if series.value and isfinite(series.value[1]) else 0.0


def _with(ids: frozenset[str], series: Series, *labels: str) -> frozenset[str]:
    """Add the member ids in these labels. etcd counts keepalives under the id 0."""
    new = {series.metric.get(label, "") for label in labels} - {"", "0"}
    return ids | new if len(ids) < _MAX_IDS else ids
