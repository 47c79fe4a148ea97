"""Makes a runbook safe in the present state of its cluster, whatever else is broken there.

Each runbook first brings back the members that its own steps rely on, and leaves no member stopped
that it needs. The steps of several incidents can therefore be followed one after the other.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from etcdscope.core.runbooks.catalog import planned
from etcdscope.core.runbooks.preconditions import evaluate
from etcdscope.core.runbooks.returning import (
    full_learners,
    may_start,
    missing_voters,
    returns_by_command,
)
from etcdscope.core.runbooks.stop_check import can_ask, stop_check
from etcdscope.model.cluster import quorum
from etcdscope.model.incident import Step
from etcdscope.model.plan import ClusterState, HostEffect, MemberFacts, Precondition
from etcdscope.model.records import replace
from etcdscope.model.remedy import BEFORE_EACH_RESTART, HostWork, Procedure, Remedy, alternative
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.text.printable import shell_word

_RESTART: Final = (HostEffect.STOPS, HostEffect.STARTS)
_MOVING: Final = frozenset(
    {Procedure.DEFRAGMENT_MEMBER, Procedure.MOVE_LEADER, Procedure.MOVE_LEADER_AWAY}
)
# The member that these procedures are about need not come back.
_REPLACING: Final = frozenset(
    {
        Procedure.REMOVE_MEMBER,
        Procedure.REPLACE_DIVERGED,
        Procedure.REPLACE_MACHINE,
        Procedure.REPLACE_MEMBER,
    }
)


def moves_leadership(runbook: Iterable[Step]) -> bool:
    """Return whether another member may lead after these steps."""
    return any(
        (isinstance(step, Remedy) and step.procedure in _MOVING)
        or (isinstance(step, HostWork) and HostEffect.STOPS in step.effects)
        for step in runbook
        if not step.alternative
    )


def in_safe_order(
    steps: Iterable[Step], cluster: ClusterState, member: MemberFacts, platform: str
) -> Iterator[Step]:
    """Yield the steps, after those that they depend on. ``member``: the one at fault, if any."""
    back, last_resort, starts = tuple[str, ...](), tuple[Step, ...](), False
    for step in steps:
        starts |= isinstance(step, HostWork) and step.effects == (HostEffect.STARTS,)
        awaited = () if back or step.alternative else _awaited(step, cluster, member, platform)
        if awaited and isinstance(step, Remedy) and step.procedure is Procedure.RECLAIM_SPACE:
            # Writes fail meanwhile, so this cannot wait for a member that may take hours.
            at_once = replace(step, procedure=Procedure.RECLAIM_WITH_DOWNTIME)
            if not all(map(returns_by_command, awaited)):
                yield at_once
                continue
            if missing := missing_voters(cluster):
                condition = (
                    f"If {_names(missing)} cannot be brought back now, free the space at once:"
                )
                last_resort = alternative(Step(condition, heading=True), at_once)
        if awaited:
            back = tuple(voter.id for voter in awaited)
            yield Remedy("", procedure=Procedure.BRING_BACK, returned=back)
        if isinstance(step, Remedy):
            yield replace(step, returned=back) if back else step
        elif isinstance(step, HostWork) and (warning := _warning(step, cluster, member)):
            yield replace(step, say=f"{warning} {step.say}")
        elif isinstance(step, HostWork) and step.effects == _RESTART and can_ask(cluster):
            yield from _checked_first(step, cluster, member)
        else:
            yield step
    if starts and not back and (others := _down_like(member, cluster)):
        yield Remedy("", procedure=Procedure.BRING_BACK, returned=others)
    yield from last_resort


def _checked_first(step: HostWork, cluster: ClusterState, member: MemberFacts) -> Iterator[Step]:
    """A step without a command of its own gets that of the check."""
    if not step.on_each and member in cluster.members:
        say = f"Before you restart {_names([member])}, check that the cluster can spare it."
        run = stop_check(cluster, member)
    else:
        say, run = BEFORE_EACH_RESTART, stop_check(cluster)
    if step.run:
        yield from (Step(say, run, alternative=step.alternative), step)
    else:
        yield replace(step, say=f"{step.say} {say}", run=run)


def _down_like(member: MemberFacts, cluster: ClusterState) -> tuple[str, ...]:
    """Return the other voters with the member's fault. They can share its incident."""
    others = (voter for voter in missing_voters(cluster) if voter != member and member.down)
    return tuple(voter.id for voter in others if set(voter.faults) & set(member.faults))


def _awaited(
    step: Step, cluster: ClusterState, member: MemberFacts, platform: str
) -> tuple[MemberFacts, ...]:
    """Return those without whose vote the step would do harm, or be refused."""
    missing = missing_voters(cluster)
    if isinstance(step, Remedy) and step.procedure is Procedure.RECLAIM_SPACE:
        missing += full_learners(cluster)
    if not missing:
        return ()
    if isinstance(step, HostWork):
        needed = _indispensable(_stopped_by(step, cluster, member), cluster)
        return missing if needed and not step.at_once else ()
    if not isinstance(step, Remedy):
        return ()
    if step.procedure in _REPLACING:
        missing = tuple(voter for voter in missing if voter.id != member.id)

    def is_refused(returned: Iterable[MemberFacts]) -> bool:
        then = replace(step, argument="", returned=tuple(voter.id for voter in returned))
        return bool(planned(then, cluster, member, platform)[1].refusal)

    can_return = all(map(may_start, missing)) or step.procedure is Procedure.RECLAIM_SPACE
    return missing if can_return and is_refused(()) and not is_refused(missing) else ()


def _stopped_by(step: HostWork, cluster: ClusterState, member: MemberFacts) -> list[MemberFacts]:
    """Return the voters that the step stops, one at a time. A missing one may be back by then."""
    if HostEffect.STOPS not in step.effects:
        return []
    is_about_one = not step.on_each and member in cluster.members
    return [v for v in cluster.voters if v == member or not is_about_one]


def _indispensable(voters: Iterable[MemberFacts], cluster: ClusterState) -> list[MemberFacts]:
    """Return those without which the others are known to be no quorum. An election is no reason."""
    known = replace(cluster, complete=True, leader_id=cluster.leader_id or None)
    needed = Precondition.QUORUM_WITHOUT_MEMBER
    return [voter for voter in voters if evaluate(needed, known, voter).holds is False]


def _warning(step: HostWork, cluster: ClusterState, member: MemberFacts) -> str:
    """Return what the reader must know before the step stops a member."""
    stopped = _stopped_by(step, cluster, member)
    sentences = [_of_quorum(step, _indispensable(stopped, cluster), cluster)]
    if unsaved := [voter for voter in stopped if voter.db_deleted]:
        sentences.append(
            f"While its database file is deleted, do not stop or restart {_names(unsaved, 'or')}:"
            " that would erase its data."
        )
    return " ".join(filter(None, sentences))


def _of_quorum(step: HostWork, indispensable: Sequence[MemberFacts], cluster: ClusterState) -> str:
    if not indispensable:
        return ""
    if len(cluster.voters) <= 2:
        needed = "the only voter" if len(cluster.voters) == 1 else "both voters"
        pause = f"The quorum needs {needed}, so all requests fail while a member is stopped."
        return pause if cluster.complete else ""
    working = [voter for voter in cluster.voters if voter.healthy is not False]
    if len(working) < quorum(len(cluster.voters)) and not missing_voters(cluster):
        return ""  # all members run without a quorum, and a restart may be the cure
    faults = join_with_and([*_faults(cluster, indispensable)])
    if step.at_once:
        return f"This step cannot wait, but it loses the quorum while {faults}."
    names = _names([voter for voter in indispensable if not voter.down] or indispensable, "or")
    return f"While {faults}, do not stop or restart {names}: that would lose the quorum."


def _faults(cluster: ClusterState, stopped: Sequence[MemberFacts]) -> Iterator[str]:
    """Yield a clause for each reason why the cluster cannot spare these voters."""
    others = [voter for voter in cluster.voters if [voter] != stopped]
    if missing := [voter for voter in others if voter.down]:
        yield f"{_names(missing)} {'are' if missing[1:] else 'is'} missing"
    for voter in (voter for voter in others if not voter.down):
        if voter.healthy is False:
            yield f"{_names([voter])} does not keep up with the others"
        elif not voter.sound:
            yield f"the data of {_names([voter])} is damaged"
    for link in sorted(cluster.links.broken):
        ends = [voter for voter in cluster.voters if voter.id in link]
        yield f"the link between {_names(ends)} is cut"


def _names(members: Iterable[MemberFacts], conjunction: str = "and") -> str:
    """A name with other characters could be taken for a placeholder."""
    *others, last = (shell_word(member.label, member.id) for member in members)
    return f"{', '.join(others)} {conjunction} {last}" if others else last
