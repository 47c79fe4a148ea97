"""Keys are counted again when space runs out, within limits."""

import asyncio
from contextlib import nullcontext
from itertools import pairwise

import pytest
from tests.agent.sources.registry.fakes import Etcd
from tests.agent.sources.registry.test_source import NAMESPACE, member, size_of
from tests.agent.sources.registry.test_tally import stored
from tests.core.detect.windows import window
from tests.virtual_time import VirtualClock, VirtualLoop

from etcdscope.agent.sources.registry.shortage import EXTRA_BYTES, LAST_PAUSE_SECONDS
from etcdscope.agent.sources.registry.source import FIRST_SCAN_DELAY_SECONDS, RegistrySource
from etcdscope.model.finding import CLUSTER, Finding, Severity
from etcdscope.model.signal import DB_IN_USE_BYTES, KEYS
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT

MIB = 2**20
FULL = Finding(CLUSTER, Severity.CRITICAL, "", (), detector="quota-exhausted")
NEAR = Finding(CLUSTER, Severity.WARNING, "", (), detector="quota-near")
FAR_OFF = Finding(CLUSTER, Severity.INFO, "", (), detector="quota-forecast")


def configmaps(number, size):
    return [NAMESPACE, *(stored(f"/registry/configmaps/a/{n}", size) for n in range(number))]


class Run:
    """Runs the source through phases: how many seconds, the keys, and the findings."""

    def __init__(self, *phases):
        self.counts, self.members = [], []
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            runner.run(self._run(phases))

    @property
    def sent_bytes(self):
        return sum(one.sent_bytes for one in self.members)

    async def _run(self, phases):
        clock = VirtualClock()
        source = RegistrySource(
            lambda _: nullcontext(self.members[-1]), clock, asyncio.Semaphore(), None
        )
        reader = asyncio.create_task(self._read(source, clock))
        for seconds, keys, findings in phases:
            self.members.append(Etcd(keys))
            usage = {KEYS: len(keys), DB_IN_USE_BYTES: size_of(keys)}
            seen = window({name: member("m1", name, 0.001) | usage for name in ("m1", "m2", "m3")})
            source.use_window(lambda seen=seen: seen)
            for _ in range(seconds // 5):
                source.observe(findings)
                await asyncio.sleep(5)
        reader.cancel()
        self.history = source.count_history

    async def _read(self, source, clock):
        began = clock.now()
        while True:
            await source.read(REGISTRY_ENDPOINT, clock.now())
            self.counts.append((clock.now() - began, source.count_history.last))


@pytest.mark.parametrize(
    ("before", "after"),
    [
        pytest.param(configmaps(5, 1000), configmaps(60, MIB), id="a small database fills up"),
        pytest.param(configmaps(60, 200_000), configmaps(60, MIB), id="the same objects grow"),
    ],
)
def test_a_full_database_is_counted_at_once_and_only_once(before, after):
    run = Run((100, before, []), (600, after, [FULL]))

    (_, first), (at, second) = run.counts
    assert (first.total.bytes, second.total.bytes) == (size_of(before), size_of(after))
    assert at < 115
    assert not second.sized_at


def test_nospace_is_counted_even_if_little_was_added_since_the_warning():
    run = Run((20, configmaps(59, 1000), [NEAR]), (20, configmaps(60, 1000), [NEAR, FULL]))

    assert [count.total.keys for _, count in run.counts] == [60, 61]


def test_what_is_left_after_the_repair_is_counted_once():
    run = Run(
        (20, configmaps(60, 1000), [FULL]),
        (20, configmaps(5, 1000), []),
        (600, configmaps(30, 1000), []),
    )

    assert [count.total.keys for _, count in run.counts] == [61, 6]


@pytest.mark.parametrize("findings", [[], [FAR_OFF]])
def test_growth_alone_causes_no_count(findings):
    run = Run((100, configmaps(5, 1000), findings), (600, configmaps(60, MIB), findings))

    assert len(run.counts) == 1


def test_an_agent_that_has_just_started_does_not_read_a_large_database():
    run = Run((120, configmaps(300, MIB), [FULL]))

    ((at, count),) = run.counts
    assert at - count.seconds >= FIRST_SCAN_DELAY_SECONDS


def test_a_lasting_shortage_keeps_to_its_limits():
    sizes = [configmaps(number, MIB) for number in (90, 100)]

    run = Run(*[(120, sizes[n % 2], [NEAR]) for n in range(60)])

    pauses = [later - at for (at, _), (later, _) in pairwise(run.counts)]
    assert min(pauses[-3:]) >= LAST_PAUSE_SECONDS
    assert EXTRA_BYTES < run.sent_bytes < EXTRA_BYTES + 2 * size_of(sizes[1])
    assert len(run.history.keyspaces) <= 4 < len(run.counts)
