"""Masked readings give the same incidents as the original ones, at the same times."""

import asyncio
import re
from math import inf
from pathlib import Path

import pytest
from tests.simulation.run import history_of
from tests.simulation.scenario import SCENARIOS, read

from etcdscope.agent.store.archive import Archive
from etcdscope.agent.store.cluster_evaluations import ClusterEvaluations
from etcdscope.agent.store.recording import open_recording
from etcdscope.tools.replay.masking.masker import Masker
from etcdscope.tools.replay.recorded import Replayer

pytestmark = pytest.mark.replay

RECORDINGS = Path(__file__).parents[3] / "recorded" / "incidents"
REPORTED = re.compile(r"s (?:opened|changed|blind-spot) (\S+)")
# Their detectors compare addresses, flags, keys or messages. All others run nightly.
SAMPLE = {
    "certificates-end-together",
    "wal-corrupt",
    "stranger-left-lines-in-a-peers-log",
    "two-nodes-take-all-apiservers-along",
}


def cases(paths):
    return [
        pytest.param(one, id=one.stem, marks=() if one.stem in SAMPLE else pytest.mark.nightly)
        for one in sorted(paths)
    ]


def one_scenario_for_each_cause():
    """Return the shortest scenario of each cause, when polled directly and through a Prometheus."""
    chosen = {}
    for path in sorted(SCENARIOS.glob("*.txt"), key=lambda path: (read(path).end, path)):
        scenario = read(path)
        for cause in REPORTED.findall("\n".join(scenario.expected)):
            chosen.setdefault((cause, "scraped" in scenario.settings), path)
    return {*chosen.values(), *(path for path in SCENARIOS.glob("*.txt") if path.stem in SAMPLE)}


def diagnoses(events):
    return sorted(
        (event.at, event.kind, one.cause, one.severity, one.subject.kind, sorted(one.effects))
        for event in events
        if (one := event.incident)
    )


def replayed(evaluations):
    replayer = Replayer()
    return [event for one in evaluations for event in replayer.evaluate(one)]


def masked(evaluations):
    masker = Masker()
    yield from map(masker.mask, evaluations)
    assert not masker.left_out


async def stored(data_dir):
    async with Archive.open(data_dir) as archive:
        evaluations = ClusterEvaluations(archive, await archive.clusters())
        return [one async for one in evaluations.between(0.0, inf)]


@pytest.mark.parametrize("path", cases(RECORDINGS.glob("*.recording")))
def test_a_real_fault_keeps_its_causes(path):
    evaluations = [*open_recording(path)]

    assert diagnoses(replayed(masked(evaluations))) == diagnoses(replayed(evaluations))


@pytest.mark.parametrize("path", cases(one_scenario_for_each_cause()))
def test_a_scenario_keeps_its_causes(path, tmp_path):
    expected = history_of(read(path), tmp_path / "data")

    evaluations = asyncio.run(stored(tmp_path / "data"))
    if "agent killed" in path.read_text():  # its last evaluations were not stored
        expected = replayed(evaluations)

    assert diagnoses(replayed(masked(evaluations))) == diagnoses(expected)
