"""Many clusters, deleted clusters, failing targets and outages, in real stores."""

import asyncio
import time

import pytest
from tests.agent.sinks.fakes import receiving
from tests.system.e2e.agents import configured
from tests.system.monitoring_stacks.asking import causes, check, command, watch
from tests.system.monitoring_stacks.recording import KILL
from tests.system.monitoring_stacks.scraping import T0, stored
from tests.system.monitoring_stacks.stacks import KUBE_ETCD, PLAIN, labelled
from tests.system.monitoring_stacks.stores import (
    PROMETHEUS,
    VICTORIA_METRICS,
    database,
    write_samples,
)

from etcdscope.agent.sources.prometheus.history import PrometheusHistory
from etcdscope.agent.sources.prometheus.targets import Target
from etcdscope.clients.prometheus.client import PrometheusAccess, PrometheusClient
from etcdscope.core.detect.scrapes.cluster import ESSENTIAL_METRICS
from etcdscope.model.records import replace

pytestmark = pytest.mark.system

FEW = replace(PLAIN, keep="|".join(ESSENTIAL_METRICS))
SOUND = replace(FEW, twin=True)


@pytest.fixture
def url(tmp_path):
    with database(VICTORIA_METRICS, tmp_path, "-search.maxQueryLen=5000") as (found, _):
        yield found


def test_targets_that_never_answered_are_named_with_their_fix(url):
    write_samples(url, stored([replace(KUBE_ETCD, blind_from=0)], until=170))

    ran = check(url, 170)

    assert ran.code == 3
    assert "10.0.0.1:2381, 10.0.0.2:2381 and 10.0.0.3:2381" in ran.clusters[0]["summary"]
    assert "--listen-metrics-urls" in ran.clusters[0]["summary"]


def test_a_mistyped_target_is_forgotten_once_it_is_removed(url):
    mistyped = replace(labelled(FEW, instance="typo-{n}:2379"), blind_from=0, ends=90)
    write_samples(url, stored([SOUND, mistyped], until=170))

    ran = check(url, 170)

    assert (ran.code, len(ran.clusters)) == (0, 1)


@pytest.mark.parametrize("job", ["etcd", "kube-etcd"])
def test_an_agent_follows_a_corrected_port(url, job):
    wrong = replace(labelled(FEW, job=job, instance="{ip}:2380"), blind_from=0, ends=1000)
    write_samples(url, stored([wrong], 850, 1200) | stored([SOUND], 1000, 1200))

    seen = asyncio.run(watch(url, 980, 1180, every=20))

    assert seen.engines.keys() - seen.retired == {"etcd"}
    assert seen.engines["etcd"].state.verdict.margin == 1


def test_a_member_that_died_before_the_first_scrape_belongs_to_its_cluster(url):
    write_samples(url, stored([PLAIN], KILL + 100, KILL + 300))

    (cluster,) = check(url, KILL + 300).clusters

    assert (len(cluster["members"]), causes(cluster)) == (3, ["member-down"])


def test_check_prints_the_worst_cluster_first(url):
    jobs = {"a": SOUND, "b": replace(SOUND, ends=1080), "c": FEW}
    write_samples(url, stored([labelled(job, cluster=n) for n, job in jobs.items()], 900, 1200))

    ran = command("check", "--prometheus", url, at=1200)

    worst, vanished, sound = ran.out.splitlines()
    assert ran.code == 2
    assert " c: No member completes requests. Quorum lost" in worst
    assert " b: Cluster state unknown" in vanished
    assert " a: Healthy" in sound


def test_a_query_that_the_store_finds_too_long_is_split(url):
    instance = "ip-10-12-%d-10{n}.eu-west-1.compute.internal:2381"
    jobs = [labelled(SOUND, cluster=str(n), instance=instance % n) for n in range(30)]
    write_samples(url, stored(jobs, until=120))

    seen = asyncio.run(watch(url, 100, 120))

    assert [engine.state.verdict.margin for engine in seen.engines.values()] == [1] * 30


async def test_a_target_that_has_only_just_become_due_can_be_read(tmp_path):
    target = Target({"instance": "10.0.0.1:2379"})
    with database(PROMETHEUS, tmp_path) as (url, _):
        async with PrometheusClient(PrometheusAccess(url)) as client:
            history = PrometheusHistory(client)
            for seconds in (0.0001, 0.001):
                read = await history.scrapes([target], T0, T0 + seconds, 'grpc_code=""')

                assert [one for one, _ in read] == [target]


def test_a_shard_follows_new_addresses_without_reading_other_clusters(url):
    write_samples(url, stored([labelled(SOUND, cluster=name) for name in ("own", "other")]))

    seen = asyncio.run(watch(url, 150, 1400, monitors=lambda name, _: name == "own", every=30))

    # The first periodic discovery still finds the members of this young store new.
    answers = (answer for at, _, answer in seen.queries if 150 < at < 750 or at > 800)
    assert {s.metric.get("cluster", "own") for answer in answers for s in answer} == {"own"}
    assert seen.engines["own"].state.verdict.margin == 1
    assert not seen.incidents["own"]


@pytest.mark.live
def test_a_deleted_cluster_retires_unless_it_was_failing(url):
    jobs = {"kept": SOUND, "deleted": replace(SOUND, ends=1200), "lost": replace(FEW, ends=1200)}
    write_samples(url, stored([labelled(job, cluster=n) for n, job in jobs.items()], 900, 5700))

    seen = asyncio.run(watch(url, 1000, 5600, every=120))
    ran = check(url, 5600)

    assert seen.retired == ["deleted"]
    assert [one.cause for one in seen.incidents["lost"].values() if one.open] == ["quorum-lost"]
    assert len(ran.clusters) == 1
    assert "no scrape for an hour: deleted and lost" in ran.err


@pytest.mark.live
async def test_an_agent_waits_for_its_store_and_keeps_names_and_incidents(
    tmp_path, unused_tcp_port
):
    config = tmp_path / "agent.toml"
    url = f"http://127.0.0.1:{unused_tcp_port}"
    flags = ("--prometheus", url, "--config", config, "--data-dir", tmp_path / "agent")
    async with receiving() as receiver:
        config.write_text(
            "[limits.cluster-unobserved]\nwarning = 1\n"
            f"[receivers.db]\nwebhook = ['{receiver.url}']\nmatchers = ['team=db']\n"
        )
        async with configured(*flags, "--copy-labels", "team") as agent:
            events, until = agent.run.events, agent.run.until
            await until(lambda: events("opened", cause="cluster-unobserved"))
            assert "refuses connections" in events("opened")[0]["summary"]
            with database(PROMETHEUS, tmp_path, port=unused_tcp_port):
                write_samples(url, outage_until_now())
                await until(lambda: events("closed", cause="cluster-unobserved"))
                await until(lambda: events("opened", "changed", cause="quorum-lost"))
                while not receiver.requests:  # noqa: ASYNC110
                    await asyncio.sleep(0.1)
        async with configured(*flags, "--cluster-name", "renamed") as agent:
            events, until = agent.run.events, agent.run.until
            await until(lambda: events("opened", cause="cluster-unobserved"))
            with database(PROMETHEUS, tmp_path, port=unused_tcp_port):
                await until(lambda: "New cluster: etcd:" in str(agent.run))
                await until(lambda: events("closed", cause="cluster-unobserved"))

    assert not events("closed", cause="quorum-lost")


def outage_until_now():
    shift = time.time() - (T0 + 1130)
    samples = stored([labelled(FEW, team="db")], 950, 1250)
    return {key: [(at + shift, value) for at, value in values] for key, values in samples.items()}
