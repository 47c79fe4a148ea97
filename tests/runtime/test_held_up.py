"""How much the agent's lag may have added to a duration."""

import asyncio
import sys

import pytest
from tests.simulation.machine import virtual_machine
from tests.virtual_time import VirtualLoop

from etcdscope.runtime.clock import SystemClock
from etcdscope.runtime.cpu_time import cpu_time


def held_up_by(seconds, *, was_late, waits_for_cpu):
    async def measure():
        loop, clock = asyncio.get_running_loop(), SystemClock()
        clock.late()
        loop.passed += 1.0 * was_late
        await asyncio.sleep(0.001)
        before = clock.held_up()
        loop.passed += seconds
        loop.waited_for_cpu += seconds * waits_for_cpu
        return clock.held_up() - before

    with asyncio.Runner(loop_factory=VirtualLoop) as runner, virtual_machine(runner.get_loop()):
        return runner.run(measure())


@pytest.mark.parametrize("seconds", [0.08, 0.4])
def test_a_late_agent_counts_its_waits_for_the_cpu_even_between_two_samples(seconds):
    assert held_up_by(seconds, was_late=True, waits_for_cpu=True) == pytest.approx(seconds)


@pytest.mark.parametrize("was_late", [False, True])
def test_a_stall_that_the_kernel_does_not_count_is_not_underestimated(was_late):
    assert 0.399 <= held_up_by(0.4, was_late=was_late, waits_for_cpu=False) <= 0.5


def test_a_punctual_agent_does_not_ask_the_kernel():
    assert held_up_by(0.08, was_late=False, waits_for_cpu=True) == 0


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /proc")
def test_the_kernel_has_counted_the_time_of_this_thread():
    assert cpu_time().running > 0


@pytest.mark.parametrize("text", [None, "", "1 2", "a b c"])
def test_a_missing_or_foreign_file_gives_no_times(tmp_path, text):
    if text is not None:
        (tmp_path / "schedstat").write_text(text)

    assert cpu_time(str(tmp_path)) is None
