"""A member without fsync has the fastest disk, and must still never get the leadership."""

from tests.tools.operations.simulation import cluster_of

from etcdscope.core.runbooks.space import plan_defragmentation
from etcdscope.model.plan import Defragment, MoveLeader, SpacePolicy

UNSAFE = {"fsync_off": True, "fsync_seconds": 0.0}
EVERY_MEMBER = SpacePolicy(min_free_ratio=0.0, min_free_bytes=0)


def successors(plan):
    return [action.member.name for action in plan.actions if isinstance(action, MoveLeader)]


def test_a_defragmentation_hands_over_to_a_slower_follower():
    cluster = cluster_of(3, m2=UNSAFE, m3={"fsync_seconds": 0.05})

    assert successors(plan_defragmentation(cluster, EVERY_MEMBER)) == ["m3"]


def test_without_such_a_follower_the_leader_is_defragmented_in_its_role():
    plan = plan_defragmentation(cluster_of(3, m2=UNSAFE, m3=UNSAFE), EVERY_MEMBER)

    assert ([type(action) for action in plan.actions], plan.refusal) == ([Defragment] * 3, "")
    assert "the leader keeps its role" in plan.warnings[0]
