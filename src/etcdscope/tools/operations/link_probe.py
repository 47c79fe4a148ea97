"""Measures the links between the followers, by scraping their stream counters for some seconds."""

import asyncio
import re
from collections.abc import Mapping
from typing import Final

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.core.detect.facts.arrivals import (
    KEEPALIVE_SENDER_ID,
    USUAL_PERIOD,
    KeepalivePeriod,
    Scrapes,
    Traffic,
    keepalive_period,
)
from etcdscope.core.detect.facts.keepalive_sizes import KeepaliveSizes, keepalive_sizes
from etcdscope.core.detect.status.blame import blame
from etcdscope.core.detect.status.directions import flows, sample
from etcdscope.model.knowledge.version import version_of
from etcdscope.model.links import Link, both_ways, link_of, links_among
from etcdscope.model.margin import FollowerLinks
from etcdscope.model.plan import ClusterState, MemberFacts
from etcdscope.model.protocols import Clock
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.tools.operations.member_probe import METRICS_SECONDS, MetricsReader, parse_metrics

MAX_SECONDS: Final = 20.0
# A raised --raft-read-timeout makes keepalives rarer.
MAX_SECONDS_WITH_RARE_KEEPALIVES: Final = 45.0
SCRAPE_SECONDS: Final = 0.4
# The metrics of a member count as unreadable after so many failed scrapes in a row. If they have
# been read before, a slow answer is no failure.
MAX_FAILURES: Final = 2
_COUNTER: Final = re.compile(
    rb'\netcd_network_peer_(sent|received)_bytes_total\{\w+="([0-9a-f]{1,16})"\}'
    rb" (\d{1,20}(?:\.\d+)?(?:e\+\d\d)?)(?=\s)"
)
_INACTIVE: Final = re.compile(
    rb'\netcd_network_active_peers\{Local="[0-9a-f]{1,16}",Remote="([0-9a-f]{1,16})"\} 0\s'
)


async def measure_links(
    cluster: ClusterState, read_metrics: MetricsReader, clock: Clock
) -> FollowerLinks:
    """Return once all links that can be seen are known, usually in 2 to 4 s."""
    running = [member for member in cluster.members if not member.down]
    followers = links_among(member.id for member in _followers(cluster))
    scrapes: dict[str, list[Traffic]] = {member.id: [] for member in running}
    failures = dict.fromkeys(scrapes, 0)
    sizes = {member.id: one for member in running if (one := _sizes_at(cluster, member))}

    async def scrape(member: MemberFacts) -> None:
        try:
            counters = await _scrape(member, sizes[member.id], read_metrics, clock)
        except TimeoutError:
            failures[member.id] += not (member.counts_traffic or scrapes[member.id])
            return
        failures[member.id] = 0 if counters else failures[member.id] + 1
        scrapes[member.id] += [counters] if counters else []

    began = clock.now()
    while True:
        readable = [m for m in running if m.id in sizes and failures[m.id] < MAX_FAILURES]
        period = keepalive_period(scrapes)
        links = follower_links(scrapes, period, followers)
        seconds = (
            MAX_SECONDS if period.high == USUAL_PERIOD.high else MAX_SECONDS_WITH_RARE_KEEPALIVES
        )
        is_known = links.unseen.isdisjoint(links_among(member.id for member in readable))
        if is_known or clock.now() - began >= seconds:
            return links
        await asyncio.gather(clock.sleep(SCRAPE_SECONDS), *map(scrape, readable))


def follower_links(
    scrapes: Mapping[str, Scrapes], period: KeepalivePeriod, followers: frozenset[Link]
) -> FollowerLinks:
    """Return the state of these links, by the same rules as the agent's status of the links."""
    samples = sample(scrapes, flows(scrapes), period)
    measured = samples.measured()
    found = replace(blame(measured), port_blocked=samples.port_blocked)
    blamed = frozenset(filter(found.cuts, followers))
    cut = frozenset(link for link in blamed if measured.working.isdisjoint(both_ways(link)))
    suspect = (found.candidates & followers) | (blamed - cut)
    is_blamed = bool(found.links or found.cut_off or found.candidates or found.port_blocked)
    unknown = {
        link_of(*direction)
        for member in measured.members
        for direction in measured.open_to(member)
        if not is_blamed or len(set(measured.unheard.get(member, (0, 1)))) > 1
    }
    return FollowerLinks(cut, suspect, (followers & unknown) - cut - suspect)


def with_links(
    cluster: ClusterState, links: FollowerLinks, *, measured_in: ClusterState
) -> ClusterState:
    """Add the links to a later state. Those of a member that has caught up since are unseen."""
    measured = links_among(member.id for member in measured_in.members if member.healthy)
    new = links_among(member.id for member in _followers(cluster)) - measured
    counting = {m.id for m in (*measured_in.members, *cluster.members) if m.counts_traffic}
    members = tuple(
        replace(m, counts_traffic=m.id in counting and _sizes_at(cluster, m) is not None)
        for m in cluster.members
    )
    return replace(cluster, members=members, links=replace(links, unseen=links.unseen | new))


def _followers(cluster: ClusterState) -> list[MemberFacts]:
    return [m for m in cluster.members if m.healthy and m.id != cluster.leader_id]


def _sizes_at(cluster: ClusterState, member: MemberFacts) -> KeepaliveSizes | None:
    of_peers = {peer.id: version_of(peer.version) for peer in cluster.members if peer is not member}
    return keepalive_sizes(version_of(member.version), of_peers)


async def _scrape(
    member: MemberFacts, sizes: KeepaliveSizes, read_metrics: MetricsReader, clock: Clock
) -> Traffic | None:
    """Errors: TimeoutError."""
    began = clock.now()
    try:
        async with asyncio.timeout(METRICS_SECONDS):
            page = await read_metrics(member.endpoint)
    except EtcdError as error:
        if error.failure is Failure.TIMEOUT:
            raise TimeoutError from error
        return None
    half = (clock.now() - began) / 2
    found = {(kind, peer.decode()): float(value) for kind, peer, value in _COUNTER.findall(page)}
    if not found or parse_metrics(page).member_id not in ("", member.id):
        return None
    sent, received = (
        {peer: value for (kind, peer), value in found.items() if kind == wanted}
        for wanted in (b"sent", b"received")
    )
    keepalives = received.pop(KEEPALIVE_SENDER_ID, 0.0)  # the series appears with the first one
    inactive = frozenset(peer.decode() for peer in _INACTIVE.findall(page))
    return Traffic(began + half, keepalives, received, sent, sizes, inactive, half)
