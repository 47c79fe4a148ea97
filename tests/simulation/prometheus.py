"""The eyes of a Prometheus: the metrics of every member, each at its own moment of the interval."""

from collections import defaultdict
from collections.abc import Iterator
from itertools import permutations

from tests.scenarios.looking import GRAIN, T0, failure_of, metrics, overridden
from tests.simulation.cluster import SimCluster, SimMember
from tests.simulation.scenario import Story, StoryEvent, amount
from tests.simulation.verbs import happen

from etcdscope.detect.catalog import DETECTORS
from etcdscope.diagnose.step import State
from etcdscope.model import signal as signals
from etcdscope.model.incident import Event
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    COMMITTED_INDEX,
    DB_BYTES,
    DB_IN_USE_BYTES,
    IS_LEADER,
    PEER_RECEIVED_BYTES,
    PEER_SENT_BYTES,
    PROPOSALS_PENDING,
    VERSION,
)
from etcdscope.model.source import SourceName
from etcdscope.scraped import ScrapedJudge
from etcdscope.sources.prometheus.clusters import ScrapedCluster, Target
from etcdscope.sources.prometheus.history import Span

# Prometheus' scrape_timeout, and how often etcdscope polls it.
TIMEOUT, POLLS = 10.0, 7.5
# Bytes a second to a peer, as etcd 3.5.30 sends them: to keep the streams open, and to a leader.
KEEPALIVES, ANSWERS = 36.0, 450.0
# Real members expose these too. The simulation does not move them.
CONSTANT = dict.fromkeys(
    (
        signals.CLIENT_RECEIVED_BYTES,
        signals.CLIENT_SENT_BYTES,
        signals.COMPACT_REVISION,
        signals.CURRENT_REVISION,
        signals.DEFRAG_INFLIGHT,
        signals.FDS_USED,
        signals.GRPC_HANDLED,
        signals.KEYS,
        signals.LEASES_EXPIRED,
        signals.LEASES_GRANTED,
        signals.LEASES_REVOKED,
        signals.OPEN_READS,
        signals.PUTS,
        signals.SLOW_WATCHERS,
    ),
    0.0,
) | {signals.FDS_LIMIT: 65_536.0}


class Streams:
    """While a disk hangs, raft stands still as if frozen; streams and metrics go on."""

    def __init__(self, cluster: SimCluster) -> None:
        self.hung: set[str] = set()
        self._cluster = cluster
        self._sent: defaultdict[tuple[str, float, str], float] = defaultdict(float)
        self._heard: defaultdict[tuple[str, float], float] = defaultdict(float)

    def happen(self, event: StoryEvent) -> None:
        names = {*self._cluster.members} if event.who == "all" else {*event.who.split(",")}
        if event.verb == "disk-hangs":
            self.hung |= names
            event = replace(event, verb="frozen")
        elif event.verb in ("continued", "killed"):
            self.hung -= names
        happen(self._cluster, event, None)

    def advance(self) -> None:
        for a, b in permutations(self._cluster.listed, 2):
            answers = a.lead == b.id and self._cluster.connected(a, b)
            rate = KEEPALIVES * self._open(a, b) + ANSWERS * answers
            self._sent[a.id, a.started_at, b.id] += rate * GRAIN
            self._heard[a.id, a.started_at] += KEEPALIVES * self._open(a, b) * GRAIN

    def keepalives(self, m: SimMember) -> Observation:
        """Return those that it has received: etcd counts them as from "0"."""
        return Observation(PEER_RECEIVED_BYTES, self._heard[m.id, m.started_at], "0")

    def shown(self, m: SimMember, seen: Observation) -> Observation:
        peer = next((one for one in self._cluster.listed if one.id == seen.key), None)
        if seen.signal is PEER_SENT_BYTES and isinstance(seen.value, float):
            more = self._sent[m.id, m.started_at, seen.key]
            return Observation(seen.signal, seen.value + more, seen.key)
        if seen.signal is ACTIVE_PEERS and peer and self.hung & {m.name, peer.name}:
            return Observation(seen.signal, float(self._open(m, peer)), seen.key)
        if seen.signal is PROPOSALS_PENDING and m.name in self.hung:
            return Observation(seen.signal, min(self._cluster.writes, 3.0))
        return seen

    def _open(self, a: SimMember, b: SimMember) -> bool:
        run = all((m.alive or m.name in self.hung) and not m.isolated for m in (a, b))
        return run and frozenset((a.id, b.id)) not in self._cluster.cut


def events_of(story: Story, cluster: SimCluster, *, past: bool = False) -> Iterator[Event]:
    """Yield what etcdscope reports of a story whose members a Prometheus scrapes.

    ``past``: of all scrapes at once, as ``replay`` does.
    """
    interval, waiting = amount(story.settings["scraped"]), list(story.events)
    judge, streams = judge_of(cluster, past=past), Streams(cluster)
    scrapes: list[Reading] = []
    for grain in range(round(story.end / GRAIN) + 1):
        now = grain * GRAIN
        while waiting and waiting[0].at <= now + 1e-9:
            streams.happen(waiting.pop(0))
        cluster.advance(now)
        streams.advance()
        for number, m in enumerate(cluster.listed):
            if (grain - round(interval * number / 4 / GRAIN)) % round(interval / GRAIN) == 0:
                scrapes.append(scrape(cluster, m, now, streams))
        if now == story.end or (not past and grain % round(POLLS / GRAIN) == 0):
            here = [reading for reading in scrapes if reading.ended <= T0 + now]
            scrapes = [reading for reading in scrapes if reading not in here]
            here.sort(key=lambda reading: reading.ended)
            for _, events in judge.judge(Span(T0 + now, interval, here)):
                yield from events


def judge_of(cluster: SimCluster, *, past: bool = False) -> ScrapedJudge:
    targets = tuple(
        Target({"instance": m.url, "pod": m.name}, frozenset({m.id})) for m in cluster.listed
    )
    return ScrapedJudge(ScrapedCluster("etcd", "job", targets), State(DETECTORS), past=past)


def scrape(
    cluster: SimCluster, m: SimMember, now: float, streams: Streams | None = None
) -> Reading:
    streams = streams or Streams(cluster)
    failure = failure_of(m, SourceName.METRICS, now, 0.0 if m.door() == "refused" else TIMEOUT)
    if failure and (m.name not in streams.hung or m.hidden):
        took = 0.001 if failure is Failure.REFUSED else TIMEOUT
        return Reading.failed(SourceName.METRICS, m.url, T0 + now, failure, "no scrape", took)
    seen = (
        *(streams.shown(m, one) for one in metrics(cluster, m)),
        streams.keepalives(m),
        Observation(COMMITTED_INDEX, float(int(m.index_committed))),
        Observation(signals.APPLIED_INDEX, float(int(m.index_committed))),
        Observation(signals.REVISION, float(int(m.index_committed))),
        *(Observation(signal, value) for signal, value in CONSTANT.items()),
        Observation(IS_LEADER, float(m.lead == m.id)),
        Observation(DB_BYTES, float(m.knobs.db)),
        Observation(DB_IN_USE_BYTES, float(m.knobs.in_use)),
        Observation(VERSION, "3.5.30"),
    )
    seen = overridden(m, SourceName.METRICS, seen, now)
    return Reading(SourceName.METRICS, m.url, T0 + now, m.knobs.answers, m.id, seen)
