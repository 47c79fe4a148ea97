"""All objects are searched for garbage seldom, unless the memory grows."""

import asyncio

import pytest
from tests.virtual_time import VirtualLoop

from etcdscope.cli.process.gc_tuning import collect_all


@pytest.mark.parametrize(
    ("grows", "finds", "takes", "collections"),
    [
        pytest.param(1.0, [], 0, [600], id="calm"),
        pytest.param(1.2, [], 0, [100, 700], id="windows fill: it finds nothing"),
        pytest.param(1.2, [9000, 900], 0, [100, 105, 110, 710], id="connections fail for a while"),
        pytest.param(1.2, [9000], 1, [100, 201], id="a large fleet takes its time"),
    ],
)
def test_garbage_is_collected_for_as_long_as_there_is_some(
    grows: float, finds: list[int], takes: float, collections: list[int]
) -> None:
    found, moments = iter(finds), list[int]()

    async def agent() -> None:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualLoop)
        began = loop.time()

        def run() -> int:
            moments.append(round(loop.time() - began))
            loop.passed += takes
            return next(found, 0)

        collect_all(run, lambda: round(1000 * (grows if loop.time() - began > 99 else 1)))
        await asyncio.sleep(800)

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(agent())

    assert moments == collections


def test_a_fleet_whose_windows_fill_is_not_stopped_again_and_again():
    moments = []

    async def agent():
        loop = asyncio.get_running_loop()
        began = loop.time()

        def run():
            moments.append(round(loop.time() - began))
            loop.passed += 1
            return 0

        collect_all(run, lambda: round(1000 + 20 * (loop.time() - began)))
        await asyncio.sleep(100)

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(agent())

    assert moments == [10, 86]
