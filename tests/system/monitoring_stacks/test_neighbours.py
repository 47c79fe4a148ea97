"""A real store with cAdvisor's series names the pod beside a slow member."""

import re
from collections import defaultdict

import pytest
from tests.agent.sources.kubernetes.cadvisor import BUILD, node_series
from tests.system.monitoring_stacks.asking import check, watch
from tests.system.monitoring_stacks.scraping import T0, stored
from tests.system.monitoring_stacks.stacks import KUBE_ETCD
from tests.system.monitoring_stacks.stores import PROMETHEUS, database, write_samples

from etcdscope.model.records import replace

pytestmark = pytest.mark.system

NOW, SLOW_FROM, NODE = 170, 70, "10.0.0.1"


def with_slow_member(scrape_seconds):
    """From SLOW_FROM on, all fsyncs of the first member take over half a second."""
    samples = stored([replace(KUBE_ETCD, interval=15)], until=NOW)
    for labels, values in samples.items():
        named = dict(labels)
        if not named["instance"].startswith(f"{NODE}:"):
            continue
        before = [sample for sample in values if sample[0] < T0 + SLOW_FROM]
        after = values[len(before) :]
        match named["__name__"]:
            case "etcd_disk_wal_fsync_duration_seconds_bucket" if float(named["le"]) < 1:
                values[len(before) :] = [(at, before[-1][1]) for at, _ in after]
            case "etcd_disk_wal_fsync_duration_seconds_sum":
                values[len(before) :] = [(at, 40 * (at - before[-1][0])) for at, _ in after]
            case "scrape_duration_seconds":
                values[len(before) :] = [(at, scrape_seconds) for at, _ in after]
    return samples


def cadvisor(**load):
    """Two replicas of Prometheus have scraped the node."""
    samples = defaultdict(list)
    for replica in "01":
        target = {"instance": f"{NODE}:10250", "job": "kubelet", "prometheus_replica": replica}
        for at in range(SLOW_FROM, NOW, 30):
            for metric, labels, value in node_series(at, **load):
                pairs = ({"__name__": metric} | labels | target).items()
                samples[tuple(sorted(pair for pair in pairs if pair[1]))].append((T0 + at, value))
    return samples


@pytest.mark.parametrize(
    ("scrape_seconds", "load", "cause", "title"),
    [
        (0.01, {"build_writes": 5e7}, "wal-fsync-slow", f"{BUILD} is keeping the disk of"),
        (0.8, {}, "cpu-starved", f"{BUILD} is taking the CPU of"),
        pytest.param(0.01, {}, "wal-fsync-slow", ": the disk of", id="a harmless busy pod"),
    ],
)
def test_check_names_the_pod_that_harms_a_member(tmp_path, scrape_seconds, load, cause, title):
    with database(PROMETHEUS, tmp_path) as (url, _):
        write_samples(url, with_slow_member(scrape_seconds) | cadvisor(**load))
        (cluster,) = check(url, NOW).clusters

    incident = cluster["incidents"][0]
    assert incident["cause"] == cause
    assert title in incident["title"]


def with_node_exporter_for_totals(samples):
    """Drop the series of the machine and its root cgroup, as many stacks do."""
    kept = {labels: values for labels, values in samples.items() if "pod" in dict(labels)}
    for cpu in "01":
        for mode, share in (("idle", 0.02), ("user", 0.98)):
            labels = {"__name__": "node_cpu_seconds_total", "cpu": cpu, "mode": mode}
            pairs = (labels | {"instance": f"{NODE}:9100", "job": "node"}).items()
            kept[tuple(sorted(pairs))] = [(T0 + at, share * at) for at in range(0, NOW, 30)]
    return kept


@pytest.mark.parametrize("totals", ["cAdvisor", "node_exporter"])
async def test_the_agent_names_the_pod_and_asks_only_about_a_slow_members_node(tmp_path, totals):
    node = cadvisor()
    if totals == "node_exporter":
        node = with_node_exporter_for_totals(node)
    with database(PROMETHEUS, tmp_path) as (url, _):
        write_samples(url, with_slow_member(0.8) | node)
        seen = await watch(url, SLOW_FROM - 20, NOW)

    (engine,) = seen.engines.values()
    incident = engine.state.incidents[0]
    assert f"{BUILD} is taking the CPU of" in incident.title
    assert "uses 90 % of the 2 cores" in incident.summary
    asked = [(at, query) for at, query, _ in seen.queries if "container_cpu" in query]
    assert min(at for at, _ in asked) > SLOW_FROM
    assert {host for _, query in asked for host in re.findall(r"10[\\.\d]+", query)} == {
        NODE.replace(".", r"\\.")
    }
