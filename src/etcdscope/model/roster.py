"""The names and marks of a cluster's present and former members.

A mark is a number that selects a member's colour and shape. A member keeps it for life, and its
replacement inherits it, so that a chart looks the same before and after.
"""

from collections.abc import Sequence
from itertools import count
from typing import Final

from msgspec import Struct

from etcdscope.model.cluster import Member

# There are this many colours and shapes. Higher marks repeat them.
DISTINCT_MARKS: Final = 7
MAX_ENTRIES: Final = 64


class RosterEntry(Struct, frozen=True):
    """``name``: empty for a member that has never started."""

    id: str
    name: str
    mark: int
    peer_urls: tuple[str, ...] = ()


Roster = tuple[RosterEntry, ...]


def updated_roster(roster: Roster, members: Sequence[Member]) -> Roster:
    """Return the roster with these members at its end, after those that have left.

    The first members are numbered by name, so that commands without a history agree with an agent.
    """
    known = {entry.id: entry for entry in roster}
    if all(m.id in known and m.name in ("", known[m.id].name) for m in members):
        return roster
    ids = {member.id for member in members}
    former = [entry for entry in roster if entry.id not in ids]
    # An added member tells its name only when it starts, and with it whom it replaces.
    marks = {entry.id: entry.mark for entry in roster if entry.id in ids and entry.name}
    new = sorted((m for m in members if m.id not in marks), key=lambda m: (not m.name, m.label))
    for member in new:
        inherited = (e.mark for e in reversed(former) if _replaces(member, e))
        own = [known[member.id].mark] if member.id in known else []
        if free := [mark for mark in (*inherited, *own) if mark not in marks.values()]:
            marks[member.id] = free[0]
    for member in new:
        if member.id not in marks:
            marks[member.id] = _free_mark(set(marks.values()), former)
    present = (
        RosterEntry(m.id, m.name or _name(known.get(m.id)), marks[m.id], m.peer_urls)
        for m in members
    )
    return (*former, *present)[-max(MAX_ENTRIES, len(members)) :]


def _name(entry: RosterEntry | None) -> str:
    return entry.name if entry else ""


def _replaces(member: Member, former: RosterEntry) -> bool:
    has_its_name = bool(member.name) and member.name == former.name
    return has_its_name or not set(member.peer_urls).isdisjoint(former.peer_urls)


def _free_mark(taken: set[int], former: Sequence[RosterEntry]) -> int:
    """Return a mark that nobody has had, or else the one that has been free for longest."""
    last_used = {entry.mark: place for place, entry in enumerate(former)}
    if free := [mark for mark in range(DISTINCT_MARKS) if mark not in taken]:
        return min(free, key=lambda mark: last_used.get(mark, -1))
    return next(mark for mark in count(DISTINCT_MARKS) if mark not in taken)
