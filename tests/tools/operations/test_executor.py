"""The executor's safety rules, in virtual time."""

import asyncio
from functools import partial

import pytest
from tests.tools.operations.simulation import ALARM, MIB, Simulation, cluster_of, simulate

from etcdscope.core.runbooks.fix import QUOTA_EXHAUSTED, plan_fix
from etcdscope.core.runbooks.space import plan_defragmentation
from etcdscope.model.plan import Compact, Defragment, Precondition, SpacePolicy
from etcdscope.model.records import replace
from etcdscope.tools.operations.actions import achieved
from etcdscope.tools.operations.executor import ExecutionError

FIX = partial(plan_fix, causes={QUOTA_EXHAUSTED})
ROUND = ["defragment m2", "defragment m3", "move", "defragment m1"]


def test_after_a_timeout_it_waits_for_the_member_and_does_not_resend():
    world = Simulation(cluster_of(), defrag_seconds=90)

    simulate(world.run(plan_defragmentation, timeout=60))

    assert (world.requests, world.most_blocked) == (ROUND, 1)


def test_a_lost_request_fails_the_run_and_is_not_resent():
    world = Simulation(cluster_of())
    world.drops_requests = True

    with pytest.raises(ExecutionError, match=r"Could not confirm.*closed"):
        simulate(world.run(plan_defragmentation))
    assert world.requests == ROUND[:1]


def test_a_member_that_is_lost_between_two_actions_stops_the_run():
    world = Simulation(cluster_of())
    world.after_action = lambda: world.change("m2", up=False)

    with pytest.raises(ExecutionError, match="m2 does not answer"):
        simulate(world.run(plan_defragmentation))
    assert world.requests == ROUND[:1]


def test_a_member_that_was_not_in_the_shown_plan_is_left_alone():
    world = Simulation(cluster_of(m1={"db_bytes": 100 * MIB}))
    world.after_action = lambda: world.change("m1", db_bytes=900 * MIB)

    simulate(world.run(plan_defragmentation))

    assert world.requests == ROUND[:2]


def test_an_alarm_during_a_run_does_not_lead_to_an_unapproved_compaction_or_disarm():
    world = Simulation(cluster_of(size=950, used=600))
    world.after_action = lambda: setattr(world, "state", replace(world.state, alarms=ALARM))

    with pytest.raises(ExecutionError, match="changed since the plan was shown"):
        simulate(world.run(partial(plan_fix, causes={"quota-near"})))
    assert world.requests == ROUND


def test_a_member_that_stays_full_stops_the_run_before_the_others_are_blocked():
    world = Simulation(cluster_of(size=1000, used=990, alarms=ALARM))

    with pytest.raises(ExecutionError, match="m2 is still full"):
        simulate(world.run(FIX))
    assert world.requests == ["compact", "defragment m2"]


@pytest.mark.exhaustive
@pytest.mark.sampled(2)
@pytest.mark.parametrize("alarms", [(), ALARM], ids=["lock", "nospace"])
@pytest.mark.parametrize("seconds", [0.1, 1.0, 40.0])
def test_concurrent_runs_never_block_two_members(alarms, seconds):
    async def one(world, skip):
        await asyncio.sleep(world.random.uniform(0, 4))
        policy = SpacePolicy(skip=frozenset(skip))
        await world.run(FIX if alarms else plan_defragmentation, policy=policy)

    async def several(world):
        await asyncio.gather(*(one(world, skip) for skip in ([], ["a2"], ["a2", "a3"])))

    for seed in range(25):
        world = Simulation(cluster_of(5, size=1000, alarms=alarms), seed, seconds)
        simulate(several(world))

        assert world.most_blocked == 1, seed
        assert {member.free_bytes for member in world.state.members} == {0}
        assert not world.state.alarms


@pytest.mark.parametrize(("voters", "waived"), [(5, []), (3, [Precondition.QUORUM_KEEPS_SERVING])])
def test_nospace_ends_without_a_voter_that_is_down(voters, waived):
    world = Simulation(cluster_of(voters, size=1000, alarms=ALARM, m2={"up": False}))

    simulate(world.run(FIX, policy=SpacePolicy(waived=frozenset(waived))))

    followers = [f"defragment m{number}" for number in range(3, voters + 1)]
    assert world.requests == [*followers, "move", "defragment m1", "disarm"]


def test_a_voter_that_fails_after_the_approval_stops_even_a_fix():
    world = Simulation(cluster_of(5, size=1000, alarms=ALARM))
    world.after_action = lambda: world.change("m2", up=False)

    with pytest.raises(ExecutionError, match="m2 does not answer"):
        simulate(world.run(FIX))
    assert world.requests == ROUND[:1]


def test_a_reply_without_an_effect_is_no_success():
    cluster = replace(cluster_of(m2={"db_bytes": 100 * MIB}), compacted_revision=10)
    fragmented, dense, _ = cluster.members

    assert not achieved(Compact(9000), cluster, acknowledged=True)
    assert not achieved(Defragment(fragmented), cluster, acknowledged=True)
    assert "hardly any free pages" in achieved(Defragment(dense), cluster, acknowledged=True)
