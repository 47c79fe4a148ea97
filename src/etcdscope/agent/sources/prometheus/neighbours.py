"""Reads who uses the nodes of slow members, if a Prometheus scrapes their cAdvisor.

A node's series are those whose ``instance`` has the host of the member's, or its ``node`` label.
"""

import asyncio
import json
import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from math import inf
from typing import Final

from etcdscope.agent.sources.cadvisor import CADVISOR_METRICS, NODE_METRICS, NodeSample, NodeUsage
from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.clients.prometheus.client import PrometheusClient, Series
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import NEIGHBOURS_UNSEEN
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.usage import CADVISOR, NEIGHBOURS_PREFIX, POD, UsageOwner

# Enough for two samples at a scrape interval of a minute.
RANGE_SECONDS: Final = 150
# A series that is this much older than the newest belongs to a container that has ended.
ENDED_SECONDS: Final = 70.0
PAUSE_SECONDS, TIMEOUT_SECONDS = 10.0, 10.0
MAX_BYTES: Final = 16 << 20
_METRICS: Final = "|".join((*CADVISOR_METRICS, *NODE_METRICS))
# Private addresses repeat among the clusters of one Prometheus. These labels tell them apart.
_SCOPE_LABELS: Final = ("cluster", "cluster_id", "cluster_name", "k8s_cluster_name", "prometheus")
# Other labels tell only replicas of Prometheus or jobs apart, whose series must count once.
_IDENTIFYING: Final = (
    *("container", "cpu", "device", "failure_type", "id", "mode", "namespace", "pod", "scope"),
)


class ScrapedNeighbours:
    """Reads the nodes of one cluster. Errors: none; a failed query becomes an observation."""

    def __init__(self, client: PrometheusClient) -> None:
        self._client = client
        self._nodes = defaultdict[str, NodeUsage](lambda: NodeUsage(CADVISOR))
        self._read_at = -inf

    async def read(
        self, targets: Sequence[Target], window: Window, members: Collection[str], at: float
    ) -> list[Reading]:
        if not members or at - self._read_at < PAUSE_SECONDS:
            return []
        self._read_at, readings = at, []
        for target in targets:
            if (member := window.endpoints.get(target.instance, "")) in members:
                seen = tuple(await self._observe(target, at))
                endpoint = f"{NEIGHBOURS_PREFIX}{member}"
                readings.append(Reading(SourceName.NEIGHBOURS, endpoint, at, 0.0, member, seen))
        return readings

    async def _observe(self, target: Target, at: float) -> Iterator[Observation]:
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                found = [
                    series
                    for query in _queries(target)
                    for series in await self._client.query(query, at, MAX_BYTES)
                ]
        except PrometheusError as error:
            return _unseen(error.detail.rstrip("."))
        except TimeoutError:
            return _unseen("Prometheus did not return cAdvisor's series in time")
        if not any(one.metric.get("__name__") in CADVISOR_METRICS for one in found):
            return _unseen(f"Prometheus has no series of cAdvisor for {target.host}")
        usage = self._nodes[target.instance]
        usage.update(_samples(found))
        pod = _etcd_pod(target, found)
        return usage.observations(usage.uses(pod, at), pod)


def _etcd_pod(target: Target, found: Sequence[Series]) -> UsageOwner | None:
    """Return the target's pod, unless that is only a proxy for etcd's metrics."""
    pod, namespace = target.label("pod"), target.label("namespace")
    container = {"container": "etcd", "namespace": namespace, "pod": pod}.items()
    runs_etcd = any(container <= one.metric.items() for one in found)
    return UsageOwner(POD, pod, namespace) if runs_etcd else None


def _unseen(reason: str) -> Iterator[Observation]:
    yield Observation(NEIGHBOURS_UNSEEN, reason)


def _queries(target: Target) -> Iterator[str]:
    scope = [f"{n}={json.dumps(target.label(n))}" for n in _SCOPE_LABELS if target.label(n)]
    node = target.label("node")
    hosts = "|".join(map(re.escape, filter(None, (target.host, node))))
    address = json.dumps(rf"\[?({hosts})\]?(:[0-9]+)?")
    for where in filter(None, (f"instance=~{address}", node and f"node={json.dumps(node)}")):
        matchers = ",".join((f'__name__=~"{_METRICS}"', 'mode=~"idle|"', where, *scope))
        yield f"{{{matchers}}}[{RANGE_SECONDS}s]"


def _samples(found: Sequence[Series]) -> Iterator[NodeSample]:
    """Yield the last two samples of each series that still exists."""
    current = [series for series in found if series.values]
    newest = max((series.values[-1][0] for series in current), default=0.0)
    distinct: dict[tuple[str, ...], tuple[Mapping[str, str], Series]] = {}
    for series in sorted(current, key=lambda one: one.values[-1][0]):
        labels = {name: series.metric.get(name, "") for name in _IDENTIFYING}
        if newest - series.values[-1][0] < ENDED_SECONDS:
            distinct[series.metric.get("__name__", ""), *labels.values()] = labels, series
    for (metric, *_), (known, series) in distinct.items():
        yield from (NodeSample(metric, known, at, value) for at, value in series.values[-2:])
