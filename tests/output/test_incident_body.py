"""The surfaces take the words about an incident from one body."""

from datetime import UTC

import msgspec
import pytest

from etcdscope.agent.sinks.receivers.alertmanager import annotations
from etcdscope.agent.sinks.wording import reasons
from etcdscope.mcp.text import check_lines
from etcdscope.model.finding import Alternative, Evidence, RuledOut, Severity, Subject
from etcdscope.model.incident import Event, EventKind, Incident, Level, Step, Verdict
from etcdscope.model.public.contract import CheckObject, check_object
from etcdscope.model.records import replace
from etcdscope.model.text.incident_body import Topic, incident_body
from etcdscope.output.terminal.lines import fold
from etcdscope.output.terminal.text import explanation
from etcdscope.tools.check import text as brief
from etcdscope.tools.replay.page import page
from etcdscope.tools.replay.report import ClusterReport

INCIDENT = Incident(
    id="member-frozen/c1/m1/20000",
    cluster="c1",
    cause="member-frozen",
    subject=Subject.member("a1"),
    severity=Severity.WARNING,
    summary="m1 is frozen",
    confidence=0.6,
    since=10.0,
    opened_at=20.0,
    names={"a1": "m1"},
    evidence=(
        Evidence("late_answers", 0.0, "ratio", for_=False),
        Evidence("silence", 8.0, "s", limit=1.2, member="a1"),
    ),
    ruled_out=(RuledOut("member-down", "its port is open"),),
    effects=("apply-lag",),
    alternatives=(Alternative("cpu-starved", 0.3, "its host is busy"),),
    next_test="Look at its CPU.",
    impact="Its clients wait.",
    runbook=(
        Step("Restart it.", "restart"),
        Step("Replace it.", alternative="If it is lost:"),
        Step("It serves.", verifies=True),
    ),
)
VERDICT = Verdict(Level.WARNING, "m1 is frozen.")


def test_the_body_has_each_topic_in_order_and_no_empty_section():
    bare = replace(INCIDENT, evidence=(), effects=(), next_test="", impact="", runbook=())

    assert [one.topic for one in incident_body(INCIDENT).sections] == list(Topic)
    assert incident_body(bare).labelled(*Topic) == [
        "Ruled out member-down: its port is open",
        "Not ruled out: cpu-starved (30 %): its host is busy",
    ]


def replay_page():
    report = ClusterReport("prod", "m1", 0.0, 60.0, interval=15.0)
    report.take([Event(EventKind.OPENED, 20.0, "prod", incident=INCIDENT)])
    return [page([report], UTC)]


def mcp_lines():
    encoded = check_object(VERDICT, [INCIDENT], [], 30.0)
    return check_lines(msgspec.json.decode(encoded, type=CheckObject))


@pytest.mark.parametrize(
    "lines",
    [
        pytest.param(lambda: fold(explanation(INCIDENT), None), id="terminal"),
        pytest.param(lambda: brief.check(VERDICT, [INCIDENT], [], at=30.0), id="brief"),
        pytest.param(lambda: reasons(INCIDENT), id="e-mail"),
        pytest.param(lambda: annotations(INCIDENT).values(), id="Alertmanager"),
        pytest.param(replay_page, id="replay"),
        pytest.param(mcp_lines, id="MCP"),
    ],
)
def test_evidence_reads_the_same_everywhere(lines):
    assert "m1: no response for 8.0 s (limit 1.2 s)" in "\n".join(map(str, lines()))


def test_the_replay_page_marks_counter_evidence_and_keeps_alternatives_apart():
    (made,) = replay_page()

    assert "Evidence against: 0 % of its responses are late" in made
    assert made.index("Restart it.") < made.index("Alternatives") < made.index("Replace it.")
