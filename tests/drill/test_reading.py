"""The person reads from the text of `check` exactly the steps that went into it."""

import pytest
from tests.drill import reading
from tests.sinks.fakes import AT, incident

from etcdscope.model.incident import Level, Step, Verdict
from etcdscope.model.records import replace
from etcdscope.surfaces.text import check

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
