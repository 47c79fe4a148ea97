"""Which names are looked up, and what a resolver that hangs costs."""

import threading

import pytest

from etcdscope.agent.sources.peer_names import PeerNamesSource, look_up
from etcdscope.model.cluster import Member
from etcdscope.model.timeseries.peer_names import PEER_NAMES_ENDPOINT
from etcdscope.model.timeseries.window import Window


def listing(*urls):
    return lambda: Window(members=(Member("1", "m1", urls),))


@pytest.mark.parametrize(
    "url", ["http://10.0.0.1:2380", "https://[fd00::1]:2380", "http://localhost:2380", "http://["]
)
def test_without_a_name_nothing_is_polled(url):
    assert PeerNamesSource(listing(url), look_up).when_needed() == {}


async def test_a_lookup_that_hangs_is_silent_and_is_not_started_again():
    release, asked = threading.Event(), []

    def hang(host):
        asked.append(host)
        release.wait()
        return "resolved"

    source = PeerNamesSource(listing("http://M1.etcd.test:2380"), hang, seconds=0.01)
    assert [*source.when_needed()] == [PEER_NAMES_ENDPOINT]
    try:
        readings = [await source.read(PEER_NAMES_ENDPOINT, 0.0) for _ in range(3)]
    finally:
        release.set()

    states = [(one.key, one.value) for reading in readings for one in reading.observations]
    assert states == [("m1.etcd.test", "silent")] * 3
    assert len(asked) <= 1


@pytest.mark.system
def test_a_name_that_cannot_be_encoded_does_not_resolve():
    assert look_up("x" * 64 + ".test") == "unresolved"
