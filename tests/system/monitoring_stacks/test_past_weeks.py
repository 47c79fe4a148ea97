"""A real store gives the baseline that the agent's own history gives."""

import time
from collections import defaultdict

import pytest
from tests.agent.store.weeks import GIB, MIB, past
from tests.system.e2e.agents import configured
from tests.system.monitoring_stacks.asking import check
from tests.system.monitoring_stacks.scraping import T0
from tests.system.monitoring_stacks.stores import (
    PROMETHEUS,
    VICTORIA_METRICS,
    database,
    write_samples,
)

from etcdscope.model.reading import Histogram

pytestmark = pytest.mark.system
LEAK = "will reach its quota in about 5 days"
DISK = "is 32 times slower than last week: WAL fsync p99 64 ms, up from 2 ms"


def scrapes(now, cluster, **story):
    """Return a week of one member: a scrape in twenty minutes, and lately one in 15 s."""
    samples, recent = defaultdict(list), range(-700, 600, 15)
    week = [*past(now - 705, ["a1"], size=5.3 * GIB, quota=8 * GIB, every=1200, **story)]

    def add(at, name, value, **labels):
        labels |= {"__name__": name, "job": "etcd", "instance": "m1:2379", "cluster": cluster}
        samples[tuple(sorted(labels.items()))].append((at, value))

    for at, reading in [(one.at, one) for one in week] + [(now + s, week[-1]) for s in recent]:
        for name in ("up", "etcd_server_has_leader", "etcd_server_is_leader"):
            add(at, name, 1)
        add(at, "etcd_server_id", 1, server_id=cluster.encode().hex())
        for seen in reading.observations:
            if isinstance(seen.value, Histogram):
                for bound, count in zip(seen.value.bounds, seen.value.counts, strict=True):
                    add(
                        at,
                        f"{seen.signal.names[0]}_bucket",
                        count,
                        le=str(bound).replace("inf", "+Inf"),
                    )
            else:
                add(at, seen.signal.names[0], seen.value)
    return samples


@pytest.mark.parametrize("kind", [PROMETHEUS, VICTORIA_METRICS])
def test_check_finds_the_leak_and_the_slower_disk_in_their_own_cluster(kind, tmp_path):
    now = time.time() - 600
    with database(kind, tmp_path) as (url, _):
        leaking = scrapes(now, "leaks", a_day=550 * MIB, slowed=["a1"])
        write_samples(url, leaking | scrapes(now, "steady"))

        ran = check(url, now - T0)

    leaks, steady = ({i["cause"]: i["summary"] for i in one["incidents"]} for one in ran.clusters)
    assert LEAK in leaks["quota-forecast"]
    assert "growing by 550 MiB a day" in leaks["quota-forecast"]
    assert DISK in leaks["disk-slower"]
    assert not steady.keys() & {"quota-forecast", "disk-slower"}


@pytest.mark.nightly
async def test_an_agent_without_a_history_warns_from_its_start(tmp_path):
    with database(PROMETHEUS, tmp_path) as (url, _):
        write_samples(url, scrapes(time.time(), "leaks", a_day=550 * MIB))
        async with configured("--prometheus", url) as agent:
            await agent.run.until(lambda: agent.run.events("opened", cause="quota-forecast"))

    [opened] = agent.run.events("opened", cause="quota-forecast")
    assert opened["severity"] == "warning"
    assert LEAK in opened["summary"]
