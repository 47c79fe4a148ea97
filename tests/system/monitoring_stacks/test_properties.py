"""Replicas, further jobs, unrelated labels and keep lists change no cluster and hide no fault."""

from itertools import count

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st
from tests.system.monitoring_stacks.asking import check
from tests.system.monitoring_stacks.scraping import stored
from tests.system.monitoring_stacks.stacks import KUBE_ETCD, PLAIN, labelled
from tests.system.monitoring_stacks.stores import PROMETHEUS, database, write_samples

from etcdscope.model.records import replace

pytestmark = pytest.mark.system

METRICS = (
    "etcd_server_id",
    "etcd_server_has_leader",
    "etcd_server_is_leader",
    "etcd_server_proposals_.*",
    "etcd_server_quota_backend_bytes",
    "etcd_mvcc_db_total_size_.*",
    "etcd_network_active_peers",
    "etcd_network_peer_sent_bytes_total",
    "etcd_network_peer_sent_failures_total",
    "etcd_network_peer_received_bytes_total",
    "etcd_network_peer_round_trip_time_seconds_bucket",
    "grpc_server_handled_total",
    "process_start_time_seconds",
)
UNRELATED = {"team": "db", "zone": "zone-{n}", "node": "node-{n}", "note": 'a "b" \\ (c|d'}
DURING_FAULTS = (540, 1200, 1610)


@st.composite
def two_sites(draw):
    """Draw the jobs of the sites `faulty` and `sound`, which have equal addresses and ids."""
    job = replace(
        draw(st.sampled_from([PLAIN, KUBE_ETCD])),
        keep="|".join(metric for metric in METRICS if not draw(st.booleans())),
        vanishes=draw(st.booleans()),
    )
    jobs = [labelled(job, **{k: v for k, v in UNRELATED.items() if draw(st.booleans())})]
    if draw(st.booleans()):
        jobs.append(replace(labelled(jobs[0], job="kubernetes-pods", app="etcd"), offset=15))
    if replica := draw(st.sampled_from(["", "replica", "prometheus_replica"])):
        second = draw(st.sampled_from([{"offset": 15}, {"blind_from": 0}]))
        jobs = [
            *(replace(labelled(one, **{replica: "0"}), **second) for one in jobs),
            *(labelled(one, **{replica: "1"}) for one in jobs),
        ]
    site = draw(st.sampled_from(["cluster", "k8s_cluster_name", "plant"]))
    return [
        *(labelled(one, **{site: "faulty"}) for one in jobs),
        *(replace(labelled(one, **{site: "sound"}), twin=True) for one in jobs),
    ]


@pytest.mark.parametrize("examples", [8, pytest.param(100, marks=pytest.mark.live)])
def test_the_clusters_stay_the_same_and_no_fault_is_healthy(examples, tmp_path):
    numbers = count()

    @settings(
        max_examples=examples,
        deadline=None,
        phases=[Phase.generate],
        suppress_health_check=[*HealthCheck],
    )
    @given(two_sites(), st.sampled_from(DURING_FAULTS))
    def holds(jobs, at):
        example = str(next(numbers))
        write_samples(url, stored([labelled(job, example=example) for job in jobs], at - 450, at))

        ran = check(url, at, "--selector", f'example="{example}"')

        found = {one.get("cluster_name"): one for one in ran.clusters}
        assert {name: len(one["members"]) for name, one in found.items()} == {
            "faulty": 3,
            "sound": 3,
        }, ran.err
        assert not found["faulty"]["summary"].startswith("Healthy")
        assert found["sound"]["verdict"] in ("ok", "unknown"), found["sound"]["summary"]

    with database(PROMETHEUS, tmp_path) as (url, _):
        holds()
