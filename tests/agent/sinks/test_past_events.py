"""Of the minutes before its start, an agent reports only what receivers do not know."""

import pytest
from tests.agent.sinks.fakes import AT, incident

from etcdscope.agent.sinks.past_events import PastEvents
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, EventKind

SLOW = incident()
WORSE = incident(severity=Severity.CRITICAL, cause="disk-hung")


@pytest.mark.parametrize(
    ("known", "past", "reported"),
    [
        pytest.param([], [("opened", SLOW), ("closed", SLOW)], [], id="over"),
        pytest.param([], [("opened", SLOW), ("changed", WORSE)], [("opened", WORSE)], id="new"),
        pytest.param([WORSE], [("changed", SLOW), ("changed", WORSE)], [], id="as it was"),
        pytest.param([SLOW], [("changed", WORSE)], [("changed", WORSE)], id="worse"),
        pytest.param(
            [SLOW], [("changed", WORSE), ("closed", WORSE)], [("closed", WORSE)], id="ended"
        ),
    ],
)
def test_the_past_is_reduced_to_its_outcome(known, past, reported):
    held = PastEvents(AT, known)
    verdict = Event(EventKind.VERDICT, AT, "c")

    passed = held.hold([verdict, *(Event(EventKind(kind), AT, "c", one) for kind, one in past)])

    assert passed == [verdict]
    assert [(event.kind, event.incident) for event in held.outcome()] == reported
