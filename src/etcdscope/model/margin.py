"""How many voters a cluster can lose. Screens and operations all ask here."""

from itertools import combinations

from msgspec import Struct

from etcdscope.model.cluster import quorum
from etcdscope.model.links import Link, links_among
from etcdscope.model.records import replace


class FollowerLinks(Struct, frozen=True):
    """The links between followers that are not known to work.

    ``cut``: neither end receives from the other.
    ``suspect``: one end receives from too few peers, and this link may be the reason.
    ``unseen``: the link could not be measured.
    ``overruled``: it was one of those, and a person has said that it works.
    """

    cut: frozenset[Link] = frozenset()
    suspect: frozenset[Link] = frozenset()
    unseen: frozenset[Link] = frozenset()
    overruled: frozenset[Link] = frozenset()

    @property
    def broken(self) -> frozenset[Link]:
        """Return the links that nothing may rely on."""
        return self.cut | self.suspect


class Voting(Struct, frozen=True):
    """The voters of a cluster, and which of them can keep it running.

    ``voters``: how many the member list has, whatever their state.
    ``working``: the ids of those that follow the leader and are caught up, and of the leader.
    ``unsound``: the ids of members whose data is wrong, or would not survive a restart.
    """

    voters: int
    working: frozenset[str]
    unsound: frozenset[str] = frozenset()
    cut: frozenset[Link] = frozenset()

    def without(self, *members: str) -> "Voting":
        """Return the state after these members have stopped. They stay in the member list."""
        return replace(self, working=self.working.difference(members))

    @property
    def has_majority(self) -> bool:
        """Return whether a majority works, has sound data, and has no cut link within it.

        One voter that reaches a majority is not enough: it cannot win an election while its log
        is shorter than theirs.
        """
        groups = combinations(self.working - self.unsound, quorum(self.voters))
        return any(self.cut.isdisjoint(links_among(group)) for group in groups)

    @property
    def margin(self) -> int:
        """Return how many voters may fail, whichever they are, while such a majority remains.

        It is negative only if too few voters work: -1 means that one is missing for a quorum.
        """
        if (spare := len(self.working) - quorum(self.voters)) <= 0:
            return spare
        sound = self.working - self.unsound
        most = max(len(sound) - quorum(self.voters), 0)
        for failures in range(most) if self.cut else ():
            if not all(
                self.without(*one).has_majority for one in combinations(sound, failures + 1)
            ):
                return failures
        return most
