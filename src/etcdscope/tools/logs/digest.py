"""Summarizes whole logs: a timeline, slow requests by client, traces by step.

Memory is bounded for logs of any length: events are counted, not stored.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from etcdscope.clients.etcd.logs.reader import LineTally
from etcdscope.core.reference import messages
from etcdscope.model.values.logs import APPLY_SLOW, REQUEST_SLOW, SKIPPED, TRACE, LogEvent
from etcdscope.tools.explain.page import ManualPage

# Seconds between two events of the same episode.
GAP: Final = 30.0
MOST_EPISODES: Final = 5000
MOST_CLIENTS: Final = 1000
# These have tables of their own.
_REQUESTS: Final = frozenset({REQUEST_SLOW, APPLY_SLOW, TRACE})
# The gRPC handler and the backend each log these. A defragmentation at the start has only one line.
_LOGGED_TWICE: Final = frozenset({"defragmentation", "defragmented"})


@dataclass(slots=True)
class Episode:
    """Events of one kind in one log without a long pause. ``event``: the worst of them."""

    source: "Log"
    since: float
    until: float
    event: LogEvent
    count: int = 1
    _by_message: Counter[str] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        self._by_message[self.event.text] = self.count

    @property
    def log(self) -> str:
        return self.source.name

    def add(self, event: LogEvent) -> None:
        if event.text.startswith("panic: ") and not self.event.text.startswith("panic: "):
            return  # Go repeats what etcd has just logged
        self.until = max(self.until, event.at)
        if event.kind in _LOGGED_TWICE:
            self._by_message[event.text] += event.count
            self.count = max(self._by_message.values())
        else:
            self.count += event.count
        if (event.seconds or 0.0) >= (self.event.seconds or 0.0):
            self.event = event


@dataclass(slots=True)
class RequestTotals:
    """Slow requests of one client for one prefix. ``client``: empty if the log does not name it."""

    client: str
    operation: str
    prefix: str
    count: int = 0
    seconds: float = 0.0
    bytes: float = 0.0
    entries: float = 0.0

    def add(self, event: LogEvent) -> None:
        self.count += event.count
        self.seconds = max(self.seconds, event.seconds or 0.0)
        self.bytes = max(self.bytes, event.bytes or 0.0)
        self.entries = max(self.entries, event.entries or 0.0)


@dataclass(slots=True)
class Traced:
    """Traced requests of one operation. ``stages``: how often each stage was the slowest."""

    operation: str
    count: int = 0
    slowest: float = 0.0
    stages: Counter[str] = field(default_factory=Counter)
    seconds: dict[str, float] = field(default_factory=dict)

    def add(self, event: LogEvent) -> None:
        self.count += event.count
        self.slowest = max(self.slowest, event.seconds or 0.0)
        slowest = event.slowest
        if slowest is None:
            return
        self.stages[slowest.stage] += event.count
        between = (slowest,) if slowest not in event.steps else ()
        for step in (*event.steps, *between):
            total = step.seconds * event.count
            self.seconds[step.stage] = self.seconds.get(step.stage, 0.0) + total


@dataclass(slots=True, eq=False)
class Log:
    """One log. ``dated``: its times have a year."""

    name: str
    tally: LineTally
    member: str = ""
    dated: bool = True
    begin: float = float("inf")
    end: float = float("-inf")

    @property
    def timed(self) -> bool:
        return self.begin <= self.end


@dataclass(slots=True)
class LogDigest:
    """A summary of several logs. ``explain``: the command that says what to do about a trouble."""

    explain: str = "etcdscope explain FILE"
    logs: list[Log] = field(default_factory=list)
    episodes: list[Episode] = field(default_factory=list)
    dropped: int = 0
    requests: dict[tuple[str, str, str], RequestTotals] = field(default_factory=dict)
    traced: dict[str, Traced] = field(default_factory=dict)
    troubles: dict[str, ManualPage] = field(default_factory=dict)
    files: list[str] = field(default_factory=list)  # those selected from a bundle
    skipped: dict[str, str] = field(default_factory=dict)
    transfer_terms: set[int] = field(default_factory=set)  # begun by a leadership transfer
    _open: dict[tuple[Log, str, str], Episode] = field(default_factory=dict)

    def begin(self, name: str, tally: LineTally) -> Log:
        """Add a log. ``tally``: the counters that its reader updates."""
        self.logs.append(Log(name, tally))
        return self.logs[-1]

    def read(self, log: Log, events: Iterable[LogEvent]) -> None:
        """Add the next events of a log."""
        for event in events:
            log.member = event.member or log.member
            if event.at:  # 0: no line near it has a time
                log.begin, log.end = min(log.begin, event.at), max(log.end, event.at)
            self._add(log, event)

    @property
    def timeline(self) -> list[Episode]:
        return sorted(self.episodes, key=lambda e: (e.since, e.log, e.event.kind))

    @property
    def unknown(self) -> Counter[str]:
        return sum((log.tally.unknown for log in self.logs), Counter())

    @property
    def names(self) -> dict[str, str]:
        """Return the names of the logs by hex member id."""
        return {log.member: log.name for log in self.logs if log.member}

    def _add(self, log: Log, event: LogEvent) -> None:
        if event.kind in (REQUEST_SLOW, APPLY_SLOW):
            self._add_request(event)
        elif event.kind == TRACE:
            self.traced.setdefault(event.operation, Traced(event.operation)).add(event)
        if event.kind in _REQUESTS or not _matters(event):
            return
        # Elections are separate per term, lost connections per peer.
        about = (log, event.kind, f"{event.peer} {event.term} {event.host} {is_probe(event)}")
        episode = self._open.get(about)
        if episode is not None and event.began - episode.until <= GAP:
            episode.add(event)
            return
        if len(self.episodes) >= MOST_EPISODES:
            self.dropped += event.count
            return
        self._open[about] = Episode(log, event.began, event.at, event, event.count)
        self.episodes.append(self._open[about])

    def _add_request(self, event: LogEvent) -> None:
        key = (event.client, event.operation, event.prefix)
        if key not in self.requests and len(self.requests) >= MOST_CLIENTS:
            key = ("", "", "")
        self.requests.setdefault(key, RequestTotals(*key)).add(event)


def is_probe(event: LogEvent) -> bool:
    """Return whether a client only left during the handshake, as when it reads the certificate."""
    has_left = event.error == "EOF" or event.error.endswith("connection reset by peer")
    return event.kind == "connection-rejected" and has_left


def _matters(event: LogEvent) -> bool:
    known = messages().get(event.kind)
    return event.kind == SKIPPED or (known is not None and known.timeline)
