"""Defines the priorities of the problems that ``etcdscope explain`` finds in pasted text.

A rank is an integer priority: the problem with the highest rank is reported first. Its initial
value depends on the problem's entry in the catalog of known problems, ``core/reference/``. The
other modules of this package then adjust it, for example if the log shows a recovery.

The catalog has entries for single log messages and errors (matched as ``EntryMatch``), and entries
called situations, which can span several lines (matched as ``Match``).
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from etcdscope.core.reference import situations
from etcdscope.core.reference.entries import (
    SituationEntry,
    TroubleEntry,
)
from etcdscope.tools.explain.paste.matching.entries import (
    EntryMatch,
    is_vague_error,
)
from etcdscope.tools.explain.paste.matching.situations import Match
from etcdscope.tools.explain.paste.matching.variants import apply_variant, find_variant
from etcdscope.tools.explain.paste.reading.evidence import PastedText, SeenLine

# A problem is lowered to this rank if the text shows that it has been resolved.
RESOLVED_RANK: Final = 13
# A problem below this rank is harmless and needs no action.
ACTIONABLE_RANK: Final = 20
# The minimum rank for a problem to be reported in addition to the main problem.
NOTABLE_RANK: Final = 30
# The rank of etcd's routine startup messages. Such a message is explained only if it is the only
# line in the text.
STARTUP_RANK: Final = 8
# A problem at or below this rank may be just a symptom of another problem.
SYMPTOM_RANK: Final = 30
# A problem at or above this rank, such as an alarm, can still be active after etcd stops logging
# it.
PERSISTENT_RANK: Final = 80
# A message counts as frequent if it occurs on at least this many lines.
FREQUENT_LINES: Final = 20
# Runbook steps that discard a member's data. The @ marks a step that several entries share.
_DESTRUCTIVE_STEPS: Final = frozenset(
    {"@replace-member", "@replace-diverged", "@remove-node", "@restore", "@restore-newest-data"}
)


class RankedProblem(NamedTuple):
    """A problem found in the text, with its current rank.

    ``match``: the result of matching the text against a catalog entry.
    ``lines``: a sample of the lines that matched.
    ``age``: the seconds from the last matching line to the end of the log. It is 0 unless the rank
        was lowered because the problem is old.
    """

    rank: int
    match: Match | EntryMatch
    lines: list[SeenLine]
    age: float = 0.0

    @property
    def entry(self) -> TroubleEntry:
        """Return the problem's catalog entry."""
        return situations()[self.match.name] if isinstance(self.match, Match) else self.match.entry

    @property
    def weight(self) -> int:
        """Return the sort key, which is normally the rank.

        A serious problem that has been resolved sorts just below the problems that need action, so
        that it is still reported before harmless ones.
        """
        return ACTIONABLE_RANK - 1 if self.former_rank >= PERSISTENT_RANK else self.rank

    @property
    def is_destructive(self) -> bool:
        """Return whether the runbook replaces a member or restores a backup."""
        entry = self.resolve_entry()[0]
        # A situation has two alternative lists of extra steps: ``several`` applies if a majority of
        # the members is healthy, and ``alone`` applies otherwise.
        conditional_steps = entry.several + entry.alone if isinstance(entry, SituationEntry) else ()
        return not _DESTRUCTIVE_STEPS.isdisjoint(entry.steps + conditional_steps)

    @property
    def former_rank(self) -> int:
        """Return the original rank of a resolved problem, or 0 if it is not resolved."""
        match = self.match
        if self.rank != RESOLVED_RANK:
            return 0
        return situations()[match.name].rank if isinstance(match, Match) else match.rank

    @property
    def is_vague(self) -> bool:
        """Return whether the lines show that something failed, but not why."""
        if isinstance(match := self.match, Match):
            return situations()[match.name].vague
        return is_vague_error(match)

    def count_lines(self, paste: PastedText) -> int:
        """Return the number of matching lines in the whole text."""
        return sum(
            paste.counts.get(signature, 1) for signature in {line.signature for line in self.lines}
        )

    def resolve_entry(self) -> tuple[TroubleEntry, Mapping[str, str]]:
        """Return the catalog entry to display, and the values for its placeholders.

        An entry can have variants with more specific advice. If one matches the problem's lines,
        which are passed newest first, it is applied to the entry.
        """
        values = self.match.values if isinstance(self.match, Match) else {}
        newest_first = sorted(self.lines, key=lambda line: line.number, reverse=True)
        if variant_match := find_variant(self.entry, (line.full_text for line in newest_first)):
            return apply_variant(self.entry, variant_match[0]), {**values, **variant_match[1]}
        return self.entry, values
