"""The only endpoint is a load balancer, whose connections lead to different members."""

import pytest

from etcdscope.agent.monitoring.endpoints import PolledEndpoints
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import MEMBER_LIST
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window

BALANCER, NOW = "http://10.0.0.9:2379", 1000.0
URLS = {f"a{n}": f"http://10.0.0.{n}:2379" for n in (1, 2, 3)}
MEMBERS = tuple(Member(one, one, (), (url,)) for one, url in URLS.items())


def first_polls(scraped):
    listed = (Observation(MEMBER_LIST, MemberList(MEMBERS)),)
    readings = [
        Reading(SourceName.STATUS, BALANCER, NOW, member="a1"),
        Reading(SourceName.MEMBERS, BALANCER, NOW, member="a1", observations=listed),
        Reading(SourceName.METRICS, BALANCER, NOW, member=scraped),
    ]
    return slide(Window(), readings, NOW)


def test_the_member_list_counts_although_another_member_has_answered_since():
    assert first_polls("a2").members == MEMBERS


@pytest.mark.parametrize(
    ("scraped", "failure", "url"),
    [
        pytest.param("a2", None, URLS["a1"], id="the advertised URLs work"),
        pytest.param("a2", Failure.TIMEOUT, BALANCER, id="nothing else leads to etcd"),
        pytest.param("a1", None, BALANCER, id="it always leads to the same member"),
    ],
)
def test_a_balancer_is_only_used_to_find_the_members(scraped, failure, url):
    direct = Reading(SourceName.STATUS, URLS["a3"], NOW, member="a3", failure=failure)
    window = slide(first_polls(scraped), [direct], NOW)

    chosen = PolledEndpoints([BALANCER]).choose(window, NOW)

    assert {*chosen} == {url, URLS["a2"], URLS["a3"]}
