"""Which members were removed, by the metrics of the leader.

Missing series prove nothing: a store may be down, or a dead pod has left the service discovery. But
a leader sends heartbeats to every member, so its counter of sent bytes or of failures keeps growing
for each of them. Both stand still only for a member that was removed.
"""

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

# Seconds for which leaders must have sent nothing to a member that is not scraped either.
LEFT: Final = 300.0
# A member chooses its own labels, so their number needs a limit.
_MOST_PEERS: Final = 32
_SENT: Final = (PEER_SENT_BYTES, PEER_SENT_FAILURES)
_Counters = dict[tuple[Signal, str], Value]


class Removals:
    """Takes the scrapes of a cluster in order. Only time between scrapes of a leader counts."""

    def __init__(self) -> None:
        self._witnessed = 0.0
        self._present: dict[str, float] = {}  # member id → ``_witnessed`` at its last sign
        self._contacted: set[str] = set()
        self._previous: dict[str, tuple[float, Value, _Counters]] = {}  # by the leader's id

    @property
    def has_evidence(self) -> bool:
        return self._witnessed > 0

    def was_removed(self, member: str) -> bool:
        return self.has_evidence and self._witnessed - self._present.get(member, -inf) > LEFT

    @property
    def contacted(self) -> list[str]:
        """Return the ids that a leader has sent to, some of which may never have been scraped."""
        return sorted(self._contacted)

    def scraped(self, member: str) -> None:
        """Note that Prometheus has a target for the member, whether that answers or not."""
        self._present[member] = self._witnessed

    def led(self, reading: Reading, interval: float) -> None:
        """Take a scrape of a member that leads."""
        seen = reading.observations
        sent = {(o.signal, o.key): o.value for o in seen if o.signal in _SENT}
        process = next((o.value for o in seen if o.signal is PROCESS_START), None)
        at, started, before = self._previous.get(reading.member, (inf, None, {}))
        lost_series = process in (started, None) and not sent.keys() >= before.keys()
        if lost_series or (not sent and any(o.signal is ACTIVE_PEERS for o in seen)):
            return
        self._previous[reading.member] = reading.at, process, sent
        self._witnessed += min(max(reading.at - at, 0.0), interval)
        for (signal, peer), value in sent.items():
            if reading.at > at and value != before.get((signal, peer), 0.0):
                self._sent_to(peer)

    def _sent_to(self, peer: str) -> None:
        if peer not in self._contacted:
            self._contacted = {one for one in self._contacted if not self.was_removed(one)}
            if peer in ("", "0") or len(self._contacted) >= _MOST_PEERS:
                return
            self._contacted.add(peer)
        self._present[peer] = self._witnessed
