"""The steps that offer ``etcdscope fix`` for a plan."""

from collections.abc import Iterator
from typing import Final

from etcdscope.core.runbooks.preconditions import defragmentation_bytes, evaluate
from etcdscope.core.runbooks.space import blocks_quorum
from etcdscope.model.incident import Step
from etcdscope.model.plan import (
    ClusterState,
    Compact,
    Defragment,
    Disarm,
    MemberFacts,
    MoveLeader,
    Plan,
    Precondition,
    Promote,
    RemoveMember,
)
from etcdscope.model.text.formatting import join_with_and, mib
from etcdscope.model.text.printable import shell_word

_ASKS: Final = "It shows its plan, and asks before it changes anything."
_SAME_FLAGS: Final = "It takes the connection flags of `check`."
_WORK: Final = {
    Compact: "discard old revisions",
    Defragment: "defragment the database",
    Disarm: "disarm the alarm",
}


def offer_steps(plan: Plan, cluster: ClusterState, fault: str, *, saved: bool) -> Iterator[Step]:
    """Yield nothing if the command would refuse, or do nothing.

    ``fault``: a sentence that precedes the first step.
    ``saved``: an earlier step has saved what the plan discards.
    """
    if plan.refusal or not plan.actions:
        return
    endpoints = shell_word(",".join(one.endpoint for one in cluster.voters if one.endpoint))
    address = f" --endpoints {endpoints}" if endpoints else ""
    work, member_flag = _work(plan)
    if not saved and any(action.destroys_data for action in plan.actions):
        work = f"save a snapshot, {work}"
    disk_check = _disk_check(plan, cluster)
    downtime = blocks_quorum(cluster, _defragmented(plan))
    same_flags = "" if cluster.members else _SAME_FLAGS
    say = _sentences(fault, downtime, disk_check, f"Let etcdscope {work}.", _ASKS, same_flags)
    waiver = " --allow-downtime" if downtime else ""
    waiver += " --allow-unknown-disk-space" if disk_check else ""
    yield Step(say, f"etcdscope fix{member_flag}{address}{waiver}", offers_fix=not member_flag)


def _work(plan: Plan) -> tuple[str, str]:
    """Return what the command does, and its flag for the member, if it needs one."""
    match plan.actions:
        case (Promote(member),):
            return "promote the learner", f" --member {_name(member)}"
        case (RemoveMember(member),):
            return "remove it, if nobody will start it", f" --member {_name(member)}"
        case (MoveLeader(),):
            return "move leadership to a healthy member", ""
    kinds = {type(action) for action in plan.actions}
    return join_with_and([work for kind, work in _WORK.items() if kind in kinds]), ""


def _defragmented(plan: Plan) -> list[MemberFacts]:
    return [one.member for one in plan.actions if isinstance(one, Defragment) and one.member]


def _disk_check(plan: Plan, cluster: ClusterState) -> str:
    """Return what the reader must check, where ``fix`` would refuse because it cannot."""
    members = _defragmented(plan)
    needed = Precondition.DISK_SPACE_KNOWN
    if not (unseen := [one for one in members if not evaluate(needed, cluster, one).holds]):
        return ""
    space = mib(max(defragmentation_bytes(cluster, one) for one in unseen))
    return (
        f"Go on only if each member's disk has {space} free: etcd {unseen[0].version} crashes if a"
        " defragmentation fills it."
    )


def _name(member: MemberFacts) -> str:
    return shell_word(member.name) or shell_word(member.id, "MEMBER")


def _sentences(*parts: str) -> str:
    return " ".join(filter(None, parts))
