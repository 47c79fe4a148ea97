"""Finds the accident among the deletions of a history, and what belongs to it."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Self

from etcdscope.agent.sources.registry.bursts import Burst, find_bursts, is_routine, last_large
from etcdscope.agent.sources.registry.deletion_history import Deletion, DeletionHistory
from etcdscope.agent.sources.registry.places import key_text
from etcdscope.model.text.formatting import count
from etcdscope.tools.undelete.results import DeletionCandidate

MAX_CANDIDATES: Final = 10


@dataclass(frozen=True)
class Accident:
    """``bursts``: those of the selected keys. ``chosen``: the last large one, if there is any."""

    history: DeletionHistory
    bursts: list[Burst]
    chosen: Burst | None

    @classmethod
    def find(
        cls, history: DeletionHistory, is_loss: Callable[[bytes], bool], after: int = 0
    ) -> Self:
        """Choose among the bursts that ended after a revision."""
        losses = (one for one in history.deletions if not one.leased and is_loss(one.key))
        bursts = find_bursts(losses, history.deletions, boundary=after)
        return cls(history, bursts, last_large([one for one in bursts if one.last > after]))

    def candidates(self, suggested: Burst | None) -> tuple[DeletionCandidate, ...]:
        """Return the largest bursts, oldest first."""
        ranked = sorted(
            self.bursts, key=lambda one: (one is suggested, len(one.deletions), one.last)
        )
        return tuple(
            DeletionCandidate(
                from_revision=burst.before,
                last_revision=burst.last,
                keys=len(burst.deletions),
                first_key=key_text(min(burst.deletions, key=lambda one: one.began).key),
                time=self.history.time_of(burst.before + 1),
                suggested=burst is suggested,
            )
            for burst in sorted(ranked[-MAX_CANDIDATES:], key=lambda one: one.last)
        )

    def earlier_loss(self, after: int) -> Burst | None:
        """Return the burst before the chosen one that leaves the most missing, if that is much."""
        if (chosen := self.chosen) is None:
            return None
        earlier = (one for one in self.bursts if after < one.last < chosen.last)
        large = (one for one in earlier if 2 * one.remaining > len(chosen.deletions))
        return max(large, key=lambda one: one.remaining, default=None)

    def taken_once(self) -> set[bytes]:
        """Return the keys of the accident, without those that come and go, as a lock does."""
        deletions = Counter(one.key for one in (self.chosen.deletions if self.chosen else ()))
        return {key for key, times in deletions.items() if times == 1}

    def outside(self, selects: Callable[[bytes], bool]) -> list[Deletion]:
        """Return the deletions of other keys that belong to the same burst."""
        chosen, deletions = self.chosen, self.history.deletions
        if chosen is None or all(selects(one.key) for one in deletions):
            return []
        losses = (one for one in deletions if not (one.leased or is_routine(one.key)))
        return [
            one
            for burst in find_bursts(losses, deletions)
            if burst.before < chosen.last and burst.last > chosen.before
            for one in burst.deletions
            if one.finished and not (one.superseded or selects(one.key))
        ]


def suggestion(burst: Burst) -> str:
    first, keys = burst.before + 1, len(burst.deletions)
    when = f"revision {first}" if first == burst.last else f"the revisions {first} to {burst.last}"
    return (
        f"The last large deletion took {count(keys)} of the selected keys, at {when}. To start from"
        f" the moment before it, use --from-revision {burst.before}."
    )
