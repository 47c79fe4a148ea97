"""The person reads from the text of `check` exactly the steps that went into it."""

import pytest
from tests.agent.sinks.fakes import AT, incident
from tests.system.drill import reading

from etcdscope.model.incident import Level, Step, Verdict
from etcdscope.model.records import replace
from etcdscope.output.terminal.text import check
from etcdscope.tools.check import text as brief

LONG = "Do this" + ", and then some more" * 9 + "."
LOST = "Only if its disk is lost, replace the member."


@pytest.mark.parametrize("width", [80, None])
def test_sentences_and_commands_can_be_told_apart(width):
    replacement = [Step(LONG, f"run {n}" * (n % 2), alternative=LOST) for n in range(12)]
    runbook = (
        Step(LONG, "systemctl start etcd   # on m1"),
        Step(LOST, heading=True, alternative=LOST),
        *replacement,
        Step(LONG, "etcdscope check", verifies=True),
    )
    incidents = [replace(incident(), runbook=runbook)]
    lines = check(Verdict(Level.WARNING, "Ill."), incidents, (), at=AT, width=width, verbose=True)

    advice = reading.first_advice("\n".join(line.plain for line in lines))

    assert [(one.say, one.where) for one in advice.steps] == [(LONG, "m1")]
    assert advice.proof == [reading.Step(LONG, "etcdscope check")]
    assert advice.alternatives == [
        reading.Alternative(LOST, [reading.Step(one.say, one.run) for one in replacement])
    ]


@pytest.mark.parametrize(("steps", "has_more"), [(2, False), (20, True)])
def test_the_short_text_says_whether_it_has_all_steps(steps, has_more):
    runbook = (
        *(Step(LONG, f"run {number}") for number in range(steps)),
        Step(LOST, heading=True, alternative=LOST),
        Step("Replace it.", alternative=LOST),
    )
    incidents = [replace(incident(), runbook=runbook)]
    lines = brief.check(Verdict(Level.WARNING, "Ill."), incidents, (), at=AT, width=80)

    advice = reading.first_advice("\n".join(line.plain for line in lines))

    assert advice.has_more == has_more
    assert advice.steps[:2] == [reading.Step(LONG, "run 0"), reading.Step(LONG, "run 1")]
    assert [case.say.startswith(LOST) for case in advice.alternatives] == [True] * (not has_more)
