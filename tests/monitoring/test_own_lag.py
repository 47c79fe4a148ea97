"""What polls are worth to a late agent."""

import pytest
from tests.detect.windows import NOW

from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import (
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    PORT_STATE,
    RAFT_LEAD,
)
from etcdscope.model.source import SourceName
from etcdscope.monitoring.own_lag import without_own_delay

LEADS = Observation(RAFT_LEAD, "a1")
SLOW = Observation(LINEARIZABLE_SECONDS, 0.7)
HANGS = Observation(LINEARIZABLE_OK, 0.0)
SILENT = Observation(PORT_STATE, "silent", "client")
CLOSED = Observation(PORT_STATE, "refused", "client")


@pytest.mark.parametrize(
    ("late", "kept"),
    [
        pytest.param(0.05, (LEADS, SLOW, HANGS, SILENT, CLOSED), id="on time"),
        pytest.param(0.2, (LEADS, HANGS, SILENT, CLOSED), id="a little late"),
        pytest.param(0.5, (LEADS, CLOSED), id="late"),
    ],
)
def test_late_agent_keeps_what_needs_no_clock(late: float, kept: tuple[Observation, ...]) -> None:
    seen = (LEADS, SLOW, HANGS, SILENT, CLOSED)
    proven = without_own_delay(Reading(SourceName.PROBE, "m1", NOW, observations=seen), late)

    assert proven
    assert proven.observations == kept


@pytest.mark.parametrize(("failure", "counts"), [(Failure.TIMEOUT, False), (Failure.REFUSED, True)])
def test_timeout_of_a_late_agent_proves_nothing(failure: Failure, counts: bool) -> None:
    failed = Reading.failed(SourceName.STATUS, "m1", NOW, failure)

    assert without_own_delay(failed, 0.0) is failed
    assert without_own_delay(failed, 0.2) == failed
    assert bool(without_own_delay(failed, 0.5)) is counts
