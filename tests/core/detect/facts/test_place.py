"""The platform is that of the members, and is remembered while it cannot be observed."""

import pytest
from tests.core.detect.windows import window

from etcdscope.agent.monitoring.criteria import criteria_of, with_criteria
from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.core.detect.facts.place import detect_platform
from etcdscope.model.cluster import Member
from etcdscope.model.knowledge.place import platform_on_host, pod_named_by
from etcdscope.model.persisted import PersistedState
from etcdscope.model.records import replace
from etcdscope.model.signal import FLAGS, PLACE, PROCESS_SETUP
from etcdscope.model.values.location import ProcessSetup

PLAIN = {FLAGS: (("name", "m"),)}


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        pytest.param({}, "kubeadm", id="nothing answers"),
        pytest.param({"m1": PLAIN}, "kubeadm", id="one command line shows none"),
        pytest.param({"m1": PLAIN, "m2": PLAIN}, "", id="all members have left it"),
        pytest.param({"m1": {PLACE: "k3s"}}, "k3s", id="another one is seen"),
    ],
)
def test_the_last_known_platform_holds_until_it_is_contradicted(seen, expected):
    persisted = PersistedState(platform="kubeadm")

    assert detect_platform(replace(window(seen, members="m1 m2"), persisted=persisted)) == expected


def with_members(seen, peer_url, client_url):
    member = Member("m1", "m1", (peer_url,), (client_url,))
    return replace(window(seen, members="m1"), members=(member,))


def on_host(platform, unit=""):
    return {PROCESS_SETUP: ProcessSetup(unit, platform=platform)}


@pytest.mark.parametrize(
    ("seen", "host", "ports", "expected"),
    [
        ({PLACE: "kubeadm"}, "10.0.0.1", (2380, 2379), "kubeadm"),
        pytest.param({PLACE: "kubeadm"}, "10.0.0.1", (2382, 2383), "", id="its certificates"),
        ({PLACE: "kops"}, "etcd-a.internal", (2381, 4002), "kops"),
        pytest.param({PLACE: "kops"}, "10.0.0.1", (2380, 2379), "", id="only in /opt"),
        ({}, "etcd-0.etcd.shop.svc.cluster.local", (2380, 2379), "statefulset"),
        ({}, "etcd-0.etcd.shop.svc", (2380, 2379), "statefulset"),
        ({PLACE: "bitnami"}, "etcd-0.etcd.shop.svc", (2380, 2379), "bitnami"),
        ({PLACE: "bitnami", **on_host("docker")}, "etcd", (2380, 2379), "docker"),
        ({PLACE: "kubeadm", **on_host("systemd", "etcd")}, "10.0.0.1", (2380, 2379), "systemd"),
    ],
)
def test_the_platform_follows_from_what_a_member_shows(seen, host, ports, expected):
    urls = (f"https://{host}:{port}" for port in ports)

    assert detect_platform(with_members({"m1": seen}, *urls)) == expected


def test_the_platform_that_the_user_names_wins_also_in_a_replay():
    recorded = criteria_of(initial_state({}, runs_in="talos"))
    replayed = with_criteria(
        replace(initial_state({}), window=window({"m1": {PLACE: "k3s"}})), recorded
    )

    assert detect_platform(replayed.window) == "talos"


@pytest.mark.parametrize(
    ("peer_urls", "expected"),
    [
        ([], "kubeadm"),
        (["https://10.0.0.1:2380"], "kubeadm"),
        (["https://10.0.0.1:2382"], ""),
        (["http://etcd-0.etcd.shop.svc:2380"], "statefulset"),
    ],
)
def test_data_on_a_kubeadm_node_may_be_that_of_another_etcd(peer_urls, expected):
    assert platform_on_host("kubeadm", peer_urls) == expected


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://db-1.db-headless.shop.svc.cluster.local:2380", ("db-1", "shop")),
        ("http://db-1.db-headless.shop.svc:2380", ("db-1", "shop")),
        ("http://db-1.shop.svc:2380", ("", "")),  # a Service, whose pod may have another name
        ("http://10.0.0.1:2380", ("", "")),
    ],
)
def test_a_peer_url_can_name_the_pod_and_its_namespace(url, expected):
    assert pod_named_by(url) == expected
