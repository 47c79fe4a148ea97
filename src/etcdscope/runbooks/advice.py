"""Turns a written runbook into printed steps: the procedures that it names become their plans."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from etcdscope.model.incident import Step
from etcdscope.model.knowledge.defrag_defects import defrag_defects
from etcdscope.model.plan import ClusterState, Manual, MemberFacts, Plan, Promote, RemoveMember
from etcdscope.model.records import replace
from etcdscope.model.remedy import MANUAL_STEPS_FOLLOW, Remedy
from etcdscope.model.text.printable import shell_word
from etcdscope.runbooks.platforms import DEFAULT, PlatformAdapter, platform_entry
from etcdscope.runbooks.values import fill

UNKNOWN_CLUSTER: Final = ClusterState()
UNKNOWN_MEMBER: Final = MemberFacts()
CLUSTER_OF_ONE: Final = ClusterState(members=(MemberFacts(),), complete=True)
_OFFER: Final = (
    "Let etcdscope {}. It takes the connection flags of `check`, shows its plan, and asks before it"
    f" changes anything.{MANUAL_STEPS_FOLLOW}"
)


def _with_placeholders(step: Step) -> Step:
    return step.reworded(step.say, fill(step.run, {}))


def advise(
    written: Iterable[Step],
    platform: str = "",
    cluster: ClusterState = UNKNOWN_CLUSTER,
    *,
    member: MemberFacts = UNKNOWN_MEMBER,
    filled: Callable[[Step], Step] = _with_placeholders,
    explains_flags: bool = True,
) -> tuple[Step, ...]:
    """Return the steps for a platform. ``filled`` fills the blanks of the runbook's own text."""
    steps = tuple(written)
    adapter = PlatformAdapter(_platform(steps, platform), explains_flags=explains_flags)
    found = list[Step]()
    for step in steps:
        if isinstance(step, Remedy):
            words = filled(Step(step.say, step.argument))
            expanded = _expanded(step, words, cluster, member, adapter)
            found += (replace(one, destructive=step.destructive) for one in expanded)
        else:
            found += map(filled, adapter.adapt(step))
    return tuple(found)


def _platform(steps: Iterable[Step], seen: str) -> str:
    """Return the platform that the advice is about, unless a distribution has been recognised."""
    meant = next((one.platform for one in steps if isinstance(one, Remedy) and one.platform), "")
    generic = meant and (seen in ("", DEFAULT) or not platform_entry(seen).procedures)
    return meant if generic else seen


def _expanded(
    remedy: Remedy,
    words: Step,
    cluster: ClusterState,
    member: MemberFacts,
    adapter: PlatformAdapter,
) -> Iterator[Step]:
    # Most answers of `explain` name no procedure, and start faster without these modules.
    from etcdscope.runbooks.catalog import plan_of  # noqa: PLC0415
    from etcdscope.runbooks.render import render_actions  # noqa: PLC0415

    plan = plan_of(remedy.procedure, cluster, member, adapter.platform, words.run)
    if remedy.automatic:
        yield from _offer(plan, cluster)
        return
    blocked = plan.refusal and not all(isinstance(one, Manual) for one in plan.actions)
    say = words.say if plan.actions and (blocked or not plan.refusal) else ""
    if say and (remedy.heading or len(plan.actions) > 1):
        yield from adapter.adapt(Step(say, heading=remedy.heading))
        say = ""
    if plan.refusal:
        yield Step(plan.refusal + " Resolve that before you go on." * bool(blocked))
    steps = [*render_actions(plan.actions, cluster, adapter, say)]
    yield from _with_remarks(steps, plan.warnings if plan.actions else plan.notes, cluster)


def _with_remarks(
    steps: Sequence[Step], remarks: Sequence[str], cluster: ClusterState
) -> Iterator[Step]:
    """Put remarks first. A defect of etcd is nothing to do, so it joins the step that meets it."""
    defrag = next((step for step in steps if "defrag" in step.run.split()), None)
    known = {defect for member in cluster.members for defect in defrag_defects(member.version)}
    defects = [remark for remark in remarks if defrag and remark in known]
    yield from (Step(remark) for remark in remarks if remark not in defects)
    for step in steps:
        yield step.reworded(" ".join((step.say, *defects)), step.run) if step is defrag else step


def _offer(plan: Plan, cluster: ClusterState) -> Iterator[Step]:
    if plan.refusal or not plan.actions:
        return
    endpoints = shell_word(",".join(one.endpoint for one in cluster.voters if one.endpoint))
    what, member_flag = "fix this", ""
    match plan.actions:
        case (Promote(member),):
            what, member_flag = "promote the learner", f" --member {_name(member)}"
        case (RemoveMember(member),):
            what, member_flag = "remove it, if nobody will start it", f" --member {_name(member)}"
    endpoints_flag = f" --endpoints {endpoints}" if endpoints else ""
    run = f"etcdscope fix{member_flag}{endpoints_flag}"
    yield Step(_OFFER.format(what), run, offers_fix=not member_flag)


def _name(member: MemberFacts) -> str:
    return shell_word(member.name) or shell_word(member.id, "MEMBER")
