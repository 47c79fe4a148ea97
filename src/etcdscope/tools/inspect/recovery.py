"""Turns inspected directories into a report with the procedures that fit. Pure.

The directories do not show whether other members still run, so each option states its condition.
"""

import shlex
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from etcdscope.core.runbooks import stopped
from etcdscope.core.runbooks.advice import advise
from etcdscope.model.cluster import quorum
from etcdscope.model.incident import Step
from etcdscope.model.plan import CORRUPT, MemberFacts
from etcdscope.model.records import replace
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.inspect.histories import Conflict, compare, other_history
from etcdscope.tools.inspect.member import InspectedMember
from etcdscope.tools.inspect.ranking import best_of, can_lead, is_complete, recoverable_index
from etcdscope.tools.inspect.results import DirectoryStatus, InspectionReport, RecoveryOption
from etcdscope.tools.inspect.roster import Roster

_WORST_FIRST: Final[tuple[DirectoryStatus, ...]] = ("damaged", "unknown", "intact")
_NOTHING: Final = "Nothing."
_KEEP_COPY: Final = Step(
    "With etcd stopped, keep a copy of the data directory.",
    "cp -a DATA_DIR DATA_DIR.kept-$(date +%s)",
)
_NO_SPACE: Final = (
    "A NOSPACE alarm is active, and it outlasts a recovery. etcd will refuse writes, and etcdctl"
    " can call its members unhealthy, until `etcdscope fix` has freed space."
)
_CERTIFICATES: Final = (
    "These members use TLS. For etcdctl, first export ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY."
)
_IN_PLACE: Final = (
    "The commands take the inspected directories for etcd's own. If they are copies, add"
    " --host-data-dir."
)


def conclude(
    inspected: Sequence[InspectedMember],
    platform: str = "",
    *,
    keep: Collection[str] = (),
    host_data_dir: str = "",
) -> InspectionReport:
    """``keep``: paths that are right if others contradict them. ``host_data_dir``: for commands."""
    members, conflict = compare(inspected, keep)
    statuses = {member.report.status for member in members}
    best, notes, options = None, list[str](), list[RecoveryOption]()
    if conflict:
        statuses.add("unknown")
        notes += _choice(conflict, members)
    elif statuses != {"unknown"}:
        advisor = _Advisor(members, platform, host_data_dir)
        options += advisor.options()
        notes += advisor.notes(options)
        best = advisor.named_best(options)
    return InspectionReport(
        status=min(statuses, key=_WORST_FIRST.index),
        members=tuple(member.report for member in members),
        best=best.report.path if best else None,
        notes=tuple(notes),
        recovery=tuple(options),
    )


def _choice(conflict: Conflict, members: Sequence[InspectedMember]) -> Iterator[str]:
    pair = conflict.one, conflict.other
    yield (
        f"{_paths(pair)} {conflict.reason}. That follows a restore, --force-new-cluster, a start on"
        " an empty directory, or damage. Do not start them together."
    )
    for one in pair:
        path, revision = one.report.path, one.report.revision or "unknown"
        voters = one.pending.voters
        peers = [other for other in members if other.id in voters and _would_follow(other, one)]
        own_quorum = len({other.id for other in peers}) >= quorum(len(voters))
        yield (
            f"To recover with the data of {path} (revision {revision}), add --keep"
            f" {shlex.quote(path)}."
            + f" On its own, {_paths(peers)} would be a quorum."
            * own_quorum
        )


def _would_follow(one: InspectedMember, other: InspectedMember) -> bool:
    return is_complete(one) and (one is other or not other_history(one, other))


def _paths(members: Iterable[InspectedMember]) -> str:
    return join_with_and(one.report.path for one in members)


class _Advisor:
    def __init__(
        self, members: Sequence[InspectedMember], platform: str, host_data_dir: str
    ) -> None:
        seen = [one for one in members if one.emptied or one.report.status != "unknown"]
        self._platform = platform
        self._host_data_dir = host_data_dir
        self._unread = [
            one for one in members if one.report.status == "unknown" and not one.emptied
        ]
        self._strays = [one for one in seen if one.stray]
        self._trusted = [one for one in seen if not one.stray]
        self._roster = roster = Roster(seen, platform, host_data_dir)
        self._cluster = roster.cluster()
        self._startable = roster.startable()
        self._voters = {k: one for k, one in self._startable.items() if k in roster.current.voters}
        self._unseen = [key for key in roster.unseen() if key in roster.current.voters]
        self._best = best_of(self._trusted)

    def named_best(self, options: Sequence[RecoveryOption]) -> InspectedMember | None:
        """A damaged directory is not named if no option recovers from it."""
        used = {Procedure.RECOVER_QUORUM, Procedure.RESTORE_FILE} & {o.procedure for o in options}
        return self._best if used or (self._best and is_complete(self._best)) else None

    def notes(self, options: Sequence[RecoveryOption]) -> Iterator[str]:
        if self._unread:
            yield (
                f"{_paths(self._unread)} could not be compared. Never replace a member's data"
                " directory with an older copy."
            )
        if self._unseen:
            names = join_with_and(sorted(self._roster.facts(key).label for key in self._unseen))
            yield f"The data of {names} was not compared, and may be newer."
        if outsiders := self._roster.outsiders():
            yield f"No listed member fits {_paths(outsiders)}, so do not start etcd there."
        if self._best and self._best.out_of_space:
            yield _NO_SPACE
        moves = any(option.procedure != "start" for option in options)
        if moves and not self._host_data_dir and any(one.data_dir for one in self._cluster.members):
            yield _IN_PLACE
        runs = (step.run for option in options for step in option.steps)
        if any("ETCDCTL_ENDPOINTS=https:" in run and "ETCDCTL_CACERT" not in run for run in runs):
            yield _CERTIFICATES

    def options(self) -> Iterator[RecoveryOption]:
        if self._roster.is_quorum(list(self._voters)):
            yield from self._with_quorum(certain=True)
            if self._best and self._newer_than_quorum():
                yield self._last_resort("To keep the newer data instead", alternative=True)
        elif not self._cluster.complete or self._roster.is_quorum([*self._voters, *self._unseen]):
            condition = "Only if a majority of the voters is lost for good"
            if not self._cluster.complete:
                condition = "If it was the only member, or a majority is lost for good"
            first = list(self._with_quorum(certain=False))
            yield from first
            yield self._last_resort(condition, alternative=bool(first))
        else:
            if self._best and self._can_force(self._best):
                yield from self._rebuilds([self._best])
            if self._cluster.single:
                yield self._last_resort("The cluster has no other voter", alternative=False)
            else:
                yield self._last_resort("Too few voters are intact for a quorum", alternative=False)

    def _with_quorum(self, *, certain: bool) -> Iterator[RecoveryOption]:
        yield from self._rebuilds(self._startable.values())
        if self._startable:
            yield self._start(certain=certain)
        yield from self._replacements(
            "When the quorum is back" if certain else "If the other members have a quorum"
        )

    def _newer_than_quorum(self) -> list[InspectedMember]:
        """A quorum has every committed entry, unless some of its directories are older copies."""
        last = max(one.report.last_index or 0 for one in self._voters.values())
        return [one for one in self._trusted if (one.report.committed_index or 0) > last]

    def _rebuilds(self, members: Iterable[InspectedMember]) -> Iterator[RecoveryOption]:
        for member in members:
            if member.report.database != "intact":
                move = stopped.move_database(self._roster.facts_of(member))
                damaged = member.report.database == "damaged"
                yield RecoveryOption(
                    procedure="rebuild-database",
                    summary=f"Let etcd rebuild the database of {member.report.path} when it starts:"
                    " its WAL still has every write since the cluster was created.",
                    loses=_NOTHING,
                    steps=stopped.steps_of(move, self._platform) if damaged else (),
                )

    def _start(self, *, certain: bool) -> RecoveryOption:
        summary = f"Start etcd as usual with the data of {_paths(self._startable.values())}."
        loses = self._stray_loss() or "Nothing, unless these are older copies."
        if self._unread:
            loses = (
                f"If you start copies in place of {_paths(self._unread)}, all writes since then."
            )
        if not certain:
            summary += " It serves as soon as a majority of the voters runs."
        elif newer := self._newer_than_quorum():
            loses = f"The newer writes in {_paths(newer)}. {self._stray_loss()}".rstrip()
        elif len(self._voters) > 1:
            summary += " They form a quorum, so do not force a new cluster."
        if unfit := [*self._strays, *self._roster.former]:
            summary += (
                f" Do not start {join_with_and(dict.fromkeys(o.report.path for o in unfit))}."
            )
        later = self._outdated_majority()
        first = [key for key in self._startable if key not in later]
        stages = stopped.start(self._sorted_facts(first), self._sorted_facts(later))
        steps = stopped.steps_of(stages, self._platform)
        return RecoveryOption(procedure="start", summary=summary, loses=loses, steps=steps)

    def _outdated_majority(self) -> list[int]:
        """Return the voters to hold back, so that older copies cannot elect one of their own."""
        committed = max(
            (one.report.committed_index or 0 for one in self._voters.values()), default=0
        )
        behind = [k for k, one in self._voters.items() if (one.report.last_index or 0) < committed]
        return behind[quorum(len(self._roster.current.voters)) - 1 :]

    def _replacements(self, condition: str) -> Iterator[RecoveryOption]:
        roster = self._roster
        lost = [k for k in roster.current.members if k not in (*self._startable, *roster.unseen())]
        returning = [*self._sorted_facts(lost), *map(roster.facts_of, roster.former)]
        if returning and not stopped.is_managed(self._platform):
            yield self._replace_together(condition, returning)
        else:
            for facts in returning:
                yield self._replace(condition, facts, facts.label)
        for one in roster.unplaced if roster.unseen() or not self._cluster.complete else ():
            if not is_complete(one):
                yield self._replace(
                    condition, roster.facts_of(one), f"the member of {one.report.path}"
                )

    def _procedure(self, returning: Sequence[MemberFacts]) -> Procedure:
        if self._cluster.complete and not any(
            one in self._cluster.members or not one.id for one in returning
        ):
            return Procedure.REJOIN_MEMBER
        diverged = self._cluster.has_alarm(CORRUPT) or any(one.diverged for one in self._trusted)
        return Procedure.REPLACE_DIVERGED if diverged else Procedure.REPLACE_MEMBER

    def _replace_together(self, condition: str, returning: list[MemberFacts]) -> RecoveryOption:
        procedure = self._procedure(returning)
        names = join_with_and(one.label for one in returning)
        what = f"add {names} again" if procedure is Procedure.REJOIN_MEMBER else f"replace {names}"
        summary = f"{condition}, {what}."
        learners = [one for one in self._cluster.members if one.is_learner and one not in returning]
        if learners and not all(one.is_learner for one in returning):
            summary += f" {learners[0].label} must join again too, because etcd allows one learner."
            returning = [*returning, *learners]
        stages = stopped.replacement(self._cluster, returning, self._platform)
        return self._replacing(procedure, summary, stopped.steps_of(stages, self._platform))

    def _replace(self, condition: str, facts: MemberFacts, label: str) -> RecoveryOption:
        procedure = self._procedure([facts])
        before = [remedy(Procedure.SAVE_ALL_MEMBERS)] * (procedure is Procedure.REPLACE_DIVERGED)
        steps = self._advised(procedure, facts, *before)
        return self._replacing(procedure, f"{condition}, replace {label}.", steps)

    def _replacing(
        self, procedure: Procedure, summary: str, steps: tuple[Step, ...]
    ) -> RecoveryOption:
        loses = self._stray_loss() or "Nothing. It copies the data from the leader."
        return RecoveryOption(procedure=procedure.value, summary=summary, loses=loses, steps=steps)

    def _last_resort(self, condition: str, *, alternative: bool) -> RecoveryOption:
        best = self._best
        if best is None:
            unless = ", unless another member has intact data" if self._unseen else ""
            procedure, what = Procedure.RESTORE, f"restore your last good backup{unless}"
            loses = "All writes since that backup."
        elif self._can_force(best):
            procedure, what = (
                Procedure.RECOVER_QUORUM,
                f"make a new cluster from {best.report.path}",
            )
            loses = f"Any write after entry {recoverable_index(best)}.{self._known_loss(best)}"
        else:
            procedure = Procedure.RESTORE_FILE
            what = f"restore the database file of {best.report.path}"
            loses = f"Any write after revision {best.report.revision}.{self._known_loss(best)}"
        return RecoveryOption(
            procedure=procedure.value,
            summary=f"{condition}: {what}.",
            loses=f"{loses} {self._stray_loss()}".rstrip(),
            steps=self._new_cluster(procedure, best, alternative=alternative),
            alternative=alternative,
        )

    def _can_force(self, member: InspectedMember) -> bool:
        """--force-new-cluster drops the entries after the commit in the WAL, even applied ones.

        New members would then lack those writes, and the survivor would skip as many new entries.
        """
        ahead = (member.report.committed_index or 0) > member.logged_commit
        return can_lead(member) and (not ahead or stopped.is_managed(self._platform))

    def _new_cluster(
        self, procedure: Procedure, best: InspectedMember | None, *, alternative: bool
    ) -> tuple[Step, ...]:
        if best is None:
            paths = ("--host-data-dir", self._host_data_dir) if self._host_data_dir else ()
            offer = remedy(Procedure.FIND_BACKUP, argument=shlex.join(("SOURCE", *paths)))
            return advise([offer], self._platform, self._cluster)
        facts, platform = self._roster.facts_of(best), self._platform
        if stopped.is_managed(platform) or not facts.peer_url:
            keep = [_KEEP_COPY] * (procedure is Procedure.RESTORE_FILE)
            return self._advised(procedure, facts, *keep)
        everyone = (*self._cluster.members, *map(self._roster.facts_of, self._roster.former))
        others = [one for one in everyone if one.peer_url != facts.peer_url]
        if procedure is Procedure.RESTORE_FILE:
            stages = stopped.restored_cluster(
                self._cluster, facts, others, best.database_file, platform
            )
            return stopped.steps_of(stages, platform)
        learners = [f"{key:x}" for key, one in best.members.members.items() if one.learner]
        survivor = replace(facts, is_learner=False)
        stages = stopped.forced_cluster(self._cluster, survivor, others, learners, platform)
        # An alternative stands alone, so it repeats the step of rebuild-database.
        rebuild = alternative and best.report.database == "damaged"
        return stopped.steps_of(
            [*(stopped.move_database(facts) if rebuild else ()), *stages], platform
        )

    def _advised(self, procedure: Procedure, facts: MemberFacts, *before: Step) -> tuple[Step, ...]:
        """Return the general steps, for a platform with its own or a member that is not known."""
        written = [*before, remedy(procedure, argument=facts.id)]
        return advise(written, self._platform, self._cluster, member=facts)

    def _known_loss(self, best: InspectedMember) -> str:
        reports = [member.report for member in self._trusted]
        newest = max(max(one.committed_index or 0, one.last_index or 0) for one in reports)
        if (lost := newest - recoverable_index(best)) <= 0:
            return ""
        return f" These directories show {lost} later {'entry' if lost == 1 else 'entries'}."

    def _stray_loss(self) -> str:
        """--force-new-cluster may have dropped the last entries of the members that it removed."""
        strays = [one for one in self._strays if one.report.revision != 1 or _has_unapplied(one)]
        unsure = [o for o in self._roster.former if not (o.stray or o.removed or _is_settled(o))]
        return f"Any write that only {_paths(held)} took." if (held := strays + unsure) else ""

    def _sorted_facts(self, keys: Iterable[int]) -> list[MemberFacts]:
        return sorted(map(self._roster.facts, keys), key=lambda one: one.label)


def _has_unapplied(member: InspectedMember) -> bool:
    return (member.report.last_index or 0) > (member.report.applied_index or 0)


def _is_settled(member: InspectedMember) -> bool:
    report = member.report
    return report.wal == "intact" and report.last_index == report.committed_index
