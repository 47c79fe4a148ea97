"""Load and Registry at a past time show that time, or say that nothing is known."""

import asyncio

import pytest
from tests.core.detect.windows import window
from tests.output.watching import BEGAN, URLS
from tests.tools.registry.states import cell

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.history import History
from etcdscope.core.diagnose.step import State
from etcdscope.model.changes.summary import (
    WRITERS_ENDPOINT,
    ChangeQuery,
    ChangeRow,
    ChangeSummary,
    DeletionBurst,
)
from etcdscope.model.persisted import IdentityChange, PersistedState
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import CHANGES, COMPACT_REVISION, REGISTRY, REVISION
from etcdscope.model.source import SourceName
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT, CountHistory, KeyspaceCount
from etcdscope.ui.web.handle import ClusterHandle
from etcdscope.ui.web.past_keys import NothingRecorded, changes_at, counts_at

# The revision is 1000 at the start, and grows by one each second.
SURGE = ChangeSummary(
    bytes=1,
    from_revision=1240,
    to_revision=1300,
    since=BEGAN + 240,
    until=BEGAN + 300,
    loudest=ChangeRow(writer="culprit"),
    bursts=(DeletionBurst(from_revision=1250, last_revision=1251, keys=1, missing=1, command="x"),),
)
FULL, REPAIRED = (
    KeyspaceCount(BEGAN + at, "m1", 1, (cell("configmaps", "team-3", keys, 1000 * keys),))
    for at, keys in ((310, 200), (500, 2))
)


def evaluation(second):
    at = BEGAN + second
    status = (Observation(REVISION, 1000.0 + second),)
    readings = [Reading(SourceName.STATUS, URLS["a1"], at, member="m1", observations=status)]
    if second == 300:
        seen = (Observation(CHANGES, SURGE),)
        readings.append(Reading(SourceName.CHANGES, WRITERS_ENDPOINT, at, observations=seen))
    for count in (FULL, REPAIRED):
        if count.at == at:
            seen = (Observation(REGISTRY, CountHistory((count,))),)
            readings.append(Reading(SourceName.REGISTRY, REGISTRY_ENDPOINT, at, observations=seen))
    return Evaluation(at, tuple(readings))


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    path = tmp_path_factory.mktemp("kept")

    async def write():
        async with History.open(path) as history:
            for second in range(0, 600, 5):
                history.append("cdf8", evaluation(second), ())

    asyncio.run(write())
    return path


@pytest.fixture
async def archive(directory):
    async with Archive.open(directory) as opened:
        yield opened


def handle(archive, compacted=0, counts=(), changes=()):
    now = window(
        {
            "m1": {REVISION: 1600.0, COMPACT_REVISION: float(compacted)},
            REGISTRY_ENDPOINT: {REGISTRY: CountHistory(counts)},
        }
    )
    state = State((), window=replace(now, persisted=PersistedState(changes=changes)))
    return ClusterHandle("prod", lambda: state, archive=archive, stored_as=lambda: ("cdf8",))


async def load(watched, second, *, oldest=0):
    """Return the writers of the 200 seconds before, and what etcd was asked."""
    asked = []

    async def read(query):
        asked.append((query.from_revision, query.to_revision))
        return ChangeSummary(oldest_revision=oldest, loudest=ChangeRow(writer="in etcd"))

    span = BEGAN + second - 200, BEGAN + second
    return await changes_at(watched, read, ChangeQuery(), span), asked


async def test_etcd_is_asked_for_the_revisions_of_that_time(archive):
    found, asked = await load(handle(archive), 350)

    assert (found.loudest.writer, asked) == ("in etcd", [(1145, 1345)])


@pytest.mark.parametrize("second", [260, 350])
async def test_after_a_compaction_the_recorded_writers_are_shown(archive, second):
    found, asked = await load(handle(archive, compacted=1500), second)

    assert (found.loudest.writer, asked) == ("culprit", [])
    assert "as the agent recorded them" in found.notes[0]
    assert [burst.command for burst in found.bursts] == [""]


@pytest.mark.parametrize(("compacted", "writer"), [(1320, "culprit"), (1200, "in etcd")])
async def test_a_partly_compacted_period_shows_the_source_that_has_the_surge(
    archive, compacted, writer
):
    found, _ = await load(handle(archive, compacted), 350, oldest=compacted)

    assert found.loudest.writer == writer


async def test_revisions_from_before_a_restore_are_not_looked_up_in_etcd(archive):
    restored = IdentityChange("revision", BEGAN + 580, "", 1580.0, 1100.0)

    found, asked = await load(handle(archive, changes=(restored,)), 350)

    assert (found.loudest.writer, asked) == ("culprit", [])


@pytest.mark.parametrize("second", [-100, 230, 590])
async def test_writers_of_another_time_are_never_shown(archive, second):
    with pytest.raises(NothingRecorded, match="recorded no writers"):
        await load(handle(archive, compacted=1599), second)


@pytest.mark.parametrize(("second", "count"), [(400, FULL), (550, REPAIRED)])
async def test_the_count_of_that_time_is_found_although_a_later_one_replaced_it(
    archive, second, count
):
    found = await counts_at(handle(archive, counts=(REPAIRED,)), BEGAN + second)

    assert found.last == count


async def test_there_is_no_count_before_the_first(archive):
    with pytest.raises(NothingRecorded, match="no count"):
        await counts_at(handle(archive, counts=(REPAIRED,)), BEGAN + 300)


async def test_without_recorded_readings_the_totals_of_an_older_count_are_shown():
    found = await counts_at(handle(None, counts=(FULL.slim(5), REPAIRED)), BEGAN + 400)

    assert found.last.total.keys == 200
