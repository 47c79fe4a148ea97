"""Gives out the pseudonyms of one recording.

They are numbered in order of appearance. A hash could be reversed by trying names or addresses.
"""

from bisect import bisect
from collections import Counter
from ipaddress import IPv4Address, IPv6Address
from typing import Final

# No real host has an address in these reserved networks.
_NETWORKS: Final[dict[int, IPv4Address | IPv6Address]] = {
    4: IPv4Address("240.0.0.0"),
    6: IPv6Address("2001:db8::"),
}
_LOWEST_ID, _HIGHEST_ID = 1 << 60, 1 << 64  # those between them have 16 hex digits


class Pseudonyms:
    """Equal originals of one kind get the same pseudonym, and different ones never do."""

    def __init__(self) -> None:
        self._numbers: dict[tuple[str, str], int] = {}
        self._counts: Counter[str] = Counter()
        self._ids: dict[str, int] = {}
        self._ordered_ids: list[str] = []

    def of(self, kind: str, original: str) -> str:
        """Return a pseudonym such as host-3."""
        return f"{kind}-{self._number(kind, original)}"

    def of_ip(self, address: IPv4Address | IPv6Address) -> str:
        return str(_NETWORKS[address.version] + self._number("ip", str(address)))

    def of_id(self, original: str) -> str:
        """Return another hex id, since etcd derives its ids from the peer URLs.

        The ids keep their order, which decides ties between members.
        """
        if original not in self._ids:
            self._ids[original] = self._id_between_neighbours(original)
        return f"{self._ids[original]:x}"

    def is_id(self, original: str) -> bool:
        return original in self._ids

    def _id_between_neighbours(self, original: str) -> int:
        ordered = self._ordered_ids
        position = bisect(ordered, original)
        below = self._ids[ordered[position - 1]] if position else _LOWEST_ID
        above = self._ids[ordered[position]] if position < len(ordered) else _HIGHEST_ID
        if above - below < 2:  # after some sixty ids in order, no number is left between them
            return self._number("id", original)
        ordered.insert(position, original)
        return (below + above) // 2

    def _number(self, kind: str, original: str) -> int:
        if (kind, original) not in self._numbers:
            self._counts[kind] += 1
            self._numbers[kind, original] = self._counts[kind]
        return self._numbers[kind, original]
