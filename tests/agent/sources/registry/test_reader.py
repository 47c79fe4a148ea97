"""What paged reading costs an etcd in memory, and how it yields to a slow one."""

import random

import pytest
from tests.agent.sources.registry.fakes import Etcd, Time

from etcdscope.agent.sources.registry.reader import cursor, resources
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.pace import PAUSE_FACTOR, Pace, ReadLimits
from etcdscope.clients.etcd.mvcc import KeyMetadata

NAMES = {
    "numbered": lambda n, _: b"/app/items/%09d" % n,
    "unpadded": lambda n, _: b"key-%d" % n,
    "namespaces": lambda n, _: b"/registry/pods/team-%d/web-%d" % (n % 3000, n),
    "few namespaces": lambda n, _: b"/registry/pods/ns-%d/a-long-name-of-a-pod-%d" % (n % 7, n),
    "hexadecimal": lambda _, dice: b"/sessions/" + dice.randbytes(8).hex().encode(),
    "binary": lambda _, dice: dice.randbytes(8),
}


def etcd_with(names):
    return Etcd([KeyMetadata(name, 1, 1, 1, 3000, 0, b"") for name in names])


async def read_all(etcd, limits=None, end=b"\0"):
    pages = MemberReader(etcd, Time(), limits).pages(b"", end)
    return [key.key async for page in pages for key in page.keys]


@pytest.mark.parametrize("kind", NAMES)
async def test_etcd_walks_each_key_of_its_index_only_a_few_times(kind):
    dice, keys = random.Random(0), 60_000
    etcd = etcd_with(NAMES[kind](n, dice) for n in range(keys))

    assert await read_all(etcd) == etcd.names
    assert etcd.walked < 10 * keys  # with a fixed end, it would be 87 times
    assert len(etcd.asked) < 2 * etcd.sent_bytes / ReadLimits().page_bytes


async def test_all_keys_are_counted_without_one_walk_over_all_of_them(monkeypatch):
    monkeypatch.setattr(resources, "LONG_WALK_KEYS", 10)
    kinds = (b"events", b"pods", b"secrets")
    names = [b"/registry/%s/a/%d" % (kind, n) for kind in kinds for n in range(20)]
    ranges = await resources.resource_ranges(MemberReader(etcd_with(names), Time()), 0)
    later = etcd_with([*names, b"!first", b"/registry/jobs/a/new", b"last"])

    assert await resources.count_all(MemberReader(later, Time()), ranges, 0) == 63
    assert len(later.asked) == len(kinds) + 1


async def test_no_guess_of_a_range_end_skips_or_repeats_a_key(monkeypatch):
    monkeypatch.setattr(cursor, "_SHORT_WALK_KEYS", 1)
    dice = random.Random(0)
    for _ in range(100):
        names = {bytes(dice.choices(b"\0\1/a\xfe\xff", k=dice.randint(1, 5))) for _ in range(40)}
        limits = ReadLimits(page_keys=dice.randint(1, 4))

        assert await read_all(etcd_with(names), limits) == sorted(names)
        assert await read_all(etcd_with(names), limits, b"a/") == sorted(
            name for name in names if name < b"a/"
        )


@pytest.mark.parametrize(
    ("rate", "responses", "pause"),
    [
        pytest.param(1e9, [0.05, 0.05], 0.0, id="a distant member is not a slow one"),
        pytest.param(1e9, [0.05, 0.45], 0.4 * PAUSE_FACTOR, id="it has slowed down"),
        pytest.param(1e3, [0.25], 0.75, id="the rate"),
        pytest.param(0.0, [0.05, 0.45], 0.0, id="unlimited"),
    ],
)
async def test_the_pause_grows_with_the_response_time(rate, responses, pause):
    clock = Time()
    pace = Pace(clock, rate)
    for seconds in responses:
        sent_at = await pace.wait()
        clock.at += seconds
        pace.record(sent_at, 1000)
    answered_at = clock.at

    assert await pace.wait() - answered_at == pytest.approx(pause, abs=1e-6)
