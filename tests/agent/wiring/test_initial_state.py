"""The agent's state supplies the core with the texts of the reference."""

from collections.abc import Iterator

from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.core.detect.detector import Detector
from etcdscope.core.diagnose.step import step
from etcdscope.model.finding import Alternative, Finding, Limits, Severity, Subject
from etcdscope.model.timeseries.window import Window


def slow_or_lossy(window: Window, limits: Limits) -> Iterator[Finding]:
    yield Finding(
        Subject.link("a1", "a2"),
        Severity.WARNING,
        "The link is slow",
        confidence=0.6,
        alternatives=(Alternative("link-lossy", 0.3, "retransmits also cause delay"),),
    )


def test_incident_offers_the_test_that_rules_out_its_alternative() -> None:
    state = initial_state({}, detectors=(Detector("link-slow", slow_or_lossy, "links"),))

    for now in range(1000, 1010):
        state, _ = step(state, [], now)

    (incident,) = state.incidents
    assert incident.next_test.endswith("if replies are missing, it is link-lossy.")
