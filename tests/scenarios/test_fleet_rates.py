"""Faults that only several scrapes show are also found at the scrape interval of a fleet."""

import pytest
from tests.simulation.run import events_of
from tests.simulation.scenario import named

from etcdscope.model.records import replace

pytestmark = pytest.mark.replay


@pytest.mark.parametrize("cause", ["auth-diverged", "proposals-piling", "keys-deleted"])
def test_the_fault_pages_once(cause):
    alone = named(cause)

    events = events_of(replace(alone, settings={**alone.settings, "fleet": "30"}))

    assert [e.incident.cause for e in events if e.kind.value == "opened"].count(cause) == 1
