"""Slots for fast polling, and turns for evaluations."""

import asyncio
from contextlib import ExitStack, contextmanager

from tests.virtual_time import VirtualLoop

from etcdscope.agent.monitoring.process_budget import SLOT_SECONDS, ProcessBudget
from etcdscope.core.scheduling.urgency import Demand, Urgency


@contextmanager
def budget_of(clusters):
    budget = ProcessBudget()
    with ExitStack() as stack:
        for cluster in range(clusters):
            stack.enter_context(budget.including(cluster))
        yield budget


def fast(budget, demands, now=0.0):
    return [i for i, demand in enumerate(demands) if not budget.rations(i, demand, now)]


def test_a_few_clusters_are_never_rationed():
    with budget_of(4) as budget:
        assert fast(budget, [Demand.EXPLAINED] * 4) == [*range(4)]


def test_a_single_fault_in_a_large_fleet_gets_fast_polling():
    with budget_of(300) as budget:
        assert fast(budget, [Demand.EXPLAINED]) == [0]


def test_an_unexplained_problem_takes_the_slot_of_an_explained_one():
    with budget_of(30) as budget:
        demands = [Demand.EXPLAINED, Demand.UNEXPLAINED]
        assert 1 in fast(budget, demands)
        assert fast(budget, demands, now=1.0) == [1]


def test_a_suspicion_gets_a_slot_only_if_it_lasts():
    with budget_of(30) as budget:
        assert [fast(budget, [Demand.SUSPECTED], now) for now in (0, 2, 4, 5)] == [[], [], [0], [0]]


def test_unexplained_problems_take_turns():
    with budget_of(30) as budget:
        rounds = [fast(budget, [Demand.UNEXPLAINED] * 3, i * SLOT_SECONDS) for i in range(3)]
    assert rounds == [[0], [1], [2]]


def test_a_removed_cluster_frees_its_slot():
    with budget_of(30) as budget:
        with budget.including("removed"):
            assert not budget.rations("removed", Demand.UNEXPLAINED, 0.0)
            assert fast(budget, [Demand.UNEXPLAINED]) == []
        assert fast(budget, [Demand.UNEXPLAINED]) == [0]


def order_of(arrivals, cancelled=()):
    """Queue evaluations at their times, while the event loop is busy with the first."""
    order = []

    async def evaluate(budget, name, at, priority):
        asyncio.get_running_loop().passed = at
        await budget.wait_to_evaluate(priority)
        order.append(name)

    async def run():
        with budget_of(30) as budget:
            async with asyncio.timeout(60), asyncio.TaskGroup() as group:
                tasks = {one[0]: group.create_task(evaluate(budget, *one)) for one in arrivals}
                await budget.wait_to_evaluate(Urgency.ROUTINE)
                await asyncio.sleep(0)
                for name in cancelled:
                    tasks[name].cancel()

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(run())
    return order


def test_availability_is_evaluated_first_but_nothing_starves():
    arrivals = [
        ("overdue", 0.0, Urgency.ROUTINE),
        ("routine", 5.0, Urgency.ROUTINE),
        ("unexplained", 5.1, Urgency.UNEXPLAINED),
        ("quorum", 5.2, Urgency.AVAILABILITY),
    ]
    assert order_of(arrivals) == ["overdue", "quorum", "unexplained", "routine"]


def test_a_cluster_that_is_removed_while_it_waits_blocks_no_other():
    arrivals = [("removed", 0.0, Urgency.AVAILABILITY), ("other", 0.0, Urgency.ROUTINE)]
    assert order_of(arrivals, cancelled=["removed"]) == ["other"]
