"""What was counted is found again, by the agent and beside it."""

from pathlib import Path

import pytest
from tests.core.detect.windows import ago, window
from tests.tools.registry.states import LATER, LIVE

from etcdscope.agent.store.facts import made, plain
from etcdscope.agent.store.history import History
from etcdscope.agent.store.keyspace_counts import KeyspaceCounts, nearest
from etcdscope.model.persisted import PersistedState
from etcdscope.model.protocols import StoreError
from etcdscope.model.records import replace
from etcdscope.model.signal import REGISTRY
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT, CountHistory

BOTH = CountHistory().extended(LIVE).extended(LATER)


def counted(count_history: CountHistory) -> Window:
    seen = window({REGISTRY_ENDPOINT: {REGISTRY: ago((1.0, count_history))}})
    return replace(seen, persisted=PersistedState("c1", "c1"))


async def test_counts_survive_a_restart(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        KeyspaceCounts(history).keep(counted(BOTH))
    async with History.open(tmp_path) as history:
        assert await KeyspaceCounts(history).recall("c1") == BOTH
        assert await KeyspaceCounts(history).recall("another") == CountHistory()
        assert await KeyspaceCounts(history).recall("") == CountHistory()


async def test_counts_under_a_key_are_not_those_of_other_clusters_with_that_id(
    tmp_path: Path,
) -> None:
    async with History.open(tmp_path) as history:
        KeyspaceCounts(history, "a").keep(counted(BOTH))

        assert await KeyspaceCounts(history, "a").recall("c1") == BOTH
        assert await KeyspaceCounts(history, "b").recall("c1") == CountHistory()


async def test_unchanged_counts_are_not_written_again(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        keyspaces = KeyspaceCounts(history)
        looked = counted(BOTH)
        keyspaces.keep(looked)
        written: list[object] = []
        history.persist = lambda *told: written.append(told)  # type: ignore[method-assign]
        keyspaces.keep(looked)
        assert written == []


async def test_nothing_is_stored_without_a_history() -> None:
    keyspaces = KeyspaceCounts(None)
    keyspaces.keep(counted(BOTH))
    assert await keyspaces.recall("c1") == CountHistory()


@pytest.mark.parametrize(
    ("after", "found"), [(7200.0, LATER), (7199.0, LIVE), (1e9, LATER), (0.0, LIVE)]
)
async def test_last_count_before_a_time_is_found(
    tmp_path: Path, after: float, found: object
) -> None:
    async with History.open(tmp_path) as history:
        KeyspaceCounts(history).keep(counted(BOTH))

    keyspace = await nearest(tmp_path, LIVE.at + after)

    assert keyspace.revision == found.revision  # type: ignore[attr-defined]


async def test_counts_of_several_clusters_are_not_mixed(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        KeyspaceCounts(history, "a").keep(counted(CountHistory().extended(LIVE)))
        KeyspaceCounts(history, "b").keep(counted(BOTH))

    assert (await nearest(tmp_path, LATER.at, "a")).revision == LIVE.revision
    for unclear in ("", "c"):
        with pytest.raises(StoreError, match=r"counts of a, b\. Name one of them, as in 24h@a"):
            await nearest(tmp_path, LATER.at, unclear)


async def test_no_count_before_the_first(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        KeyspaceCounts(history).keep(counted(BOTH))
    with pytest.raises(StoreError, match=r"no count that old\. The oldest is from 2026"):
        await nearest(tmp_path, LIVE.at - 1)


async def test_history_without_counts(tmp_path: Path) -> None:
    async with History.open(tmp_path):
        pass
    with pytest.raises(StoreError, match="contains no key-space count"):
        await nearest(tmp_path, LIVE.at)


@pytest.mark.parametrize("name", ["censuses", "keyspaces"])
def test_counts_are_read_under_each_name_that_a_version_gave_them(name: str) -> None:
    assert made({"!": "census.Chronicle", name: [plain(LIVE)]}) == CountHistory((LIVE,))
