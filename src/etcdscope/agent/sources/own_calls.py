"""Removes etcdscope's own calls from a member's gRPC counters, so that they show its clients."""

from collections import Counter
from collections.abc import Iterable, Mapping

from etcdscope.clients.etcd.call_counts import CallCounts
from etcdscope.model.reading import Observation
from etcdscope.model.signal import (
    CLIENT_SENT_BYTES,
    GRPC_ERRORS,
    GRPC_HANDLED,
    GRPC_STARTED,
    SLOW_WATCHERS,
    Signal,
)


class _ClientCounter:
    """The series of one signal, without our calls.

    They count from the first scrape on. If they began at etcd's totals, which include the calls of
    the previous run, a restart of the agent would look like a burst of requests.

    ``pending``: our calls that have not ended for us. etcd may already have counted them as failed,
    since a late agent learns of a timeout after etcd has enforced it.
    """

    def __init__(self, own: Counter[str], pending: Counter[str] | None = None) -> None:
        self._own, self._pending = own, Counter[str]() if pending is None else pending
        self._own_before: Counter[str] = Counter()
        self._in_flight: Counter[str] = Counter()  # ours, but not yet in the last scrape
        self._scraped: Mapping[str, float] | None = None
        self._totals: dict[str, float] = {}

    def advance(self, scraped: Mapping[str, float]) -> Mapping[str, float]:
        """Return the clients' totals by key, given those of etcd."""
        before = scraped if self._scraped is None else self._scraped
        if any(scraped.get(key, 0.0) < value for key, value in before.items()):  # etcd restarted
            before, self._totals = {}, {}
        new = self._own - self._own_before
        unmatched, pending, judged = new + self._in_flight, self._pending.copy(), dict(scraped)
        # We do not learn which code etcd records for a call that times out. Our errors are few,
        # so they are taken from a method's rarest codes first.
        increases = sorted((value - before.get(key, 0.0), key) for key, value in scraped.items())
        for increase, key in increases:
            path = "/" + "/".join(key.split("/")[:2])
            ours = min(unmatched[path], int(increase))
            unmatched[path] -= ours
            undecided = min(pending[path], int(increase) - ours)  # the next scrape has them again
            pending[path] -= undecided
            judged[key] -= undecided
            self._totals[key] = self._totals.get(key, 0.0) + increase - ours - undecided
        self._in_flight = unmatched & new  # an older call has never arrived
        self._scraped, self._own_before = judged, self._own.copy()
        return self._totals


class _ClientTotal:
    """One series of a counter since the first scrape, without our share. Its others stay."""

    def __init__(self, own: Counter[str], key: str = "") -> None:
        self._key = key
        self._own = own
        self._own_before = 0
        self._in_flight = 0.0  # ours, but not yet in the last scrape
        self._scraped: float | None = None
        self._total = 0.0

    def advance(self, scraped: Mapping[str, float]) -> Mapping[str, float]:
        if not scraped:
            return {}
        sent, own = scraped.get(self._key, 0.0), self._own.total()
        before = sent if self._scraped is None else self._scraped
        if sent < before:  # etcd restarted
            before, self._total = 0.0, 0.0
        new = own - self._own_before
        of_clients = sent - before - new - self._in_flight
        self._total += max(of_clients, 0.0)
        self._in_flight = min(max(-of_clients, 0.0), new)
        self._scraped, self._own_before = sent, own
        return {**scraped, self._key: self._total}


class _ClientWatchers:
    """The slow watchers, without those that we have had open since the last scrape."""

    def __init__(self, own: Counter[str]) -> None:
        self._own, self._closed_before = own, 0

    def advance(self, scraped: Mapping[str, float]) -> Mapping[str, float]:
        ours, self._closed_before = self._own["opened"] - self._closed_before, self._own["closed"]
        return {key: max(value - ours, 0.0) for key, value in scraped.items()}


class OwnCallFilter:
    """Corrects the successive scrapes of one endpoint."""

    def __init__(self, own: CallCounts) -> None:
        self._counters: dict[Signal, _ClientCounter | _ClientTotal | _ClientWatchers] = {
            GRPC_STARTED: _ClientCounter(own.started),
            GRPC_ERRORS: _ClientCounter(own.failed, own.pending),
            CLIENT_SENT_BYTES: _ClientTotal(own.received_bytes),
            GRPC_HANDLED: _ClientTotal(own.out_of_range, "OutOfRange"),
            SLOW_WATCHERS: _ClientWatchers(own.history_watches),
        }

    def apply(self, observations: Iterable[Observation]) -> tuple[Observation, ...]:
        kept: list[Observation] = []
        scraped: dict[Signal, dict[str, float]] = {signal: {} for signal in self._counters}
        for one in observations:
            if one.signal in scraped and isinstance(one.value, (int, float)) and one.in_bounds:
                scraped[one.signal][one.key] = one.value
            else:
                kept.append(one)
        for signal, counter in self._counters.items():
            totals = counter.advance(scraped[signal])
            kept += (Observation(signal, totals[key], key) for key in scraped[signal])
        return tuple(kept)
