"""Which member sends the snapshot, and what is said about the others."""

from itertools import product

import pytest
from tests.tools.backup.simulated import RIGHT, Cluster

from etcdscope.tools.backup.notes import member_notes
from etcdscope.tools.backup.source_member import choose_member

STATES = {"right": {}, "wrong": {"data": 2}, "short": {"revision": 7}, "away": {"reachable": False}}


def cluster_of(*states):
    cluster = Cluster(len(states))
    for voter, state in zip(cluster.voters, states, strict=True):
        vars(voter).update(state)
    return cluster


async def chosen(cluster, **options):
    return await choose_member([cluster.voters[-1].url], cluster, **options)


def results(source):
    return [one.result for one in source.members]


@pytest.mark.parametrize("db_bytes", [2**20, 8 * 2**30])
@pytest.mark.parametrize("size", [2, 3, 5])
async def test_one_endpoint_leads_to_the_right_data_wherever_a_majority_has_it(size, db_bytes):
    for states in product(STATES, repeat=size):
        minorities = max(map(states.count, ("wrong", "short"))) <= size // 2
        if states[-1] == "away" or not minorities:
            continue
        cluster = cluster_of(*(STATES[state] | {"db_bytes": db_bytes} for state in states))

        source = await chosen(cluster)

        voter, notes = cluster.voter(source.endpoint), " ".join(member_notes(source))
        if states.count("right") > size // 2:
            assert (source.hash_result, voter.data, voter.revision) == ("confirmed", RIGHT, 10)
        else:
            assert source.hash_result != "confirmed", states
        for one, state in zip(cluster.voters, states, strict=True):
            assert state == "right" or one.id in notes, states


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        pytest.param([{}], ["confirmed"], id="alone"),
        pytest.param([{}, {}, {"data": 2}], ["confirmed", "confirmed", "differs"], id="outvoted"),
        pytest.param([{}, {"data": 2}], ["differs", "differs"], id="no majority"),
        pytest.param([{}, {"revision": 7}], ["differs", "differs"], id="lost its last writes"),
        pytest.param([{"compacts": True}] * 3, ["confirmed"] * 3, id="a compaction intervenes"),
        pytest.param(
            [{"compacted": 3}, {"compacted": 5, "data": 2}],
            ["not-compared"] * 2,
            id="other compactions",
        ),
        pytest.param(
            [{"compacted": 3, "version": "3.5.15"}, {"compacted": 3, "data": 2}],
            ["not-compared"] * 2,
            id="other versions",
        ),
    ],
)
async def test_only_comparable_hashes_differ(states, expected):
    assert results(await chosen(cluster_of(*states))) == expected


async def test_the_leader_of_a_large_database_is_spared_while_the_followers_agree():
    cluster = cluster_of(*[{"db_bytes": 2**31}] * 3)

    source = await chosen(cluster)

    assert [one.hashed for one in cluster.voters] == [0, 1, 1]
    assert (source.endpoint, source.hash_result) == (cluster.voters[-1].url, "confirmed")


async def test_a_trusted_member_is_not_hashed():
    cluster = cluster_of({}, {}, {"data": 2})

    source = await chosen(cluster, compare=False)

    assert (source.endpoint, source.members) == (cluster.voters[-1].url, ())
    assert not any(one.hashed for one in cluster.voters)
