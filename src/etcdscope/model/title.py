"""The title of an incident: what users notice, and then why, in words that assume no Raft."""

from enum import IntEnum
from typing import NamedTuple

from msgspec import Struct


class Clause(Struct, frozen=True):
    """One statement in two tenses, such as "member m2 is down" and "member m2 was down"."""

    present: str
    past: str


class Gravity(IntEnum):
    """How much clients lost. A risk is no measured loss."""

    RISK = 0
    PARTIAL = 1
    SLOW = 2
    HANGING = 3
    FAILING = 4
    OUTAGE = 5


class MeasuredEffect(NamedTuple):
    clause: Clause
    gravity: Gravity


class Title(Struct, frozen=True):
    """A note has no ``effect``, so that its cause is the whole sentence.

    ``gravity``: the ``Gravity`` of the effect.
    """

    cause: Clause
    effect: Clause | None = None
    gravity: int = 0

    @property
    def present(self) -> str:
        if self.effect is None:
            return self.cause.present
        return f"{capitalized(self.effect.present)}: {self.cause.present}"

    @property
    def past(self) -> str:
        if self.effect is None:
            return self.cause.past
        return f"{capitalized(self.effect.past)}: {self.cause.past}"

    @classmethod
    def of_text(cls, text: str) -> "Title":
        """Return a title that is known only as a whole, in one tense."""
        return cls(Clause(text, text))

    def at_least(self, other: "Title | None") -> "Title":
        """Return the title with the other one's effect, if clients got less at that moment."""
        if self.effect is None or other is None or other.gravity <= self.gravity:
            return self
        return Title(self.cause, other.effect, other.gravity)

    def after_cause(self, effect: Clause) -> "Title":
        """Return the title for the time in which the cause is over, but this effect is not."""
        earlier = f"earlier, {self.cause.past}" if self.effect else self.cause.past
        return Title(Clause(earlier, earlier), self.effect and effect)


def capitalized(text: str) -> str:
    """Begin a sentence. Names keep their case: etcd, etcdscope, m1, kube-apiserver."""
    first_word, _, _ = text.partition(" ")
    is_name = first_word.startswith("etcd") or not first_word.isalpha()
    return text if is_name else text[:1].upper() + text[1:]
