"""When a kubelet is read: rarely for a baseline, and all the time while its member is slow."""

from types import SimpleNamespace

import pytest
from tests.agent.sources.kubernetes.cadvisor import page
from tests.agent.sources.kubernetes.test_kubelet import kubelet, read
from tests.core.detect.windows import NOW, window

from etcdscope.agent.wiring.neighbour_sources import BASELINE_SECONDS, NeighbourSources
from etcdscope.core.diagnose.runner import DetectionResult
from etcdscope.core.diagnose.step import State
from etcdscope.model.finding import Finding, Severity, Subject
from etcdscope.model.records import replace

pytestmark = pytest.mark.system

SLOW = Finding(Subject.member("m1"), Severity.WARNING, "slow", (), detector="wal-fsync-slow")


def poller(access, *, keeps_baseline):
    """Return a function that polls what is due after so many seconds, and returns the uses."""
    states = []
    kubernetes = SimpleNamespace(client=None, apiserver_urls=list, kubelet=lambda _: access)
    sources = NeighbourSources(kubernetes, lambda: states[-1], keeps_baseline=keeps_baseline)

    async def poll(seconds, *findings):
        seen = replace(window(members="m1"), now=NOW + seconds)
        states.append(State((), window=seen, judged=DetectionResult(findings, ())))
        return [(await read(one, NOW + seconds))[0] for one in sources.when_needed().values()]

    return poll


async def test_a_healthy_node_is_read_rarely_and_nothing_of_it_is_reported(tmp_path):
    async with kubelet(tmp_path) as (source, played):
        poll, polled = poller(source.access, keeps_baseline=True), []
        for seconds in (0, 5, BASELINE_SECONDS - 5, BASELINE_SECONDS + 5):
            played.text = page(100 + seconds)  # its cores are busy
            polled.append(await poll(seconds))

    assert polled == [[{}], [], [], [{}]]


async def test_check_reads_only_the_node_of_a_slow_member(tmp_path):
    async with kubelet(tmp_path) as (source, played):
        poll = poller(source.access, keeps_baseline=False)
        await poll(0)
        assert played.requests == []
        await poll(1, SLOW)

    assert len(played.requests) == 1


async def test_the_baseline_shows_who_has_taken_the_memory(tmp_path):
    async with kubelet(tmp_path) as (source, played):
        poll = poller(source.access, keeps_baseline=True)
        played.text = page(100, memory={"database": 5.0, "cache": 0.5})
        await poll(0)
        played.text = page(400, memory={"database": 5.0, "cache": 2.9})
        (uses,) = await poll(300, SLOW)

    grown = {one.owner.name: round(one.growth / 2**30, 1) for one in uses["memory"].consumers}
    assert grown == {"database": 0.0, "cache": 2.4}
