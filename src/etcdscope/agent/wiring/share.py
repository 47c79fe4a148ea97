"""Which of several processes monitors a cluster."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import blake2b


@dataclass(frozen=True, slots=True)
class Share:
    """Share ``number``, from 0, ``of`` so many. ``places``: of clusters that are split in order.

    Of all others the name decides, by rendezvous hashing: when ``of`` grows by one, clusters move
    only to the new share, and each agent keeps the history of the others.
    """

    number: int
    of: int
    places: Mapping[str, int] = field(default_factory=dict)

    def has(self, name: str, key: str = "") -> bool:
        """``key`` is hashed instead of the name, if shards may disagree about the name."""
        if name in self.places:
            return self.places[name] % self.of == self.number
        return max(range(self.of), key=lambda one: _weight(one, key or name)) == self.number


def balanced(names: Sequence[str], count: int, before: Mapping[str, int]) -> dict[str, int]:
    """Return the share of each cluster. Known ones stay, new ones go to the smallest share."""
    places = {name: before[name] for name in names if name in before}
    sizes = Counter(places.values())
    for name in names:
        if name not in places:
            places[name] = min(range(count), key=sizes.__getitem__)
            sizes[places[name]] += 1
    return places


def _weight(number: int, name: str) -> bytes:
    return blake2b(f"{number} {name}".encode(), digest_size=8).digest()
