"""What a new start of ours remembers."""

from pathlib import Path

from etcdscope.agent.monitoring.engine import Engine
from etcdscope.agent.store.history import History
from etcdscope.agent.store.long_series import restored
from etcdscope.agent.store.sampler import Sampler
from etcdscope.core.diagnose.step import State
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.signal import COMPACT_REVISION, COMPACT_REVISION_LONG, DB_BYTES, DB_BYTES_LONG
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window
from etcdscope.runtime.clock import SystemClock

C = "10e5e39849dab251"
START = 1_795_330_000.0
URL = "http://m1:2379"
OLD = Reading(
    SourceName.HISTORY, "", START, member="a1", observations=(Observation(DB_BYTES_LONG, 1.0),)
)


def sizes(begin: float, seconds: int) -> list[Evaluation]:
    """Return sweeps of a database that grows by a byte a second, one every five seconds."""
    return [
        Evaluation(
            begin + t,
            (
                Reading(
                    SourceName.STATUS, URL, begin + t, 0.0, "a1", (Observation(DB_BYTES, float(t)),)
                ),
            ),
        )
        for t in range(0, seconds, 5)
    ]


async def test_sizes_are_restored_after_a_restart(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        for number, evaluation in enumerate(sizes(START, 1800)):
            history.append(C, evaluation)
            if number % 8 == 0:
                await history.flush()
        await history.flush()

        readings = await restored(history.archive, START + 1800)

    window = slide(Window(), readings, START + 1800)
    points = window.points("a1", DB_BYTES_LONG)
    assert 27 <= len(points) <= 30
    assert all(abs(p.value - (p.at - START)) < 60 for p in points if isinstance(p.value, float))
    assert not window.endpoints


async def test_one_compaction_is_restored_as_one_step(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        for t in range(0, 600, 5):
            seen = (Observation(COMPACT_REVISION, 900.0 * (t >= 275)),)
            reading = Reading(SourceName.METRICS, URL, START + t, 0.0, "a1", seen)
            history.append(C, Evaluation(START + t, (reading,)))
            await history.flush()

        readings = await restored(history.archive, START + 600)

    points = slide(Window(), readings, START + 600).points("a1", COMPACT_REVISION_LONG)
    assert {point.value for point in points} == {0.0, 900.0}


async def test_nothing_is_restored_from_an_empty_history(tmp_path: Path) -> None:
    async with History.open(tmp_path) as history:
        assert await restored(history.archive, START) == ()


def test_restored_samples_are_not_sampled_again() -> None:
    sampler = Sampler()

    sampler.add(Evaluation(START, (OLD,)))

    assert sampler.rest() is None


def test_first_evaluation_includes_restored_readings() -> None:
    reported: list[Evaluation] = []
    engine = Engine(
        clock=SystemClock(),
        state=State(()),
        sources=(),
        given=(),
        deliver=lambda evaluation, _: reported.append(evaluation),
    )

    engine.restore([OLD])
    engine.evaluate(START + 60)

    assert reported[0].readings == (OLD,)
    assert engine.state.window.points("a1", DB_BYTES_LONG)
