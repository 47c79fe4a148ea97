"""Measures the links between the followers, by scraping their stream counters for some seconds."""

import asyncio
import re
from typing import Final

from etcdscope.detect.facts.streams import KEEPALIVE_SENDER_ID, StreamCounters, follower_links
from etcdscope.etcd.errors import EtcdError
from etcdscope.model.margin import FollowerLinks, links_among
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.protocols import Clock
from etcdscope.model.records import replace
from etcdscope.operations.member_probe import METRICS_SECONDS, MetricsReader, parse_metrics

MAX_SECONDS: Final = 20.0
SCRAPE_SECONDS: Final = 0.4
# Older scrapes are dropped, so that a link that fails or returns meanwhile gets a clear answer.
SPAN_SECONDS: Final = 12.0
# The metrics of a member count as unreadable after so many failed scrapes in a row.
MAX_FAILURES: Final = 2
_COUNTER: Final = re.compile(
    rb'\netcd_network_peer_(sent|received)_bytes_total\{\w+="([0-9a-f]{1,16})"\}'
    rb" (\d{1,20}(?:\.\d+)?(?:e\+\d\d)?)(?=\s)"
)


async def measure_links(
    cluster: ClusterState, read_metrics: MetricsReader, clock: Clock
) -> FollowerLinks:
    """Return once all links that can be seen are known, usually in 2 to 4 s."""
    followers = _followers(cluster)
    running = sum(not member.down for member in cluster.members)
    scrapes: dict[str, list[StreamCounters]] = {member.id: [] for member in followers}
    failures = dict.fromkeys(scrapes, 0)

    async def scrape(member: MemberFacts) -> None:
        counters = await _scrape(member, read_metrics, clock)
        failures[member.id] = 0 if counters else failures[member.id] + 1
        if counters:
            recent = (one for one in scrapes[member.id] if one.at > counters.at - SPAN_SECONDS)
            scrapes[member.id] = [*recent, counters]

    deadline = clock.now() + MAX_SECONDS
    while True:
        readable = [member for member in followers if failures[member.id] < MAX_FAILURES]
        links = follower_links(scrapes, running)
        if links.unseen.isdisjoint(links_among(m.id for m in readable)) or clock.now() >= deadline:
            return links
        await asyncio.gather(clock.sleep(SCRAPE_SECONDS), *map(scrape, readable))


def with_links(
    cluster: ClusterState, links: FollowerLinks, *, measured_in: ClusterState
) -> ClusterState:
    """Add the links to a later state. Those of a member that has caught up since are unseen."""
    measured = links_among(member.id for member in measured_in.members if member.healthy)
    new = links_among(member.id for member in _followers(cluster)) - measured
    return replace(cluster, links=replace(links, unseen=links.unseen | new))


def _followers(cluster: ClusterState) -> list[MemberFacts]:
    return [m for m in cluster.members if m.healthy and m.id != cluster.leader_id]


async def _scrape(
    member: MemberFacts, read_metrics: MetricsReader, clock: Clock
) -> StreamCounters | None:
    began = clock.now()
    try:
        async with asyncio.timeout(METRICS_SECONDS):
            page = await read_metrics(member.endpoint)
    except (EtcdError, TimeoutError):
        return None
    half = (clock.now() - began) / 2
    found = {(kind, peer.decode()): float(value) for kind, peer, value in _COUNTER.findall(page)}
    if not found or parse_metrics(page).member_id not in ("", member.id):
        return None
    sent = {peer: value for (kind, peer), value in found.items() if kind == b"sent"}
    # The series appears with the first heartbeat.
    received = found.get((b"received", KEEPALIVE_SENDER_ID), 0.0)
    return StreamCounters(began + half, received, sent, half)
