"""When the agent reads etcd's changes only to keep the writers in its history."""

import asyncio
from itertools import pairwise

import pytest
from tests.agent.sources.registry.test_source import WELL
from tests.core.detect.windows import window
from tests.virtual_time import VirtualClock, VirtualLoop

from etcdscope.agent.sources.registry.changes.writers import (
    FAILURE_PAUSE_SECONDS,
    SURGE_PAUSE_SECONDS,
    WARNING_PAUSE_SECONDS,
    WritersSource,
)
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.finding import CLUSTER, Finding, Severity
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import PUT_BYTES
from etcdscope.model.timeseries.series import NO_POINTS

NEAR = Finding(CLUSTER, Severity.WARNING, "", (), detector="quota-near")
NOTE = Finding(CLUSTER, Severity.INFO, "", (), detector="registry-growing")
SILENT = replace(window(), targets={})  # no member responds, so each reading is empty


def readings(rate_at, findings=(), *, seconds=3000, seen=SILENT):
    """Return the readings by second. ``rate_at``: the bytes that a member writes in a second."""

    def refuse(_):
        raise EtcdError(Failure.PERMISSION_DENIED, "the user may not do this")

    async def run():
        clock, found, written = VirtualClock(), {}, dict.fromkeys(("m1", "m2", "m3"), 0.0)
        current = seen
        source = WritersSource(refuse, clock, lambda: current, lambda: findings)
        for second in range(0, seconds, 10):
            written = {m: total + 10 * rate_at(second, m) for m, total in written.items()}
            counters = {
                (m, PUT_BYTES): {"": NO_POINTS.extended([clock.now()], [total], 0.0, {})}
                for m, total in written.items()
            }
            current = replace(seen, series={**seen.series, **counters})
            for endpoint in source.when_needed():
                found[second] = await source.read(endpoint, clock.now())
            await asyncio.sleep(10.01)
        return found

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(run())


@pytest.mark.parametrize(
    ("rate_at", "expected"),
    [
        pytest.param(lambda *_: 5e6, [], id="busy, but steady"),
        pytest.param(lambda at, _: 1e3 if at < 600 else 5e4, [], id="much more, but little"),
        pytest.param(lambda at, _: 1e6 + 500 * at, [], id="slowly more"),
        pytest.param(lambda at, m: 1e7 * (at == 600 and m == "m3"), [], id="one catches up"),
        pytest.param(lambda at, _: 1e6 if 600 <= at < 660 else 1e4, [600], id="a surge"),
        pytest.param(lambda at, _: 1e6 if at >= 600 else 1e4, [600], id="a new normal"),
    ],
)
def test_only_a_surge_is_read_in_a_healthy_cluster(rate_at, expected):
    assert list(readings(rate_at, [NOTE])) == expected


def test_frequent_surges_are_read_rarely():
    found = readings(lambda at, _: 1e7 * (at % 120 == 60))

    assert min(b - a for a, b in pairwise(found)) >= SURGE_PAUSE_SECONDS


def test_a_lasting_warning_is_read_every_few_minutes():
    found = readings(lambda *_: 1e4, [NEAR], seconds=1000)

    assert list(found) == [n * WARNING_PAUSE_SECONDS for n in (1, 2, 3)]


def test_a_refusal_is_no_blind_spot_and_is_not_repeated_soon():
    found = readings(lambda *_: 1e4, [NEAR], seconds=4000, seen=WELL)

    assert list(found) == [WARNING_PAUSE_SECONDS, WARNING_PAUSE_SECONDS + FAILURE_PAUSE_SECONDS]
    assert {(one.failure, one.observations) for one in found.values()} == {(None, ())}
