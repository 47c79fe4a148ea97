"""The simulation's members count the bytes between them as the recorded ones do."""

from itertools import permutations

import pytest
from tests.series.situations import RECORDED
from tests.series.test_recorded import CLUSTERS
from tests.simulation.cluster import RESPONSE_BYTES
from tests.simulation.series import keepalive_bytes, message_share

from etcdscope.agent.store.recording import open_recording
from etcdscope.model.signal import LEADER, PEER_RECEIVED_BYTES, PEER_SENT_BYTES, VERSION

PERIOD_SECONDS = 5 / 3


class Counted:
    """The values of a recording, by member."""

    def __init__(self, path):
        self.series = {}
        for reading in (r for evaluation in open_recording(path) for r in evaluation.readings):
            for one in reading.observations:
                key = reading.member, one.signal, one.key
                self.series.setdefault(key, []).append((reading.ended, one.value))
        self.versions = {m: self.last(m, s) for m, s, _ in self.series if m and s is VERSION}

    def last(self, member, signal):
        return self.series[member, signal, ""][-1][1]

    def rate(self, member, signal, peer):
        (began, first), *_, (ended, last) = self.series[member, signal, peer]
        return (last - first) / (ended - began)


@pytest.mark.exhaustive
@pytest.mark.parametrize("cluster", CLUSTERS)
@pytest.mark.parametrize("name", ["healthy-3", "healthy-5"])
def test_the_simulated_sizes_are_those_of_real_members(cluster, name):
    real = Counted(RECORDED / cluster / f"{name}.recording")
    versions = real.versions
    leader = real.last(min(versions), LEADER)
    followers = versions.keys() - {leader}

    def per_second(receiver, sender):
        return sum(keepalive_bytes(versions[receiver], versions[sender])) / PERIOD_SECONDS

    assert len(versions) == int(name[-1])
    for member in versions:
        expected = sum(per_second(member, peer) for peer in versions.keys() - {member})
        assert real.rate(member, PEER_RECEIVED_BYTES, "0") == pytest.approx(expected, rel=0.03)
    for one, other in permutations(followers, 2):
        expected = per_second(one, one)
        assert real.rate(one, PEER_SENT_BYTES, other) == pytest.approx(expected, rel=0.03)
    for one in followers:
        # The clients' reads and writes add to the responses to heartbeats.
        responses = RESPONSE_BYTES * message_share(versions[one])
        assert real.rate(one, PEER_SENT_BYTES, leader) > responses
