"""Reading the history of a real member: what arrives, and how many scans it takes."""

import asyncio
import json
import time
import tracemalloc
from datetime import UTC, datetime

import pytest
import pytest_asyncio
from tests.agent.sources.registry.changes.running import agent, load_view

from etcdscope.agent.sources.registry.changes.cluster import HistoryScan
from etcdscope.agent.sources.registry.changes.times import RevisionTimes
from etcdscope.agent.sources.registry.deleted_keys import KeyComparison
from etcdscope.agent.sources.registry.deletion_history import DeletionSearch
from etcdscope.agent.sources.registry.reader import old_values
from etcdscope.agent.sources.registry.reader.events import EventScan
from etcdscope.agent.sources.registry.reader.member import MemberReader
from etcdscope.agent.sources.registry.reader.pace import IN_AGENT
from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.changes.summary import ChangeQuery
from etcdscope.model.changes.wording import change_headline
from etcdscope.model.reading import Failure
from etcdscope.model.values.deletion import DeletedGroup
from etcdscope.runtime.clock import SystemClock
from etcdscope_lab.access import caller_of, flags_of
from etcdscope_lab.cluster import Lab, LabSpec

pytestmark = [
    pytest.mark.etcd,
    pytest.mark.slow,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.xdist_group("changes-reader"),
]
WRITES, WRITES_PER_SECOND, KEYS = 9_000, 100, 500
ENDED_AT = int(time.time()) - 600
PODS = b"/registry/pods/"
STUCK = b"/registry/namespaces/stuck"
LAST = WRITES + 4


def stored(at, **metadata):
    created = datetime.fromtimestamp(at, UTC).isoformat()
    return json.dumps({"metadata": {"creationTimestamp": created, **metadata}}).encode()


def pod(number):
    return PODS + b"shop/%03d" % (number % KEYS)


@pytest_asyncio.fixture(scope="module", loop_scope="module", params=["3.4", "3.5"])
async def lab(request):
    """A namespace is Terminating while pods are rewritten. At the end, all are deleted."""
    began_at = ENDED_AT - WRITES // WRITES_PER_SECOND
    async with Lab.start(LabSpec(1, request.param, "loopback")) as lab, caller_of(lab) as caller:
        terminating = stored(began_at, deletionTimestamp="2020-01-01T00:00:00Z")
        await caller.unary("KV", "Put", key=STUCK, value=terminating)
        for start in range(0, WRITES, WRITES_PER_SECOND):
            value = stored(began_at + start // WRITES_PER_SECOND)
            keys = map(pod, range(start, start + WRITES_PER_SECOND))
            await asyncio.gather(*(caller.unary("KV", "Put", key=k, value=value) for k in keys))
        await caller.once("KV", "DeleteRange", key=PODS, range_end=b"/registry/pods0")
        await caller.once("KV", "DeleteRange", key=STUCK)
        yield lab


@pytest_asyncio.fixture(loop_scope="module")
async def reader(lab):
    async with caller_of(lab) as caller:
        yield MemberReader.of(caller, SystemClock())


async def test_many_batches_arrive_in_order_from_few_scans(reader, monkeypatch):
    streams, stream = [], reader.caller.stream
    monkeypatch.setattr(
        reader.caller, "stream", lambda *a, **k: streams.append(a) or stream(*a, **k)
    )

    revisions = await EventScan(reader, 7, LAST - 1, lambda event: event.kv.mod_revision).read()

    assert revisions == [*range(8, LAST - 1), *[LAST - 1] * KEYS]
    assert len(streams) <= 4  # one, unless a scan begins while the watches are created


async def test_a_search_reads_only_its_period(reader):
    history = await DeletionSearch(reader).since(
        ENDED_AT - 25, lambda key: key.startswith(PODS), lambda _: False
    )

    assert 2_500 < history.last - history.first < 5_000
    assert len(history.deletions) == KEYS + 1


async def test_a_search_follows_a_deletion_that_began_before_its_period(reader):
    history = await DeletionSearch(reader).since(ENDED_AT - 5, STUCK.__eq__, lambda _: False)

    assert [one.began for one in history.deletions if one.key == STUCK] == [2]


@pytest.mark.parametrize(
    ("prefix", "values"), [(PODS, WRITES), (PODS + b"shop/1", WRITES // 5), (STUCK, 1), (b"/x", 0)]
)
async def test_every_replaced_value_is_found(reader, prefix, values, monkeypatch):
    monkeypatch.setattr(old_values, "MAX_WATCHED_REVISIONS", LAST)

    assert len([start async for start in old_values.OldValues(reader).under(prefix, [])]) == values


@pytest.mark.parametrize("step", [1, 3, 9])
async def test_known_keys_are_read_however_scattered_they_are(reader, step):
    keys = [pod(number) for number in range(0, KEYS, step)]

    pairs = reader.pairs(sorted([*keys, pod(7) + b"-never"]), LAST - 2)

    assert [pair.key async for pair in pairs] == keys


async def test_deleted_resources_are_named_although_their_keys_cannot_be_read(reader, monkeypatch):
    def pages(*_, **__):
        raise EtcdError(Failure.TIMEOUT, "no answer")

    monkeypatch.setattr(reader, "pages", pages)

    found = await KeyComparison(reader, SystemClock()).since(LAST - 50)

    assert found.groups == (DeletedGroup("pods", KEYS), DeletedGroup("namespaces", 1))
    assert (found.revision, found.estimated) == (LAST - 2, True)


async def test_deleted_keys_that_exist_again_are_counted_apart():
    async with Lab.start(LabSpec(1, "3.5", "loopback")) as lab, caller_of(lab) as caller:
        for number in range(10):
            written = await caller.unary("KV", "Put", key=pod(number))
        await caller.once("KV", "DeleteRange", key=pod(2), range_end=b"/registry/pods0")
        for number in range(5):
            await caller.unary("KV", "Put", key=pod(number))
        comparison = KeyComparison(MemberReader.of(caller, SystemClock()), SystemClock())

        found = await comparison.since(written.header.revision)

    assert (found.keys_before, found.lost, found.recreated) == (10, 5, 3)


async def test_the_load_view_reads_further_back_when_a_longer_period_is_asked_for(lab):
    async with agent(*flags_of(lab)) as (_, url):
        for seconds in (5, 60):
            shown = await load_view(url, since=ENDED_AT - seconds)

            assert shown["writes"] == seconds * WRITES_PER_SECOND


async def test_an_interrupted_summary_claims_nothing_about_what_it_has_not_read(reader):
    done = [0]
    scan = HistoryScan(
        reader=reader,
        clock=SystemClock(),
        query=ChangeQuery(since=ENDED_AT - 80, until=ENDED_AT - 70),
        times=RevisionTimes(),
        limit=5,
        stop=lambda: done[-1] >= 2_000,
    )

    found = await scan.summary(lambda revisions, _: done.append(revisions))

    assert (found.complete, found.from_revision) == (False, LAST - 2_000)
    assert change_headline(found) == "Not all changes of this period have been read"


async def test_rewrites_that_keep_their_old_times_do_not_hide_what_came_before():
    """A migration of the storage or the removal of finalizers puts no new time into objects."""
    async with Lab.start(LabSpec(1, network="loopback")) as lab, caller_of(lab) as caller:

        async def write_old_pods():
            value = stored(ENDED_AT - 86_400)
            puts = (caller.unary("KV", "Put", key=pod(n), value=value) for n in range(100))
            await asyncio.gather(*puts)

        await write_old_pods()
        await caller.unary("KV", "Put", key=STUCK, value=stored(ENDED_AT))
        await caller.once("KV", "DeleteRange", key=STUCK)
        for _ in range(21):
            await write_old_pods()
        reader, since = MemberReader.of(caller, SystemClock()), ENDED_AT - 60
        scan = HistoryScan(
            reader=reader,
            clock=SystemClock(),
            query=ChangeQuery(since=since),
            times=RevisionTimes(),
            limit=5,
        )

        found = await scan.summary(lambda _, __: None)
        history = await DeletionSearch(reader).since(since, STUCK.__eq__, lambda _: False)

    assert (found.complete, found.writes, found.deletions) == (True, 2_101, 1)
    assert [one.key for one in history.deletions] == [STUCK]


@pytest.mark.parametrize("version", ["3.4", "3.5"])
async def test_the_agent_reads_large_values_without_holding_them_all(version):
    async with Lab.start(LabSpec(1, version, "loopback")) as lab, caller_of(lab) as caller:
        for _ in range(48):
            await caller.unary("KV", "Put", key=b"/fill", value=bytes(1 << 20))
        reader = MemberReader.of(caller, SystemClock(), IN_AGENT)

        tracemalloc.start()
        try:
            sizes = await EventScan(reader, 1, 49, lambda event: len(event.kv.value)).read()
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()

    assert sizes == [1 << 20] * 48
    assert peak < IN_AGENT.batch_bytes
