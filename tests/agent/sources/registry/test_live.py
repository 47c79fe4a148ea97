"""A live scan, on an etcd in memory."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.agent.sources.registry.fakes import Etcd, Time
from tests.agent.sources.registry.test_tally import CRD, stored

from etcdscope.agent.sources.registry.live import (
    Scan,
    ScanProgress,
)
from etcdscope.agent.sources.registry.reader.member import FIRST_PAGE_KEYS, MAX_PAGE_GROWTH_FACTOR
from etcdscope.agent.sources.registry.reader.pace import ReadLimits
from etcdscope.agent.sources.registry.reader.resources import MAX_OTHER_RANGES
from etcdscope.agent.sources.registry.tally import KeyspaceTally
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.clients.etcd.mvcc import KeyMetadata
from etcdscope.model.reading import Failure
from etcdscope.model.values.keyspace import OTHER, KeyspaceCount

PODS = [stored(f"/registry/pods/ns{n % 3}/p{n:04}", 1000 + n) for n in range(900)]
REST = [
    stored("/registry/minions/cp-1"),
    stored("/registry/services/specs/a/web"),
    stored("/registry/apps.example.org/shops/a/one"),
    stored(f"{CRD}shops.apps.example.org"),
    stored("compact_rev_key", 4),
    stored("zzz", 4),
    stored("/kubernetes.io/pods/a/b"),
]


def scan(etcd: Etcd, **more: object) -> Scan:
    return Scan(etcd, "m1", Time(), **more)  # type: ignore[arg-type]


def told(keyspace: KeyspaceCount) -> object:
    cells = sorted((c.prefix, c.namespace, c.keys, c.value_bytes) for c in keyspace.cells)
    return cells, keyspace.largest, keyspace.orphans


def counted_here(keys: list[KeyMetadata]) -> object:
    tally = KeyspaceTally()
    for key in keys:
        tally.add_live_key(key)
    return told(KeyspaceCount(0, "", 0, tally.cells(), tally.largest, orphans=tally.orphans()))


async def test_everything_is_counted_once() -> None:
    etcd = Etcd([*PODS, *REST])

    keyspace = await scan(etcd).keyspace()

    assert told(keyspace) == counted_here([*PODS, *REST])
    assert keyspace.complete
    assert (keyspace.revision, keyspace.first_revision) == (50, 50)
    assert keyspace.leases == 2
    assert all(revision == 50 for *_, revision in etcd.asked[1:])


@pytest.mark.exhaustive
@given(
    st.lists(
        st.builds(
            stored,
            st.sampled_from(
                [
                    "/registry/",
                    "/registry/a.b/",
                    "/registry/services/",
                    "/registry",
                    "/",
                    "",
                    "\x7f",
                ]
            ).flatmap(
                lambda root: st.text("ab/z{A\x7f", min_size=1, max_size=6).map(lambda n: root + n)
            ),
            st.integers(0, 5000),
        ),
        max_size=60,
        unique_by=lambda key: key.key,
    ),
    st.integers(1, 7),
)
async def test_whatever_the_keys_are_called(keys: list[KeyMetadata], page: int) -> None:
    etcd = Etcd(keys)
    keyspace = await scan(etcd, limits=ReadLimits(page_keys=page)).keyspace()
    assert told(keyspace) == counted_here(keys)

    counts = await scan(Etcd(keys)).counts()
    assert counts.total.keys == len(keys)
    assert not counts.sized


async def test_mere_counts_read_no_values_and_few_keys() -> None:
    etcd = Etcd([*PODS, *REST])

    keyspace = await scan(etcd).counts()

    assert keyspace.of_resource("pods").keys == 900
    assert keyspace.total.value_bytes == 0
    assert keyspace.orphans is None
    assert max(limit for _, _, limit, _ in etcd.asked) == 1
    assert len(etcd.asked) < 100


async def test_pages_grow_to_the_size_that_is_wanted() -> None:
    etcd = Etcd(PODS)
    await scan(etcd, limits=ReadLimits(page_keys=500, page_bytes=200_000)).keyspace()

    limits = [limit for _, _, limit, _ in etcd.asked if limit > 1]
    assert limits[0] == FIRST_PAGE_KEYS
    assert 120 < limits[1] < 200  # of about 1.1 kB
    assert all(limit <= FIRST_PAGE_KEYS * MAX_PAGE_GROWTH_FACTOR for limit in limits)


@pytest.mark.parametrize("concurrency", [1, 2])
async def test_no_more_pages_are_on_their_way_than_may_be(concurrency: int) -> None:
    secrets = [stored(f"/registry/secrets/a/{n:04}", 2000) for n in range(900)]
    etcd = Etcd([*PODS, *secrets])

    keyspace = await scan(
        etcd, limits=ReadLimits(page_keys=100, concurrency=concurrency)
    ).keyspace()

    assert told(keyspace) == counted_here([*PODS, *secrets])
    assert etcd.most_at_once == concurrency


async def test_a_page_that_is_too_large_is_asked_for_in_smaller_ones() -> None:
    etcd = Etcd(PODS)
    etcd.most_bytes = 30_000

    keyspace = await scan(etcd).keyspace()

    assert told(keyspace) == counted_here(PODS)
    assert FIRST_PAGE_KEYS // 4 in {limit for _, _, limit, _ in etcd.asked}


async def test_a_compaction_in_between_is_ridden_out_and_reported() -> None:
    etcd = Etcd(PODS)
    etcd.compacted_at = 46  # by then it reads pages

    keyspace = await scan(etcd, limits=ReadLimits(page_keys=50)).keyspace()

    assert keyspace.complete
    assert keyspace.total.keys == 900
    assert (keyspace.first_revision, keyspace.revision) == (50, 57)
    assert "A compaction overtook the count" in keyspace.notes[0]


async def test_an_interrupted_scan_gives_what_it_has_and_says_so() -> None:
    etcd = Etcd(PODS)
    seen: list[ScanProgress] = []

    keyspace = await scan(
        etcd,
        limits=ReadLimits(page_keys=100),
        progress=seen.append,
        stop=lambda: bool(seen) and seen[-1].keys >= 300,
    ).keyspace()

    assert not keyspace.complete
    assert 300 <= keyspace.total.keys < 900
    assert keyspace.notes[0] == "The count was interrupted."
    assert f"{keyspace.total.keys} of 900 keys" in keyspace.notes[1]
    assert keyspace.orphans is None


async def test_one_that_is_interrupted_before_it_reads_is_not_complete() -> None:
    keyspace = await scan(Etcd([stored("/registry/pods/a/b")]), stop=lambda: True).keyspace()

    assert not keyspace.complete
    assert keyspace.notes[0] == "The count was interrupted."


async def test_progress_is_of_all_keys_from_the_first_page_on() -> None:
    seen: list[ScanProgress] = []
    await scan(Etcd(PODS), progress=seen.append).keyspace()

    assert {progress.of_keys for progress in seen} == {900}
    assert [p.keys for p in seen] == sorted(p.keys for p in seen)
    assert seen[-1].keys == 900


async def test_what_was_counted_before_a_failure_is_kept() -> None:
    etcd = Etcd(PODS)
    etcd.fails[46] = EtcdError(Failure.TIMEOUT, "m1 gave no answer in time")

    keyspace = await scan(etcd, limits=ReadLimits(page_keys=50)).keyspace()

    assert not keyspace.complete
    assert 0 < keyspace.total.keys < 900
    assert keyspace.notes[0] == "The count ended early: m1 gave no answer in time"


@pytest.mark.parametrize("call", [1, 2, 8])
async def test_a_failure_before_anything_was_counted_is_one(call: int) -> None:
    etcd = Etcd(PODS)
    etcd.fails[call] = EtcdError(Failure.PERMISSION_DENIED, "the user may not do this")

    with pytest.raises(EtcdError, match="may not"):
        await scan(etcd).keyspace()


async def test_leases_that_may_not_be_listed_are_unknown() -> None:
    etcd = Etcd(REST)
    etcd.held = EtcdError(Failure.PERMISSION_DENIED, "no")

    keyspace = await scan(etcd).keyspace()

    assert keyspace.complete
    assert keyspace.leases is None


async def test_it_reads_no_faster_than_it_may() -> None:
    clock = Time()
    size = sum(len(key.key) + key.value_bytes for key in PODS)

    await Scan(Etcd(PODS), "m1", clock, ReadLimits(rate=size / 10, page_keys=100)).keyspace()

    assert 9.0 < clock.at - 1000.0 <= 10.0  # no pause follows the last page


async def test_a_database_without_kubernetes_has_few_stretches() -> None:
    keys = [stored(f"key-{n:04}") for n in range(1000)]
    etcd = Etcd(keys)

    keyspace = await scan(etcd).keyspace()

    assert keyspace.total.keys == 1000
    assert len(etcd.asked) < 50

    counts = await scan(etcd).counts()
    assert counts.of_resource(OTHER).keys == 1000 - MAX_OTHER_RANGES


async def test_the_kinds_of_an_api_group_are_counted_without_walking_later_resources() -> None:
    kinds = [stored(f"/registry/p.example.org/kind{n}s/a/one") for n in range(50)]
    etcd = Etcd([*kinds, *PODS])

    counts = await scan(etcd).counts()

    assert [row.keys for row in counts.by_resource()] == [900, *[1] * 50]
    assert etcd.walked < 5 * len(etcd.keys)
