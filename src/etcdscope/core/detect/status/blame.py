"""Finds the fewest members and links whose failure explains which directions are silent."""

from collections.abc import Collection, Iterator, Mapping
from itertools import combinations, permutations
from typing import Final

from msgspec import Struct

from etcdscope.model.links import Blame, Direction, Link, both_ways, link_of, links_among

# With more faults than this at once, only the directions that are known to be silent are named.
MAX_FAULTS: Final = 4
Fault = frozenset[Direction]  # the directions that it silences


class LinkEvidence(Struct, frozen=True):
    """What is known of the directions among the members that run.

    ``unheard``: by receiver, at least and at most how many of its other directions are silent.
    """

    members: frozenset[str]
    working: frozenset[Direction] = frozenset()
    silent: frozenset[Direction] = frozenset()
    unheard: Mapping[str, tuple[int, int]] = {}

    def open_to(self, receiver: str) -> frozenset[Direction]:
        """Return the directions to the receiver whose state is not known."""
        directions = frozenset((sender, receiver) for sender in self.members - {receiver})
        return directions - self.working - self.silent


def blame(measured: LinkEvidence) -> Blame:
    """A fault is a cut link, or the loss of all links between a minority and the others.

    What all smallest explanations share is blamed. The rest of them are the candidates.
    """
    if not measured.silent and not any(least for least, _ in measured.unheard.values()):
        return Blame()
    faults = [*_possible_faults(measured)]
    explanations: set[Fault] = {frozenset()}
    for _ in range(MAX_FAULTS):
        explanations = {more for one in explanations for more in _extended(measured, one, faults)}
        if complete := [one for one in explanations if not _unexplained(measured, one)]:
            return _shared([_described(measured.members, one) for one in complete], complete)
    short = (member for member, (least, _) in measured.unheard.items() if least)
    suspected = frozenset(direction for member in short for direction in measured.open_to(member))
    return _shared([_described(measured.members, measured.silent)], [measured.silent | suspected])


def _possible_faults(measured: LinkEvidence) -> Iterator[Fault]:
    members = measured.members
    for link in links_among(members):
        yield frozenset(both_ways(link)) - measured.working
    for size in range(1, len(members) // 2 + 1):
        for group in combinations(members, size):
            across = {(a, b) for a, b in permutations(members, 2) if (a in group) != (b in group)}
            if across.isdisjoint(measured.working):
                yield frozenset(across)


def _unexplained(measured: LinkEvidence, silenced: Fault) -> frozenset[Direction]:
    """Return directions of which a further fault must silence one; none if all is explained."""
    if missing := measured.silent - silenced:
        return frozenset({min(missing)})
    for receiver, (least, _) in sorted(measured.unheard.items()):
        if len((directions := measured.open_to(receiver)) & silenced) < least:
            return directions - silenced
    return frozenset()


def _extended(
    measured: LinkEvidence, silenced: Fault, faults: Collection[Fault]
) -> Iterator[Fault]:
    """Yield the explanations with one more fault that leave no receiver too few peers."""
    needed = _unexplained(measured, silenced)
    for more in (silenced | fault for fault in faults if fault & needed):
        if all(
            len(measured.open_to(receiver) & more) <= most
            for receiver, (_, most) in measured.unheard.items()
        ):
            yield more


def _described(members: frozenset[str], silenced: Fault) -> Blame:
    """Return one explanation as members that are cut off, and links."""
    cut = frozenset(link_of(*direction) for direction in silenced)
    dead = {link for link in cut if silenced.issuperset(both_ways(link))}
    groups = sorted(_groups(members, links_among(members) - dead), key=len)
    if len(groups) == 1 or len(members) == 2:
        return Blame(links=cut)
    main = groups[-1] if len(groups[-1]) > len(groups[-2]) else frozenset()
    return Blame(members - main, cut & links_among(main))


def _groups(members: frozenset[str], links: Collection[Link]) -> set[frozenset[str]]:
    """Return the groups of members that these links connect."""
    groups = {frozenset({member}) for member in members}
    for link in links:
        joined = {group for group in groups if not group.isdisjoint(link)}
        groups = groups - joined | {frozenset().union(*joined)}
    return groups


def _shared(described: Collection[Blame], explanations: Collection[Fault]) -> Blame:
    cut_off = frozenset.intersection(*(one.cut_off for one in described))
    links = frozenset.intersection(*(one.links for one in described))
    possible = {link_of(*direction) for one in explanations for direction in one}
    return Blame(
        cut_off, links, frozenset(one for one in possible - links if cut_off.isdisjoint(one))
    )
