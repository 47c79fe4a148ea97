"""Faults that only several scrapes show are also found at the scrape interval of a fleet."""

from functools import partial
from pathlib import Path

import pytest
from tests.scenarios import looking, replay
from tests.simulation.scenario import read

from etcdscope.diagnose.step import FLEET_IDLE_INTERVAL_SECONDS, State, step
from etcdscope.model.reading import Observation
from etcdscope.model.records import replace
from etcdscope.model.signal import SCRAPE_INTERVAL
from etcdscope.model.source import FLEET_SCRAPE_SECONDS, SourceName

pytestmark = pytest.mark.replay


def with_interval(reading):
    if reading.source is not SourceName.METRICS or reading.failure:
        return reading
    interval = Observation(SCRAPE_INTERVAL, FLEET_SCRAPE_SECONDS)
    return replace(reading, observations=(*reading.observations, interval))


@pytest.mark.parametrize("cause", ["auth-diverged", "proposals-piling", "keys-deleted"])
def test_the_fault_pages_once(cause, monkeypatch):
    monkeypatch.setitem(looking.PACES, "metrics", (FLEET_SCRAPE_SECONDS, 4.0, 1.0))
    monkeypatch.setattr(replay, "_calm", replay._calm.__wrapped__)  # its cache has the usual rates
    monkeypatch.setattr(replay, "State", partial(State, idle_interval=FLEET_IDLE_INTERVAL_SECONDS))
    monkeypatch.setattr(
        replay, "step", lambda state, new, now: step(state, [*map(with_interval, new)], now)
    )

    events = replay.effects(read(Path(__file__).with_name(f"{cause}.txt")))

    assert [e.incident.cause for e in events if e.kind.value == "opened"].count(cause) == 1
