"""Blocking work in turn, and with breaks."""

import asyncio
import threading

import pytest
from tests.deadline import HANG_S

from etcdscope.runtime import threads
from etcdscope.runtime.threads import Breaks, Lane


async def test_lane_runs_all_work_in_one_thread() -> None:
    lane = Lane(hangs_after=600.0)

    used = await asyncio.gather(*(lane.run(threading.current_thread) for _ in range(5)))

    assert len({*used} - {threading.current_thread()}) == 1


async def test_work_that_hangs_holds_up_no_other() -> None:
    lane, began, released = Lane(hangs_after=0.0), threading.Event(), threading.Event()

    def hang() -> bool:
        began.set()
        return released.wait(600.0)

    hanging = lane.run(hang)
    began.wait(600.0)

    assert await lane.run(lambda: "done") == "done"
    assert not hanging.done()
    released.set()
    assert await hanging


@pytest.fixture
def breaks(monkeypatch: pytest.MonkeyPatch) -> Breaks:
    """Return breaks that are always due, and last until they are ended."""
    monkeypatch.setattr(threads, "WORKS", -1.0)
    monkeypatch.setattr(threads, "RESTS", 600.0)
    return Breaks()


def test_no_break_is_taken_beyond_the_allowed_time(breaks, monkeypatch):
    waits = []
    monkeypatch.setattr(breaks._hurry, "wait", waits.append)

    breaks.take()
    breaks.allow(0.0)
    breaks.take()
    assert waits == []

    breaks.allow(600.0)
    breaks.take()
    assert waits == [600.0]


@pytest.mark.system
def test_break_lasts_until_there_is_a_hurry(breaks: Breaks) -> None:
    breaks.allow(600.0)
    busy = threading.Thread(target=breaks.take, daemon=True)
    busy.start()
    busy.join(0.05)
    assert busy.is_alive()

    breaks.end()

    busy.join(HANG_S)
    assert not busy.is_alive()
