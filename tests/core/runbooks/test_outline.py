"""A runbook shows a few steps, how to see that they worked, and a line for each alternative."""

import pytest
from tests.agent.sinks.fakes import incident
from tests.core.runbooks.simulation import cluster_of, member

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.runbooks.incidents import cause_runbook
from etcdscope.model.cluster import Alarm
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Remedy
from etcdscope.model.runbook import outline
from etcdscope.model.text.formatting import numbered_steps
from etcdscope.output.terminal.lines import fold
from etcdscope.output.terminal.text import explanation

RUNBOOKS = {cause.id: cause.runbook for cause in DETECTORS}
ONE_DOWN = cluster_of(member(1, up=False), member(2), member(3), leader_id="a2")
NOSPACE = (Alarm("NOSPACE", "a2"),)
LOST = "If it is lost:"
RUNBOOK = (
    Step("Start it.", "start"),
    Step(LOST, heading=True, alternative=LOST),
    Step("Save it.", "save", alternative=LOST),
    Step("Replace it.", alternative=LOST),
    Step("It works.", "check", verifies=True),
)


def grouped(cause, cluster, subject="a1"):
    return outline(cause_runbook("", cluster, RUNBOOKS[cause], {"member_id": subject}, folds=True))


def test_a_stopped_member_gets_two_steps_and_one_alternative():
    runbook = grouped("member-down", ONE_DOWN)

    (replacement,) = runbook.alternatives
    assert [step.run.split()[0] for step in runbook.steps] == ["journalctl", "systemctl"]
    assert replacement.title.startswith("Only if its disk is lost")
    assert any("member promote" in step.run for step in replacement.steps)


def test_the_manual_form_of_fix_is_an_alternative():
    runbook = grouped("quota-exhausted", cluster_of(member(1), member(2), alarms=NOSPACE))

    assert [step.run.split()[1] for step in runbook.steps] == ["fix"]
    assert "alarm disarm" in runbook.alternatives[0].steps[-1].run


def test_commands_that_cannot_work_yet_are_not_among_the_next_steps():
    cluster = cluster_of(member(1), member(2), alarms=(*NOSPACE, Alarm("CORRUPT")))

    runbook = grouped("quota-exhausted", cluster)

    (obstacle,) = runbook.steps
    assert (obstacle.run, "CORRUPT" in obstacle.say) == ("", True)
    assert runbook.alternatives[0].title == "Once that is resolved, go on."


@pytest.mark.parametrize("cause", DETECTORS, ids=lambda one: one.id)
def test_few_steps_come_first_and_no_procedure_is_split(cause):
    healthy = cluster_of(member(1), member(2), member(3))
    for written in (cause.runbook, *cause.runbook_variants.values()):
        first = [step for step in written if not step.alternative]

        assert len(first) <= 7
        assert first or not written
        for procedure in (step for step in written if isinstance(step, Remedy)):
            printed = cause_runbook("", healthy, (procedure,), {"member_id": "a1"}, folds=True)
            assert len({step.alternative for step in printed if step.run}) <= 1


@pytest.mark.parametrize(
    ("how_to_expand", "ending"),
    [
        ("use -v", ["alternatives (use -v)", "  a. If it is lost. (2 steps)"]),
        (
            "",
            [
                "alternatives",
                "  a. If it is lost.",
                "    a1. Save it.",
                "         save",
                "    a2. Replace it.",
            ],
        ),
    ],
)
def test_the_text_has_a_section_for_each_group(how_to_expand, ending):
    lines = explanation(incident(runbook=RUNBOOK), how_to_expand=how_to_expand)

    text = [line.plain for line in fold(lines, None)]
    assert text[text.index("what to do") :] == [
        "what to do",
        "  1. Start it.",
        "       start",
        "how to see that it worked",
        "  It works.",
        "       check",
        *ending,
    ]


def test_a_plain_list_has_all_steps():
    assert [*numbered_steps(RUNBOOK, "$ {}")] == [
        *("1. Start it.", "$ start", "2. It works.", "$ check"),
        *("a. If it is lost.", "a1. Save it.", "$ save", "a2. Replace it."),
    ]
