"""What a poller reads and passes on. Its Prometheus scrapes every 15 s in virtual time."""

import asyncio
from collections.abc import Sequence
from itertools import count, takewhile

import pytest
from tests.virtual_time import T0, VirtualClock, VirtualLoop

from etcdscope.agent.sources.prometheus.clusters import ScrapedCluster
from etcdscope.agent.sources.prometheus.history import PrometheusHistory
from etcdscope.agent.sources.prometheus.live import Poller
from etcdscope.agent.sources.prometheus.roster import (
    DISCOVERY_INTERVAL_SECONDS,
    DISCOVERY_RETRY_SECONDS,
    ClusterRoster,
)
from etcdscope.agent.sources.prometheus.scrapes import Scrapes
from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.clients.prometheus.client import Series
from etcdscope.clients.prometheus.errors import PrometheusError
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace

INTERVAL = 15.0
NAMES = ("up", "etcd_server_has_leader", "etcd_server_is_leader")


class FakeHistory(PrometheusHistory):
    """A Prometheus that scrapes these clusters, each target at a moment of its own."""

    def __init__(self, *names: str) -> None:
        self.found = [
            ScrapedCluster(
                name,
                "job",
                tuple(
                    Target({"instance": f"{name}-{i}"}, frozenset({f"{name}{i}"})) for i in range(3)
                ),
            )
            for name in names
        ]
        self.read = 0
        self.warning = ""
        self.calls_age = 0.0  # of the list of gRPC methods and codes, at most
        self.late = 0.0  # seconds until a scrape can be read
        self.endless = ""  # the cluster whose series are too many

    async def clusters(self, start: float, end: float, **_) -> tuple[ScrapedCluster, ...]:
        return tuple(self.found)

    def take_warning(self) -> str:
        return ""

    async def grpc_matchers(self, targets: Sequence[Target], start: float, end: float) -> str:
        return str(end)

    async def scrapes(
        self, targets: Sequence[Target], start: float, end: float, calls: str, most_bytes: int = 0
    ) -> list[tuple[Target, list[Scrapes]]]:
        if self.endless and any(target.instance.startswith(self.endless) for target in targets):
            raise PrometheusError(Failure.TOO_LARGE, "endless", too_much=True)
        self.calls_age = max(self.calls_age, end - float(calls))
        found = []
        for target in targets:
            first = T0 - 1e4 + 5 * int(target.instance[-1])
            times = takewhile(
                lambda at: at <= end - self.late, (first + INTERVAL * n for n in count())
            )
            values = [(at, 1.0) for at in times if at > start]
            self.read += len(values)
            series = [Series({"__name__": name, **target.labels}, values) for name in NAMES]
            series.append(Series({"__name__": "etcd_server_id", "server_id": "a"}, values))
            found.append((target, [Scrapes(target.instance, series)] if values else []))
        return found


def polled(history: FakeHistory, seconds: float, *later: ScrapedCluster) -> dict[str, list[float]]:
    """Return the times of all scrapes that each cluster got; further clusters come later."""
    got: dict[str, list[float]] = {}

    async def take(poller: Poller, cluster: ScrapedCluster) -> None:
        times = got.setdefault(cluster.name, [])
        async for span in poller.spans(cluster):
            times += [reading.at for reading in span.readings]

    async def poll() -> None:
        poller = Poller(history, ClusterRoster(history, history.found), VirtualClock())
        tasks: list[asyncio.Task[None]] = []
        async with asyncio.TaskGroup() as group:
            poller.roster.on_new = lambda cluster: tasks.append(
                group.create_task(take(poller, cluster))
            )
            tasks += [group.create_task(take(poller, one)) for one in history.found]
            tasks.append(group.create_task(poller.run()))
            await asyncio.sleep(1)
            history.found += later
            await asyncio.sleep(seconds)
            for task in tasks:
                task.cancel()

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(poll())
    return got


def test_every_scrape_is_read_once() -> None:
    history = FakeHistory("a")

    times = polled(history, 600)["a"]

    assert len(times) == len({*times}) == 3 * (300 + 600) / INTERVAL
    assert history.read == len(times)
    assert history.calls_age < INTERVAL, "a new error code is read with the next scrape"


def test_scrapes_that_come_late_by_remote_write_are_not_lost() -> None:
    history = FakeHistory("a")
    history.late = 2 * INTERVAL

    assert len(polled(history, 600)["a"]) == 3 * (300 + 600 - history.late) / INTERVAL


@pytest.mark.exhaustive
def test_a_cluster_with_endless_series_does_not_blind_the_others() -> None:
    history = FakeHistory(*"abcdefg")
    history.endless = "c"

    got = polled(history, 600)

    reasons = got.pop("c")
    assert len(reasons) > 10
    assert {len(times) for times in got.values()} == {3 * (300 + 600) / INTERVAL}


@pytest.mark.parametrize("bound", ["", "much", "1e999", "-"])
def test_a_member_may_name_its_buckets_as_it_likes(bound: str) -> None:
    bucket = {"__name__": "etcd_disk_wal_fsync_duration_seconds_bucket", "le": bound}
    series = [Series({"__name__": "up"}, [(T0, 1.0)]), Series(bucket, [(T0, 3.0)])]

    (reading,) = Scrapes("m1", series).readings()

    assert reading.failure is None


def test_a_new_cluster_is_monitored_from_its_last_minutes_on() -> None:
    got = polled(FakeHistory("a"), DISCOVERY_INTERVAL_SECONDS + 60, *FakeHistory("b").found)

    assert min(got["b"]) < T0 + DISCOVERY_INTERVAL_SECONDS - 240


def test_a_new_cluster_appears_once_all_members_had_time_to_be_scraped() -> None:
    (new,) = FakeHistory("b").found
    half = replace(new, unscraped=("b3",))

    assert "b" not in polled(
        FakeHistory("a"), DISCOVERY_INTERVAL_SECONDS + DISCOVERY_RETRY_SECONDS / 2, half
    )
    assert "b" in polled(
        FakeHistory("a"), DISCOVERY_INTERVAL_SECONDS + 2 * DISCOVERY_RETRY_SECONDS, half
    )
