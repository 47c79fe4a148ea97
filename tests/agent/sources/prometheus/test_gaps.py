"""Verdicts while Prometheus' answers are partial, late or relabelled; in virtual time."""

import asyncio
import json
import re
from functools import cache
from random import Random

import pytest
from tests.virtual_time import T0, VirtualClock, VirtualLoop

from etcdscope.agent.monitoring.scraped import ScrapedEngine
from etcdscope.agent.sources.prometheus.grouping import group_into_clusters
from etcdscope.agent.sources.prometheus.history import PrometheusHistory
from etcdscope.agent.sources.prometheus.live import Poller
from etcdscope.agent.sources.prometheus.roster import ClusterRoster
from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.clients.prometheus.client import Series
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import EventKind, Level
from etcdscope.model.records import replace

pytestmark = pytest.mark.replay

MEMBERS = ("m1", "m2", "m3")
INTERVAL = 15
NEVER = float("inf")


class Store(PrometheusHistory):
    """Scrapes of a cluster that m1 leads. Times are seconds since the start of the agent.

    ``delay(member, metric, time)``: until that sample can be read. ``labels(member, time)``: of the
    target. ``removed``: when m3 is removed. ``outage``: when m2 and m3 die.
    """

    def __init__(self, *, delay=None, labels=None, warning="", removed=NEVER, outage=NEVER):
        super().__init__(self)
        self.delay = delay or (lambda *_: 0)
        self.labels = labels or (lambda *_: {})
        self.warning, self.removed, self.outage = warning, removed, outage

    def take_warning(self):
        return self.warning

    def target(self, member, at):
        return {"job": "etcd", "cluster": "a", "instance": member} | self.labels(member, at)

    def samples(self, member, at):
        works = at < self.outage
        yield "up", {}, works or member == "m1"
        yield "scrape_duration_seconds", {}, 0.01
        if works or member == "m1":
            yield "etcd_server_id", {"server_id": member}, 1
            yield "etcd_server_has_leader", {}, works
            yield "etcd_server_is_leader", {}, works and member == "m1"
            yield "etcd_mvcc_db_total_size_in_bytes", {}, 1e6
            yield "etcd_server_quota_backend_bytes", {}, 2e9
            yield "etcd_mvcc_put_total", {}, 1000 + min(at, self.outage)
            call = {"grpc_type": "unary", "grpc_method": "Txn", "grpc_code": "OK"}
            yield "grpc_server_handled_total", call, 1000 + min(at, self.outage)
            for peer in sorted({*MEMBERS} - {member}):
                sent = 1000 + (min(at, self.removed) if peer == "m3" else at)
                yield "etcd_network_peer_sent_bytes_total", {"To": peer}, 500 * sent

    async def clusters(self, start, end, **_):
        targets = {}
        for number, member in enumerate(MEMBERS):
            ids, peers = frozenset({member}), frozenset(MEMBERS) - {member}
            for at in range(-600 + 4 * number, int(end - T0) + 1, INTERVAL):
                labels = self.target(member, at)
                new = Target(labels, ids, peers, starts=frozenset({number}), first_at=T0 + at)
                targets[str(labels)] = replace(targets.get(str(labels), new), last_at=T0 + at)
        return group_into_clusters([*targets.values()])

    async def grpc_matchers(self, *_):
        return 'grpc_code=~"|OK"'

    async def query(self, query, end, _):
        now, found = end - T0, {}
        start = now - int(re.search(r"\[(\d+)ms]", query)[1]) / 1000
        matchers = [(k, json.loads(v)) for k, v in re.findall(r'(\w+)=~?("[^"]*")', query)]
        for number, member in enumerate(MEMBERS):
            for at in range(-600 + 4 * number, int(now) + 1, INTERVAL):
                for name, more, value in self.samples(member, at) if at > start else ():
                    if at + self.delay(member, name, at) > now:
                        continue
                    labels = {"__name__": name, **self.target(member, at), **more}
                    if all(re.fullmatch(v, labels.get(k, "")) for k, v in matchers):
                        series = found.setdefault(str(labels), Series(labels))
                        series.values.append((T0 + at, float(value)))
        return [*found.values()]


class Watched:
    """What an agent reports of a store. ``verdicts``: by the time of the data."""

    def __init__(self, store, seconds):
        self.events, self.verdicts = [], {}
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            runner.run(self.watch(store, seconds))
        self.last = self.state.verdict
        self.levels = [e.verdict.level for e in self.events if e.verdict]
        self.opened = [e.incident.cause for e in self.events if e.kind is EventKind.OPENED]
        self.blind = {spot.source: spot.why for spot in self.state.judged.blind_spots}

    async def watch(self, store, seconds):
        def deliver(evaluation, events):
            self.events += events
            self.state = engine.state
            self.verdicts[evaluation.now - T0] = engine.state.verdict

        (cluster,) = await store.clusters(T0, T0)
        poller = Poller(store, ClusterRoster(store, [cluster]), VirtualClock())
        engine = ScrapedEngine(cluster, poller.spans(cluster), State(DETECTORS), deliver)
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(poller.run()), group.create_task(engine.run())]
            await asyncio.sleep(seconds)
            for task in tasks:
                task.cancel()


def missing(members, since, until=NEVER):
    return lambda member, _, at: NEVER if member in members and since < at < until else 0


@pytest.mark.parametrize(
    ("lost", "since", "warning"),
    [("m2 m3", 0, "store down"), ("m1 m2", 0, ""), ("m2 m3", -1000, "")],
)
def test_members_without_series_stay_and_the_state_is_unknown(lost, since, warning):
    seen = Watched(Store(delay=missing(lost, since), warning=warning), 400)

    assert {v.level for at, v in seen.verdicts.items() if at > 40} == {Level.UNKNOWN}
    assert {v.voters for v in seen.verdicts.values()} == {3}
    assert seen.levels[-1] is Level.UNKNOWN
    assert seen.opened == ["cluster-unobserved"]
    assert seen.blind["prometheus-targets"].endswith(lost.replace(" ", " and "))
    assert seen.blind.get("prometheus-partial", "") == warning


@pytest.mark.parametrize(
    ("removed", "since", "says"),
    [
        (0, 0, "2 members tolerate no"),
        (-900, -900, "2 members tolerate no"),
        (NEVER, 0, "2 of 3 members up, leader m1. Prometheus has no recent scrape of m3."),
    ],
)
def test_a_member_leaves_only_if_the_leader_stops_sending_to_it(removed, since, says):
    seen = Watched(Store(delay=missing("m3", since), removed=removed), 360)

    assert [e.verdict for e in seen.events if e.verdict][-1].sentence.startswith(says)


class Renamed(Store):
    """After 20 s, some targets report new ids. ``kept``: the leader still sends to the old ones."""

    def __init__(self, renamed, *, kept=False):
        super().__init__()
        self.renamed, self.kept = renamed.split(), kept

    def samples(self, member, at):
        for name, labels, value in super().samples(member, at):
            ids = {k: v + "new" for k, v in labels.items() if at > 20 and v in self.renamed}
            yield name, labels | ids, value
            if "To" in ids and (self.kept or member not in self.renamed):
                yield name, labels, value if self.kept else 500 * 1000


@pytest.mark.parametrize("renamed", ["m3", "m1 m2 m3"], ids=["replaced", "restored"])
def test_an_id_is_dropped_when_its_target_reports_another(renamed):
    seen = Watched(Renamed(renamed), 90)

    assert {v.voters for at, v in seen.verdicts.items() if at > 60} == {3}
    assert seen.last.sentence.startswith("Healthy: 3 of 3")


def test_a_member_that_has_only_lost_its_address_to_another_stays():
    seen = Watched(Renamed("m3", kept=True), 90)

    assert {v.voters for at, v in seen.verdicts.items() if at > 30} == {4}


@pytest.mark.parametrize("since", [-1000, 0])
def test_an_empty_prometheus_is_a_warning_until_scrapes_return(since):
    seen = Watched(Store(delay=missing(MEMBERS, since, 200)), 320)

    assert seen.opened == ["cluster-unobserved"]
    assert seen.last.sentence.startswith("Healthy: 3 of 3")


@pytest.mark.parametrize("members", ["m1", "m1 m2 m3"])
@pytest.mark.parametrize("label", ["job", "added", "instance", "cluster"])
def test_relabelled_targets_are_followed(members, label):
    def labels(member, at):
        value = f"new{member}" if label == "instance" else "new"
        return {label: value} if member in members and at > 10 else {}

    seen = Watched(Store(labels=labels), 130)

    assert all(v.sentence.startswith("Healthy: 3 of 3") for t, v in seen.verdicts.items() if t > 90)
    assert max(seen.verdicts) > 120
    assert not seen.opened


def test_a_scrape_is_read_again_if_up_arrives_before_its_other_series():
    seen = Watched(Store(delay=lambda _, metric, __: 0 if metric == "up" else 4), 100)

    assert {(v.level, v.leader) for v in seen.verdicts.values()} == {(Level.OK, "m1")}


def test_scrapes_that_stay_incomplete_are_a_blind_spot():
    seen = Watched(Store(delay=lambda _, name, at: NEVER if "leader" in name and at > 0 else 0), 90)

    assert seen.last.level is Level.UNKNOWN
    assert "lack etcd_server_has_leader" in seen.blind["prometheus-series"]


@pytest.mark.parametrize("since", [-1000, 0])
def test_late_scrapes_are_followed_and_their_delay_is_shown(since):
    seen = Watched(Store(delay=lambda _, __, at: 75 if at > since else 0), 220)

    assert re.fullmatch(r"Healthy: 3 of 3 .* Scrapes arrive 7\d s late.", seen.last.sentence)
    assert "prometheus-delay" in seen.blind
    assert seen.state.evaluated_at > T0 + 200
    assert not seen.opened


def test_one_late_member_does_not_delay_the_others():
    seen = Watched(Store(delay=lambda member, *_: 120 if member == "m3" else 0), 100)

    assert max(seen.verdicts) > 90
    assert seen.last.sentence.endswith("Prometheus has no recent scrape of m3.")


def test_an_incident_stays_open_while_its_series_are_missing():
    seen = Watched(Store(outage=0, delay=missing("m2 m3", 60)), 200)

    assert [i.cause for i in seen.state.incidents] == seen.opened == ["quorum-lost"]


@pytest.mark.parametrize("seed", range(10))
def test_an_outage_is_never_healthy_whichever_series_are_lost_or_late(seed):
    @cache
    def delay(member, metric, at):
        of_member = Random(f"{seed}{member}").choice([0, 0, 75, NEVER])
        of_series = Random(f"{seed}{member}{metric}").choice([0, 0, 0, 4, 40, NEVER])
        return of_member + of_series if at > -20 else 0

    seen = Watched(Store(delay=delay, outage=0), 400)

    later = [v for at, v in seen.verdicts.items() if at > 2.2 * INTERVAL]
    assert {v.voters for v in later} == {3}
    assert Level.OK not in {v.level for v in later}
    assert seen.opened
