"""Which receivers have accepted the start and the end of each recent incident, or why not."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

import msgspec
from msgspec import Struct, field

from etcdscope.agent.sinks.queue import Queue
from etcdscope.agent.sinks.queue_file import QueueEntry
from etcdscope.agent.sinks.withheld import Withheld
from etcdscope.model.incident import EventKind
from etcdscope.model.records import replace

MAX_INCIDENTS: Final = 10_000
_RECORD: Final = "receipts"


class Receipt(Struct):
    """What one receiver has accepted of one incident. Times are unix seconds.

    ``in_summary``: its first message was a summary. ``dropped``: messages that it rejected.
    """

    notified_at: float | None = None
    resolved_at: float | None = None
    in_summary: bool = False
    dropped: int = 0


class _IncidentReceipts(Struct):
    created_at: float
    by_receiver: dict[str, Receipt] = field(default_factory=dict)
    withheld: dict[str, Withheld] = field(default_factory=dict)


class _IncidentId(Struct):
    id: str


class _Header(Struct):
    """The fields of a queued notification that identify its incident. The others are skipped."""

    kind: EventKind
    incident: _IncidentId
    cluster_name: str = ""
    reminder: bool = False

    @property
    def key(self) -> str:
        return f"{self.cluster_name} {self.incident.id}"


_header_decoder: Final = msgspec.msgpack.Decoder(_Header)


class ReceiptStore:
    """The receipts of one agent, which are saved with its queue."""

    def __init__(self, queue: Queue) -> None:
        self.former_names: dict[str, tuple[str, ...]] = {}  # by the present name of a cluster
        self._queue = queue
        saved = queue.load_records(_RECORD, _IncidentReceipts)
        self._incidents = dict(sorted(saved.items(), key=lambda item: item[1].created_at))

    def delivered(self, receiver: str, entries: Iterable[QueueEntry], *, in_summary: bool) -> None:
        now = self._queue.clock.now()
        for header in _headers(entries):
            receipt = self._receipt(header.key, receiver)
            if receipt.notified_at is None:
                receipt.notified_at, receipt.in_summary = now, in_summary
            receipt.resolved_at = now if header.kind is EventKind.CLOSED else None
            self._save(header.key)

    def dropped(self, receiver: str, entries: Iterable[QueueEntry]) -> None:
        for header in _headers(entries):
            self._receipt(header.key, receiver).dropped += 1
            self._save(header.key)

    def withhold(
        self, cluster: str, incident_id: str, receiver: str, reason: Withheld | None
    ) -> None:
        """Record why a receiver gets no message. That another incident covers it stays true."""
        key = f"{cluster} {incident_id}"
        before = self._incidents[key].withheld.get(receiver) if key in self._incidents else None
        if reason == before or (before and before.reported_in):
            return
        if reason is None:
            del self._incidents[key].withheld[receiver]
        else:
            self._record(key).withheld[receiver] = reason
        self._save(key)

    def withheld(self, cluster: str, incident_id: str) -> dict[str, Withheld]:
        records = map(self._incidents.get, self._keys(cluster, incident_id))
        return {name: reason for one in records if one for name, reason in one.withheld.items()}

    def of_incident(self, cluster: str, incident_id: str) -> dict[str, Receipt]:
        """Return the receipts by the name that each receiver had at the time."""
        receipts: dict[str, Receipt] = {}
        for key in self._keys(cluster, incident_id):
            if key in self._incidents:
                for receiver, receipt in self._incidents[key].by_receiver.items():
                    first = receipts.get(receiver, receipt).notified_at or receipt.notified_at
                    receipts[receiver] = replace(receipt, notified_at=first)
        return receipts

    def pending(self, receiver: str, cluster: str, incident_id: str) -> int:
        """Return how many messages about the incident are in the receiver's queue."""
        keys = self._keys(cluster, incident_id)
        return sum(header.key in keys for header in _headers(self._queue[receiver].entries))

    def _receipt(self, key: str, receiver: str) -> Receipt:
        return self._record(key).by_receiver.setdefault(receiver, Receipt())

    def _record(self, key: str) -> _IncidentReceipts:
        record = self._incidents.setdefault(key, _IncidentReceipts(self._queue.clock.now()))
        if len(self._incidents) > MAX_INCIDENTS:
            oldest = next(iter(self._incidents))
            del self._incidents[oldest]
            self._save(oldest)
        return record

    def _save(self, key: str) -> None:
        self._queue.save_record(_RECORD, key, self._incidents.get(key))

    def _keys(self, cluster: str, incident_id: str) -> list[str]:
        """Return all possible keys, the oldest first. The events of a sole cluster have no name."""
        names = ("", *reversed(self.former_names.get(cluster, ())), cluster)
        return [f"{name} {incident_id}" for name in names]


def _headers(entries: Iterable[QueueEntry]) -> Iterator[_Header]:
    for entry in entries:
        with suppress(ValueError):  # it is not about an incident
            if not (header := _header_decoder.decode(entry.body)).reminder:
                yield header
