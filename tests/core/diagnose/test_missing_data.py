"""Whatever happens to the readings of a recorded outage, the verdict is never healthy."""

from collections import defaultdict
from pathlib import Path
from random import Random

import pytest

from etcdscope.agent.store.recording import open_recording
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.facts.agent_lag import READ_MAX_AGE_SECONDS
from etcdscope.core.diagnose.step import State, step
from etcdscope.model.incident import Level
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import POD_POLL_STALE_SECONDS

pytestmark = pytest.mark.replay

RECORDED = Path(__file__).parents[2] / "recorded" / "incidents"
OUTAGES = [
    "a-kill-then-a-hung-disk",
    "a-kill-then-a-partition",
    "all-disks-hang",
    "all-hosts-fall-silent",
    "pods-without-a-quorum",
    "two-hosts-fall-silent",
    "two-thaw-behind-queued-clients",
]
CAUSES = {"quorum-lost", "cluster-unreachable", "storage-stalled-together"}
SEEDS = range(8)


def states(evaluations, detectors):
    state = State(detectors)
    for now, readings in evaluations:
        state, _ = step(state, readings, now)
        yield state


def outage_of(evaluations):
    """Return the times of the outage at which the last healthy readings are no longer fresh."""
    times, healthy = set(), 0.0
    for state in states(evaluations, tuple(d for d in DETECTORS if d.id in CAUSES)):
        window = state.window
        fresh = (
            POD_POLL_STALE_SECONDS
            if any(window.through_pod(m.id) for m in window.members)
            else READ_MAX_AGE_SECONDS
        )
        if state.verdict.level is Level.OK:
            healthy = window.now
        elif state.judged.findings and window.now > healthy + fresh:
            times.add(window.now)
    return times


def damaged(evaluations, dice):
    """From some time on drop, delay or truncate the readings of each source at each endpoint."""
    begins = dice.uniform(evaluations[0][0] + 2, evaluations[-1][0])
    fates = defaultdict(
        lambda: (dice.choice([0, 0, 0.5, 1]), dice.choice([0, 0, 2, 20]), dice.choice([0, 0.5, 1]))
    )
    waiting = []
    for now, readings in evaluations:
        for reading in readings:
            lost, delay, cut = (
                fates[reading.source, reading.endpoint] if now > begins else (0, 0, 0)
            )
            kept = dice.randint(0, len(reading.observations)) if dice.random() < cut else None
            if dice.random() >= lost:
                truncated = replace(reading, observations=reading.observations[:kept])
                waiting.append((now + delay, truncated))
        yield now, [reading for due, reading in waiting if due <= now]
        waiting = [one for one in waiting if one[0] > now]


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", OUTAGES)
def test_an_outage_is_never_healthy_even_if_no_detector_finds_it(name):
    evaluations = [(e.now, e.readings) for e in open_recording(RECORDED / f"{name}.recording")]
    outage = outage_of(evaluations)
    assert outage
    evaluations = [one for one in evaluations if one[0] <= max(outage)]

    for seed in SEEDS:
        for state in states(damaged(evaluations, Random(f"{name}/{seed}")), ()):
            if state.window.now in outage:
                at = f"seed {seed}, after {state.window.now - evaluations[0][0]:.1f} s"
                assert state.verdict.level is not Level.OK, at
                assert "Healthy" not in state.verdict.sentence, at
