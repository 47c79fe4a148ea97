"""Which memory is found again, and how often it is written."""

from pathlib import Path

from etcdscope.agent.store.history import History
from etcdscope.agent.store.persisted import SAVE_EVERY, PersistedStates
from etcdscope.agent.store.stored_clusters import stored_clusters
from etcdscope.model.persisted import HighWaterMark, IdentityChange, PersistedState
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window

NOW = 1_795_330_000.0
HERE, THERE = "http://10.0.0.1:2379", "http://10.0.0.9:2379"


def seen(persisted: PersistedState, now: float = NOW) -> Window:
    return Window(now=now, persisted=persisted)


def persisted(home: str, endpoint: str, revision: float = 5.0, at: float = NOW) -> PersistedState:
    return PersistedState(
        home, home, (endpoint,), (), HighWaterMark(revision, at), HighWaterMark(revision, at)
    )


async def test_persisted_state_is_found_by_endpoint(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        PersistedStates(history).keep(seen(persisted("c1", HERE)))
        PersistedStates(history).keep(seen(persisted("c2", THERE)))
        await history.flush()

        assert await PersistedStates(history).recall([HERE]) == persisted("c1", HERE)
        assert await PersistedStates(history).recall([THERE, "http://new:2379"]) == persisted(
            "c2", THERE
        )
        assert await PersistedStates(history).recall(["http://new:2379"]) is None


async def test_newest_state_at_an_endpoint_is_used(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        for home, at in (("c1", NOW), ("c2", NOW + 9), ("c3", NOW + 5)):
            PersistedStates(history).keep(seen(persisted(home, HERE, at=at)))
        await history.flush()

        found = await PersistedStates(history).recall([HERE])

    assert found
    assert found.home == "c2"


async def test_changes_are_saved_at_once_and_growing_numbers_every_five_seconds(
    tmp_path: Path,
) -> None:
    async def kept() -> PersistedState:
        await history.flush()
        found = await history.archive.recall("c1", "memory")
        assert isinstance(found, PersistedState)
        return found

    first = persisted("c1", HERE)
    grown = replace(first, revision=HighWaterMark(9.0, NOW))
    changed = replace(grown, changes=(IdentityChange("cluster", NOW, "", "c1", "c2"),))
    async with History.open(tmp_path) as history:
        memories = PersistedStates(history)
        memories.keep(seen(first))
        memories.keep(seen(grown, NOW + SAVE_EVERY - 0.1))
        assert await kept() == first
        memories.keep(seen(grown, NOW + SAVE_EVERY))
        assert await kept() == grown
        memories.keep(seen(changed, NOW + SAVE_EVERY + 0.1))
        assert await kept() == changed
        more = replace(changed, revision=HighWaterMark(10.0, NOW))
        memories.keep(seen(more, NOW + SAVE_EVERY + 0.2), last=True)
        assert await kept() == more


async def test_nothing_is_stored_without_a_history() -> None:
    memories = PersistedStates(None)
    memories.keep(seen(persisted("c1", HERE)))

    assert await memories.recall([HERE]) is None


async def test_reports_call_a_cluster_without_a_name_by_its_context(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        states = PersistedStates(history)
        states.context = "prod-eu"
        states.keep(seen(persisted("c1", HERE)))
        await history.flush()

        (cluster,) = await stored_clusters(history.archive)

    assert (cluster.name, cluster.alias) == ("c1", "prod-eu")
