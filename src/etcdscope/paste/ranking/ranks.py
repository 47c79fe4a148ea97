"""A trouble that a text shows, and the ranks by which troubles are compared."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from etcdscope.paste.matching.entries import (
    Recognised,
    only_fails,
)
from etcdscope.paste.matching.situations import Match
from etcdscope.paste.matching.variants import narrowed, variant_in
from etcdscope.paste.reading.evidence import PastedText, SeenLine
from etcdscope.reference import situations
from etcdscope.reference.entries import (
    SituationEntry,
    TroubleEntry,
)

# The rank of a trouble that is over.
PASSED: Final = 13
# What ranks lower needs no action.
HARMLESS: Final = 20
# A lighter trouble than this is not worth a sentence beside the main one.
WORTH: Final = 30
# What every start writes. Who pastes more than such a line wants to know whether all is well.
EVERYDAY: Final = 8
# What follows from another trouble ranks no higher.
CONSEQUENCE: Final = 30
# From this rank on a trouble may last without another line, as an alarm does.
LASTING: Final = 80
OFTEN: Final = 20  # lines
_DISCARDS: Final = frozenset(
    {"@replace-member", "@replace-diverged", "@remove-node", "@restore", "@restore-newest-data"}
)


class Trouble(NamedTuple):
    """Something that the text shows: a situation, or an entry for a single line.

    ``ago``: seconds from its last line to the end of the log, if that is long.
    """

    rank: int
    what: Match | Recognised
    lines: list[SeenLine]
    ago: float = 0.0

    @property
    def entry(self) -> TroubleEntry:
        return situations()[self.what.name] if isinstance(self.what, Match) else self.what.entry

    @property
    def weight(self) -> int:
        """Return its rank. An outage that is over still comes before all that is harmless."""
        return HARMLESS - 1 if self.former_rank >= LASTING else self.rank

    @property
    def discards(self) -> bool:
        """Return whether its steps replace a member or restore."""
        entry = self.worded()[0]
        further = entry.several + entry.alone if isinstance(entry, SituationEntry) else ()
        return not _DISCARDS.isdisjoint(entry.steps + further)

    @property
    def former_rank(self) -> int:
        """Return the rank that a trouble had before it was over."""
        what = self.what
        if self.rank != PASSED:
            return 0
        return situations()[what.name].rank if isinstance(what, Match) else what.rank

    @property
    def is_vague(self) -> bool:
        """Return whether it says what fails and not why, as a situation or as a single error."""
        if isinstance(what := self.what, Match):
            return situations()[what.name].vague
        return only_fails(what)

    def times(self, evidence: PastedText) -> int:
        """Return how many lines of the whole text show it."""
        return sum(evidence.counts.get(one, 1) for one in {s.signature for s in self.lines})

    def worded(self) -> tuple[TroubleEntry, Mapping[str, str]]:
        """Return the entry as its newest lines narrow it down, and the values for its sentences."""
        values = self.what.values if isinstance(self.what, Match) else {}
        newest = sorted(self.lines, key=lambda line: line.number, reverse=True)
        if found := variant_in(self.entry, (line.whole for line in newest)):
            return narrowed(self.entry, found[0]), {**values, **found[1]}
        return self.entry, values
