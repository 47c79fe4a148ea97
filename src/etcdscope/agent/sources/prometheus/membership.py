"""Infers from the leader's metrics which members were removed.

Missing series do not prove a removal: a metrics store may be down, or a dead pod may have left
service discovery. However, a leader sends heartbeats to every member, so its counter of sent bytes
or of send failures keeps growing for each one. Both counters stop only when a member is removed.
If its target reports another id, one scrape of a leader without such traffic is proof enough.
A leader that has sent to nobody since its start is the only member, as after --force-new-cluster.
"""

from collections.abc import Iterable
from math import inf
from typing import Final

from etcdscope.model.reading import Reading, Value
from etcdscope.model.signal import (
    ACTIVE_PEERS,
    PEER_SENT_BYTES,
    PEER_SENT_FAILURES,
    PROCESS_START,
    Signal,
)

# A member counts as removed if it has no scrape target and no traffic from a leader for this long.
REMOVED_AFTER_SECONDS: Final = 300.0
# Members control their own labels, so the number of peers must be limited.
_MAX_PEERS: Final = 32
_SEND_COUNTERS: Final = (PEER_SENT_BYTES, PEER_SENT_FAILURES)
_Counters = dict[tuple[Signal, str], Value]


class RemovalTracker:
    """Detects removals in a cluster's ordered scrapes, counting only time with a scraped leader."""

    def __init__(self) -> None:
        self._observed_seconds = 0.0
        # The value of _observed_seconds when each member was last scraped or contacted.
        self._last_seen: dict[str, float] = {}
        self._contacted: set[str] = set()
        self._replaced: set[str] = set()  # the ids whose target has since reported another
        self._addressed: set[str] = set()  # those that the leader's latest scrape shows traffic to
        self._dropped: set[str] = set()  # those that a leader without peers has left behind
        self._responded_at: dict[str, float] = {}
        self._alone_since: dict[str, float] = {}  # by the leader's id
        self._previous: dict[str, tuple[float, Value, _Counters]] = {}  # by the leader's id

    @property
    def has_evidence(self) -> bool:
        return self._observed_seconds > 0

    def was_removed(self, member: str) -> bool:
        if member in self._dropped:
            return True
        if member in self._replaced:  # another pod may only have taken the address of a dead one
            return member not in self._addressed
        return (
            self.has_evidence
            and self._observed_seconds - self._last_seen.get(member, -inf) > REMOVED_AFTER_SECONDS
        )

    @property
    def contacted(self) -> list[str]:
        """Return the ids that a leader has sent to, some of which may never have been scraped."""
        return sorted(self._contacted)

    def record_scrape(self, member: str) -> None:
        """Record that Prometheus has a target for the member, even if the scrape failed."""
        self._last_seen[member] = self._observed_seconds
        self._replaced.discard(member)

    def record_response(self, reading: Reading, members: Iterable[str], *, is_alone: bool) -> None:
        """Record a successful scrape. ``is_alone``: it shows a leader that has no peers.

        The other members count as removed after two such scrapes, unless one of them responds.
        """
        member = reading.member
        self._responded_at[member] = reading.at
        self._dropped.discard(member)
        if not is_alone:
            self._alone_since.pop(member, None)
            return
        since = self._alone_since.setdefault(member, reading.at)
        others = set(members) - {member}
        if since < reading.at and all(self._responded_at.get(one, 0.0) < since for one in others):
            self._dropped |= others

    def record_replacement(self, member: str) -> None:
        """Record that the member's target has reported another id."""
        self._replaced.add(member)

    def record_lost_leader(self) -> None:
        """Record that the leader is gone, so that its traffic says nothing about the present."""
        self._addressed.clear()

    def record_leader_scrape(self, reading: Reading, interval: float) -> None:
        """Record which peers the leader has sent to since its previous scrape."""
        observations = reading.observations
        sent = {(o.signal, o.key): o.value for o in observations if o.signal in _SEND_COUNTERS}
        process_start = next((o.value for o in observations if o.signal is PROCESS_START), None)
        previous_at, previous_start, previous_sent = self._previous.get(
            reading.member, (inf, None, {})
        )
        lost_series = (
            process_start in (previous_start, None) and not sent.keys() >= previous_sent.keys()
        )
        if lost_series or (not sent and any(o.signal is ACTIVE_PEERS for o in observations)):
            return
        self._previous[reading.member] = reading.at, process_start, sent
        self._observed_seconds += min(max(reading.at - previous_at, 0.0), interval)
        grown = [key[1] for key, value in sent.items() if value != previous_sent.get(key, 0.0)]
        self._addressed = set(grown)
        for peer in grown if reading.at > previous_at else ():
            self._record_contact(peer)

    def _record_contact(self, peer: str) -> None:
        if peer not in self._contacted:
            self._contacted = {member for member in self._contacted if not self.was_removed(member)}
            if peer in ("", "0") or len(self._contacted) >= _MAX_PEERS:
                return
            self._contacted.add(peer)
        self._last_seen[peer] = self._observed_seconds
        self._dropped.discard(peer)
