"""Compares directories by log, member list and keys, and marks those that must not start. Pure.

Equal ids prove little. A restore without a new token, --force-new-cluster, and a member that
starts on an empty directory with its first flags all keep them, but begin another history.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from functools import cache
from itertools import combinations
from typing import NamedTuple

from etcdscope.model.cluster import quorum
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and
from etcdscope.tools.inspect.contents import ContentDifference, difference, share_oldest_key
from etcdscope.tools.inspect.member import InspectedMember
from etcdscope.tools.inspect.raft_log import BOOTSTRAP_TERM
from etcdscope.tools.inspect.ranking import has_data, is_complete
from etcdscope.tools.inspect.results import DataProblem, Part

_Differences = Callable[[int, int], ContentDifference | None]


class Conflict(NamedTuple):
    """Two directories of which only the operator can choose one. ``reason`` follows their paths."""

    one: InspectedMember
    other: InspectedMember
    reason: str


def compare(
    inspected: Sequence[InspectedMember], keep: Collection[str] = ()
) -> tuple[list[InspectedMember], Conflict | None]:
    """Return the members with what the comparison found. ``keep``: the paths that are right."""
    comparison = _Comparison(inspected, keep)
    comparison.follow_choice()
    comparison.find_wiped()
    comparison.find_diverged()
    if not (conflict := comparison.conflict()):
        comparison.find_second_quorum()
    return comparison.members, conflict


class _Comparison:
    def __init__(self, members: Sequence[InspectedMember], keep: Collection[str]) -> None:
        self.members = list(members)
        self._kept = [at for at, one in enumerate(members) if one.report.path in keep]
        self._differences: _Differences = cache(lambda a, b: _keys_differ(members[a], members[b]))

    def follow_choice(self) -> None:
        for at in self._doubted():
            for kept in self._kept:
                if reason := self._contradiction(at, kept):
                    path = self.members[kept].report.path
                    self._mark_stray(at, f"It and {path}, which you keep, {reason}.")
                    break

    def find_wiped(self) -> None:
        for at in self._doubted():
            for other in self._trusted():
                if other != at and self._was_wiped(at, other):
                    self._mark_stray(
                        at,
                        "It has lost its data and restarted: it is empty or has a different history"
                        f" from {self.members[other].report.path}.",
                    )
                    break

    def find_diverged(self) -> None:
        """Blame a database only if a majority contradicts it. etcd's alarm can name a sound one."""
        for at in self._doubted():
            found = {
                other: differs
                for other in self._trusted()
                if other != at and (differs := self._divergence(at, other))
            }
            agree = not any(self._difference(*pair) for pair in combinations(found, 2))
            voters = self.members[at].members.voters
            witnesses = {self.members[other].id or -1 - other for other in found}
            if agree and len(witnesses - {self.members[at].id}) >= max(quorum(len(voters)), 2):
                paths = join_with_and(self.members[other].report.path for other in found)
                revision = min(one.revision for one in found.values())
                message = f"Its keys differ from those of {paths}, first at revision {revision}."
                self.members[at] = replace(
                    _with_problem(self.members[at], "database", message), diverged=True
                )
                for other in found:
                    self.members[other] = _without_alarm(self.members[other])

    def conflict(self) -> Conflict | None:
        for at, other in combinations(self._trusted(), 2):
            if reason := self._contradiction(at, other):
                return Conflict(self.members[at], self.members[other], reason)
        return None

    def find_second_quorum(self) -> None:
        """Mark members that are a majority of their own list, yet all lack committed entries.

        Raft rules that out, so they were wiped, or left behind by --force-new-cluster.
        """
        trusted = [self.members[at] for at in self._trusted()]
        newest = max(trusted, key=lambda one: one.report.committed_index or 0, default=None)
        behind = defaultdict[frozenset[int], list[int]](list)
        for at in self._trusted():
            one = self.members[at]
            if newest and one.id in one.pending.voters and _lost_touch(one, newest):
                behind[one.pending.voters].append(at)
        for voters, group in behind.items():
            if newest and len({self.members[at].id for at in group}) >= quorum(len(voters)):
                paths = join_with_and(self.members[at].report.path for at in group)
                for at in set(group) - set(self._kept):
                    self._mark_stray(
                        at,
                        f"By its own member list, {paths} would form a second quorum, apart from"
                        f" {newest.report.path} and without its newer data.",
                    )

    def _trusted(self) -> list[int]:
        return [
            at
            for at, one in enumerate(self.members)
            if one.report.status != "unknown" and not one.stray and not one.diverged
        ]

    def _doubted(self) -> list[int]:
        return [at for at in self._trusted() if at not in self._kept]

    def _mark_stray(self, at: int, message: str) -> None:
        marked = _with_problem(self.members[at], "membership", f"{message} Do not start it.")
        self.members[at] = replace(marked, stray=True)

    def _difference(self, at: int, other: int) -> ContentDifference | None:
        return self._differences(min(at, other), max(at, other))

    def _contradiction(self, at: int, other: int) -> str:
        if reason := other_history(self.members[at], self.members[other]):
            return reason
        found = self._difference(at, other)
        return f"hold different keys at revision {found.revision}" if found else ""

    def _divergence(self, at: int, other: int) -> ContentDifference | None:
        """Return how the keys differ, if the two directories evidently have one history."""
        one, two = self.members[at], self.members[other]
        if other_history(one, two) or not (found := self._difference(at, other)):
            return None
        return found if _shared_entries(one, two) or found.equal > found.differing else None

    def _was_wiped(self, at: int, other_at: int) -> bool:
        one, other = self.members[at], self.members[other_at]
        own, theirs = one.members, other.members
        key = theirs.at_address(own.members[one.id]) if one.id in own.members else one.id
        listed = theirs.members.get(key or 0)
        if not one.founded or listed is None:
            return False
        if (one.report.last_term or 0) <= BOOTSTRAP_TERM:  # it has never followed a leader
            return bool(listed.client_urls)
        revision = one.report.revision or 1
        if one.report.database != "intact" or revision >= (other.report.revision or 1):
            return False
        return (revision == 1 or own.known < theirs.known) and bool(
            self._contradiction(at, other_at)
        )


def _lost_touch(one: InspectedMember, newest: InspectedMember) -> bool:
    """Return whether a member lacks committed entries, and may be more than an older copy."""
    if not is_complete(one) or (one.report.last_index or 0) >= (newest.report.committed_index or 0):
        return False
    listed = newest.members
    if listed.index > one.pending.index and listed.voters != one.pending.voters:
        return True
    return one.founded and one.report.revision == 1 and not _shared_entries(one, newest)


def _shared_entries(one: InspectedMember, other: InspectedMember) -> Collection[int]:
    return one.checksums.keys() & other.checksums.keys()


def other_history(one: InspectedMember, other: InspectedMember) -> str:
    """Return the evidence of two histories as the rest of a sentence about both, or ""."""
    ids = one.report.cluster_id, other.report.cluster_id
    if all(ids) and ids[0] != ids[1]:
        return f"belong to different clusters ({ids[0]} and {ids[1]})"
    if _lists_conflict(one, other):
        return "have member lists that do not follow from each other"
    if shared := _shared_entries(one, other):
        differing = [index for index in shared if one.checksums[index] != other.checksums[index]]
        return f"have committed different writes as entry {min(differing)}" if differing else ""
    return "have revisions that do not fit one log" if _revisions_conflict(one, other) else ""


def _lists_conflict(one: InspectedMember, other: InspectedMember) -> bool:
    """No member is ever forgotten, and no removed one returns."""
    if one.exact is None or other.exact is None:
        return False
    earlier, later = sorted((one.exact, other.exact), key=lambda each: each.index)
    if earlier.index == later.index and earlier.members.keys() != later.members.keys():
        return True
    return not (earlier.known <= later.known and earlier.removed <= later.removed)


def _revisions_conflict(one: InspectedMember, other: InspectedMember) -> bool:
    if any(each.corrupt_alarm or not has_data(each) for each in (one, other)):
        return False
    (index, revision), (later_index, later_revision) = sorted(
        (each.report.applied_index or 0, each.report.revision or 1) for each in (one, other)
    )
    # An entry adds one revision at most, so only a restore leaves more revisions than entries.
    # Entries without a revision use up that lead, but both then still have the restored keys.
    only_one_is_restored = (revision > index + 1) != (later_revision > later_index + 1)
    if only_one_is_restored and not share_oldest_key(one.contents, other.contents):
        return True
    return not 0 <= later_revision - revision <= later_index - index + 1


def _keys_differ(one: InspectedMember, other: InspectedMember) -> ContentDifference | None:
    if not one.report.database == other.report.database == "intact":
        return None
    newest = min(one.report.revision or 1, other.report.revision or 1)
    return difference(one.contents, other.contents, newest)


def _with_problem(member: InspectedMember, part: Part, message: str) -> InspectedMember:
    problems = (*member.report.problems, DataProblem(part, message, prevents_start=False))
    report = replace(member.report, status="damaged", problems=problems)
    return replace(
        member, report=replace(report, database="damaged") if part == "database" else report
    )


def _without_alarm(member: InspectedMember) -> InspectedMember:
    if not member.corrupt_alarm or member.removed:
        return member
    problems = tuple(one for one in member.report.problems if one.part != "membership")
    note = "A CORRUPT alarm names it, but its keys agree with those of the majority."
    report = replace(
        member.report,
        status="damaged" if problems else "intact",
        problems=problems,
        notes=(*member.report.notes, note),
    )
    return replace(member, report=report, corrupt_alarm=False)
