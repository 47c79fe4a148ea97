"""`fix` finishes its plan where that is safe, and otherwise says what it has left."""

from functools import partial

import pytest
from tests.agent.sinks.fakes import incident
from tests.tools.operations.simulation import ALARM, MIB, cluster_of

from etcdscope.core.runbooks.fix import QUOTA_EXHAUSTED, plan_fix
from etcdscope.model.plan import Compact, Defragment, Disarm, MoveLeader, Precondition, SpacePolicy
from etcdscope.tools.operations.caveats import ending
from etcdscope.tools.operations.objects import operation_object
from etcdscope.tools.operations.results import OperationResult, OperationStatus
from etcdscope.tools.operations.skipped import skipped_actions
from etcdscope.tools.operations.text import result_lines

FIX = partial(plan_fix, causes={QUOTA_EXHAUSTED})
DOWNTIME = SpacePolicy(waived=frozenset({Precondition.QUORUM_KEEPS_SERVING}))
SHRUNK = {"db_bytes": 100 * MIB}
DOWN = {"up": False}


def test_a_member_that_reports_its_free_pages_only_after_the_disarm_is_still_defragmented():
    plan = FIX(cluster_of(size=780, m2=SHRUNK, m3=SHRUNK), SpacePolicy())

    assert [type(action) for action in plan.actions] == [MoveLeader, Defragment]


def test_writes_that_work_again_are_not_blocked_for_that():
    assert FIX(cluster_of(size=780, m2=SHRUNK, m3=DOWN), DOWNTIME).actions == ()


def result_with_a_skipped_leader(**left):
    approved = FIX(cluster_of(size=1000, used=990, alarms=ALARM, m3=DOWN), DOWNTIME)
    compact, follower, _, _, disarm = approved.actions
    assert (type(compact), type(disarm)) == (Compact, Disarm)
    after = cluster_of(size=780, m2=SHRUNK, m3=DOWN)
    skipped = tuple(skipped_actions(approved.actions, [compact, follower, disarm], after))
    return OperationResult(OperationStatus.DONE, plan=approved, skipped=skipped, **left)


def test_each_skipped_step_is_named_with_its_reason():
    result = result_with_a_skipped_leader()

    move, defragment, _ = map(str, result_lines(result, None))

    assert move == "Skipped: Move leadership to m2. The leader was not defragmented."
    assert defragment.startswith("Skipped: Defragment m1. It would stop the writes")
    assert "78" in defragment
    assert [step.action for step in operation_object("fix", result).skipped] == [
        "move-leader",
        "defragment",
    ]


@pytest.mark.parametrize(
    ("result", "doubt", "expected"),
    [
        (OperationResult(OperationStatus.DONE), "", "The plan is complete after 7 s."),
        (result_with_a_skipped_leader(), "", "3 of 5 steps ran in 7 s."),
        (
            OperationResult(OperationStatus.DONE, unresolved=(incident(),)),
            "",
            f"The plan ran in 7 s. The cluster still needs work: {incident().cause}.",
        ),
        (
            OperationResult(OperationStatus.DONE),
            "No answer.",
            "The plan ran in 7 s. It is unknown whether the problem is gone. No answer.",
        ),
    ],
)
def test_a_plan_is_complete_only_if_nothing_is_left(result, doubt, expected):
    assert ending(result, cluster_of(), "7 s", doubt) == expected


def test_no_plan_is_complete_while_etcd_refuses_writes():
    said = ending(OperationResult(OperationStatus.DONE), cluster_of(alarms=ALARM), "7 s", "")

    assert said == "The plan ran in 7 s. To free space, now run etcdscope fix."


def test_a_slow_leader_is_relieved_although_no_member_can_be_defragmented():
    cluster = cluster_of(m1={"slow_disk": True}, m2=DOWN)

    plan = plan_fix(cluster, SpacePolicy(), {"db-fragmented"})

    assert ([type(action) for action in plan.actions], plan.refusal) == ([MoveLeader], "")
    assert "m2 does not answer" in plan.notes[0]
