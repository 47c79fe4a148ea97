"""The clusters of a fleet work in turns, as fast as the event loop has time for them."""

import asyncio

import pytest
from tests.virtual_time import VirtualLoop

from etcdscope.agent.monitoring.turns import MAX_PAUSE_SECONDS, TURN_SECONDS, Turn, TurnQueue
from etcdscope.core.scheduling.urgency import Urgency


def run(story):
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(story())


async def work(turn, urgency, seconds, began):
    """Take a turn, and then keep the event loop busy."""
    loop = asyncio.get_running_loop()
    await turn.take(urgency)
    began.append(turn)
    loop.passed += seconds


def test_a_burst_of_work_leaves_the_event_loop_punctual():
    async def story():
        loop, queue, began = asyncio.get_running_loop(), TurnQueue(), []
        jobs = (work(Turn(queue), Urgency.AVAILABILITY, 0.02, began) for _ in range(100))
        all_done, lags = asyncio.gather(*jobs), []
        while not all_done.done():
            before = loop.time()
            await asyncio.sleep(0.01)
            lags.append(loop.time() - before - 0.01)
        return max(lags), loop.time()

    lag, took = run(story)

    assert lag <= 0.021
    assert took < 1.15 * 100 * 0.02


def test_a_lost_quorum_goes_first_even_if_its_cluster_was_waiting_for_a_round():
    async def story():
        queue, began = TurnQueue(), []
        turns = [Turn(queue) for _ in range(30)]
        urgencies = [Urgency.ROUTINE] * 10 + [Urgency.AVAILABILITY] * 20
        jobs = asyncio.gather(*map(work, turns, urgencies, [0.02] * 30, [began] * 30))
        await asyncio.sleep(0)
        turns[9].raise_urgency(Urgency.QUORUM)
        await jobs
        return [turns.index(turn) for turn in began]

    assert run(story) == [9, *range(10, 30), *range(9)]


def test_the_polls_of_one_round_share_a_turn():
    async def story():
        loop, turn, waits = asyncio.get_running_loop(), Turn(TurnQueue()), []
        for pause in (0.0, TURN_SECONDS / 2, TURN_SECONDS):
            await asyncio.sleep(pause)
            before = loop.time()
            await turn.take(Urgency.ROUTINE)
            waits.append(loop.time() > before)
        return waits, turn.waited()

    assert run(story) == ([True, False, True], 0.0)


def test_turns_go_on_and_count_as_late_if_the_event_loop_is_never_idle():
    async def story():
        loop, queue, began = asyncio.get_running_loop(), TurnQueue(), []
        turns = [Turn(queue) for _ in range(20)]
        jobs = asyncio.gather(*(work(turn, Urgency.ROUTINE, 0.0, began) for turn in turns))
        while not jobs.done():
            loop.passed += MAX_PAUSE_SECONDS / 2
            await asyncio.sleep(0)
        return loop.time(), turns[-1].waited()

    took, waited = run(story)

    assert took < 2 * 20 * MAX_PAUSE_SECONDS
    assert waited == pytest.approx(took, abs=3 * MAX_PAUSE_SECONDS)
