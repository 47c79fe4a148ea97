"""The member list that a command line gives, and when it may be used."""

import pytest
from tests.core.detect.windows import NOW

from etcdscope.agent.sources.initial_members import confirmed_members, initial_members
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import PEER_SENT_BYTES
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window

CLUSTER = ",".join(f"m{n}=http://10.0.0.{n}:2380" for n in (1, 2, 3))
INITIAL = initial_members(["etcd", "--initial-cluster", CLUSTER, "-initial-cluster-token=t"])
M1, M2, M3 = (member.id for member in INITIAL)
URLS = [f"http://10.0.0.{n}:2379" for n in (1, 2, 3)]


def test_the_id_is_the_one_that_etcd_gives_its_default_member():
    [member] = initial_members(["etcd", "--initial-cluster=default=http://localhost:2380"])

    assert (member.id, member.name) == ("8e9e05c52164694d", "default")


@pytest.mark.parametrize(
    ("peers", "endpoints", "used"),
    [
        pytest.param([M2, M3], URLS, True, id="all match"),
        pytest.param([M2, M3, "f00"], URLS, False, id="a member was added"),
        pytest.param([M2], URLS, False, id="a member was removed"),
        pytest.param([M2, "f00"], URLS, False, id="a member was replaced"),
        pytest.param([M2, M3], URLS[:2], False, id="a member has no endpoint"),
        pytest.param([M2, M3], [*URLS, "http://10.0.0.3:2479"], False, id="two on one host"),
    ],
)
def test_the_initial_members_are_used_only_if_metrics_and_endpoints_match(peers, endpoints, used):
    sent = tuple(Observation(PEER_SENT_BYTES, 1.0, peer) for peer in peers)
    scrape = Reading(SourceName.METRICS, URLS[0], NOW, member=M1, observations=sent)
    polls = [Reading(SourceName.MEMBERS, url, NOW) for url in endpoints]

    members = confirmed_members(slide(Window(), [scrape, *polls], NOW), INITIAL)

    expected = [(f"m{n}", (url,)) for n, url in enumerate(URLS, 1)] if used else []
    assert [(member.name, member.client_urls) for member in members] == expected
