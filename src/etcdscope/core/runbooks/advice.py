"""Turns a written runbook into printed steps: the procedures that it names become their plans."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from etcdscope.core.runbooks.connection import NO_CONNECTION, UsedConnection
from etcdscope.core.runbooks.finishing import finished
from etcdscope.core.runbooks.platforms import DEFAULT, PlatformAdapter, platform_entry
from etcdscope.core.runbooks.targets import aimed_at
from etcdscope.core.runbooks.values import fill
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.releases import defrag_defects
from etcdscope.model.plan import ClusterState, Manual, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.remedy import HostWork, Procedure, Remedy

UNKNOWN_CLUSTER: Final = ClusterState()
UNKNOWN_MEMBER: Final = MemberFacts()
CLUSTER_OF_ONE: Final = ClusterState(members=(MemberFacts(),), complete=True)
_BY_HAND: Final = "To do the same without etcdscope fix, use etcdctl:"
_LATER: Final = "Once that is resolved, go on:"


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
    folds: bool = False,
    saves_to: str = "",
    connection: UsedConnection = NO_CONNECTION,
) -> tuple[Step, ...]:
    """Return the steps for a platform.

    ``filled`` fills the blanks of the runbook's own text.
    ``folds``: the manual form of what ``etcdscope fix`` does becomes an alternative.
    ``saves_to``: the directory for snapshots, instead of the reader's current one.
    """
    steps = tuple(written)
    adapter = PlatformAdapter(
        _platform(steps, platform), connection, explains_flags=explains_flags, saves_to=saves_to
    )
    found, offered = list[Step](), False
    for step in steps:
        if not isinstance(step, Remedy):
            target = UNKNOWN_MEMBER if isinstance(step, HostWork) and step.on_each else member
            found += map(filled, aimed_at(target, step, cluster, adapter))
            offered = False
            continue
        words = filled(Step(step.say, step.argument))
        expanded = [*_expanded(step, words, cluster, member, adapter)]
        case = step.alternative or (_BY_HAND if offered and folds else "")
        if expanded and case == _BY_HAND:
            found.append(Step(case, heading=True, alternative=case))
        found += (
            replace(one, destructive=step.destructive, alternative=case or one.alternative)
            for one in expanded
        )
        offered = step.automatic and bool(expanded)
        if offered and not folds:
            found[-1] = replace(found[-1], say=f"{found[-1].say} The manual steps follow.")
    return finished(found, adapter.platform, cluster, connection)


def without_fix(runbook: Iterable[Step]) -> Iterator[Step]:
    """Yield the steps for a reader who has just run ``etcdscope fix``."""
    for step in runbook:
        if not step.offers_fix and step.say != _BY_HAND:
            yield replace(step, alternative="") if step.alternative == _BY_HAND else step


def after_fix(runbook: Iterable[Step]) -> Iterator[Step]:
    """Yield the steps that are left once ``etcdscope fix`` has done its part."""
    return (step for step in runbook if not step.offers_fix and step.alternative != _BY_HAND)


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
    from etcdscope.core.runbooks.catalog import planned  # noqa: PLC0415
    from etcdscope.core.runbooks.offer import offer_steps  # noqa: PLC0415
    from etcdscope.core.runbooks.render import render_actions  # noqa: PLC0415

    cluster, plan = planned(replace(remedy, argument=words.run), cluster, member, adapter.platform)
    if remedy.automatic:
        yield from offer_steps(plan, cluster, words.say, saved=remedy.saved)
        return
    blocked = plan.refusal and not all(isinstance(one, Manual) for one in plan.actions)
    say = words.say if plan.actions and (blocked or not plan.refusal) else ""
    if say and (remedy.heading or len(plan.actions) > 1):
        yield from adapter.adapt(Step(say, heading=remedy.heading))
        say = ""
    if plan.refusal:
        yield Step(plan.refusal + " Resolve that before you go on." * bool(blocked))
    if blocked:
        yield Step(_LATER, heading=True, alternative=_LATER)
    steps = [*render_actions(plan.actions, cluster, adapter, say)]
    if remedy.procedure is Procedure.RECOVER_QUORUM and steps and not words.run:
        steps[-1:] = _regrowth(cluster, adapter) or steps[-1:]
    for step in _with_remarks(steps, plan.warnings if plan.actions else plan.notes, cluster):
        yield replace(step, alternative=_LATER) if blocked else step


def _regrowth(cluster: ClusterState, adapter: PlatformAdapter) -> list[Step]:
    """Return the steps that a recovery's last one refers to, if all of their values are known."""
    from etcdscope.core.runbooks.recover import best_survivor  # noqa: PLC0415
    from etcdscope.core.runbooks.render import render_actions  # noqa: PLC0415
    from etcdscope.core.runbooks.stopped import regrowth  # noqa: PLC0415

    survivor = best_survivor(cluster)
    if adapter.platform not in ("", DEFAULT) or not (cluster.complete and survivor.id):
        return []
    stages = regrowth(cluster, survivor)
    return [step for then, actions in stages for step in render_actions(actions, then, adapter)]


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
