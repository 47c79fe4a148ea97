"""A timeout that leaves out the agent's own lag."""

import asyncio

import pytest
from tests.simulation.machine import virtual_machine
from tests.virtual_time import VirtualClock, VirtualLoop

from etcdscope.clients.net.deadline import POLL_CLOCK, Deadline
from etcdscope.runtime.clock import SystemClock


async def seconds_until_timeout(clock, meanwhile):
    async def wait_forever():
        async with Deadline(1.0) as deadline:
            await meanwhile(deadline)
            await asyncio.Future()

    POLL_CLOCK.set(clock)
    with pytest.raises(TimeoutError):
        await wait_forever()
    return asyncio.get_running_loop().time()


def run(make_clock, meanwhile):
    with asyncio.Runner(loop_factory=VirtualLoop) as runner, virtual_machine(runner.get_loop()):
        return runner.run(seconds_until_timeout(make_clock(), meanwhile))


async def stall(_):
    asyncio.get_running_loop().passed += 5.0


def test_a_stall_lengthens_the_deadline():
    assert run(SystemClock, stall) == pytest.approx(5.9)


def test_outside_a_poll_a_stall_counts():
    assert run(lambda: None, stall) == pytest.approx(5.0)


def test_a_loop_that_is_late_in_every_turn_expires_after_ten_to_twenty_turns():
    async def stall_always(_):
        while True:
            asyncio.get_running_loop().passed += 2.0
            await asyncio.sleep(0)

    assert 2.0 * 10 <= run(SystemClock, stall_always) <= 2.0 * (20 + 1)


def test_the_time_of_a_suspended_machine_is_not_waited_again():
    clock = VirtualClock()

    async def suspend(_):
        clock.jump += 3600.0

    assert run(lambda: clock, suspend) == pytest.approx(1.0)


def test_a_restart_replaces_the_deadline():
    async def shorten(deadline):
        await asyncio.sleep(0.2)
        deadline.restart(0.3)

    assert run(SystemClock, shorten) == pytest.approx(0.5)
