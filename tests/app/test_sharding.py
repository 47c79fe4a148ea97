"""Each cluster belongs to one shard, and stays there when others come and go."""

from pathlib import Path

import pytest

from etcdscope.agent.wiring.settings import Settings
from etcdscope.agent.wiring.share import Share
from etcdscope.app.sharding import sharded
from etcdscope.app.supervisor import assignments
from etcdscope.clients.etcd.errors import SettingsError
from etcdscope.clients.etcd.settings import Access

NAMES = [f"cluster-{number}" for number in range(300)]


def fleet(*names: str) -> Settings:
    first, *others = (Settings(access=Access(()), name=name) for name in names)
    return Settings(access=first.access, name=first.name, also=tuple(others))


def chosen(names: list[str], number: int, of: int) -> list[str]:
    return [name for name in names if Share(number, of).has(name)]


def test_every_cluster_is_in_one_of_three_shards_of_similar_size() -> None:
    shards = [chosen(NAMES, shard, 3) for shard in range(3)]

    assert sorted(name for shard in shards for name in shard) == sorted(NAMES)
    assert all(75 <= len(shard) <= 125 for shard in shards)


def test_clusters_move_only_to_a_shard_that_is_added() -> None:
    before = {name: shard for shard in range(3) for name in chosen(NAMES, shard, 3)}
    after = {name: shard for shard in range(4) for name in chosen(NAMES, shard, 4)}

    assert {after[name] for name in NAMES if after[name] != before[name]} == {3}


def test_workers_share_a_shard_evenly_and_new_clusters_too() -> None:
    settings = sharded(fleet(*NAMES), "1/3")
    workers = [one.settings for one in assignments(settings, 4, Path("/run"))]

    sizes = [len(one.clusters) for one in workers]
    new = next(f"new-{number}" for number in range(99) if settings.monitors(f"new-{number}"))
    assert sum(sizes) == len(settings.clusters)
    assert max(sizes) - min(sizes) <= 1
    assert [one.monitors(new) for one in workers].count(True) == 1


@pytest.mark.parametrize(
    ("shard", "host"), [("1/3", "anything"), ("auto/3", "etcdscope-1"), ("auto/3", "e-2-1.local")]
)
def test_shard_by_number_or_by_the_ordinal_of_a_pod(shard: str, host: str) -> None:
    found = sharded(fleet(*NAMES), shard, host)

    assert [one.name for one in found.clusters] == chosen(NAMES, 1, 3)


@pytest.mark.parametrize(
    ("shard", "says"),
    [
        ("3/3", "write --shard 0/3 for the first of three"),
        ("one/3", "write --shard 0/3 for the first of three"),
        ("2", "write --shard 0/3 for the first of three"),
        ("auto/3", "the host name db does not end with a number"),
    ],
)
def test_wrong_shard_ends_the_start(shard: str, says: str) -> None:
    with pytest.raises(SettingsError, match=says):
        sharded(fleet(*NAMES), shard, "db")
