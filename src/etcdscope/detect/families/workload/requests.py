"""Expensive requests and their clients, by the members' logs and counters."""

from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct

from etcdscope.detect.detector import detector
from etcdscope.detect.facts import logs
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.formatting import duration
from etcdscope.model.incident import Step
from etcdscope.model.logs import APPLY_SLOW, REQUEST_SLOW, TRACE, LogEvent
from etcdscope.model.signal import GRPC_HANDLED, LOG_EVENT
from etcdscope.model.window import Window

SPAN = 60.0
# Phases of a trace in which a read waits for other requests: its own size is not the cause.
_WAITS = frozenset({"leader", "apply", "raft", "between"})


class Reads(Struct, frozen=True):
    """Large reads of one prefix by one client: how many, and the largest of them."""

    client: str
    prefix: str
    times: int
    entries: float
    bytes: float
    seconds: float
    last: tuple[str, LogEvent]


@detector(
    "range-expensive",
    needs=(LOG_EVENT,),
    # A page of Kubernetes' reflectors has 500 objects, one of the API server's own lists 10,000.
    # One large list comes from a client that starts; several a minute are a habit. A read that
    # takes a second uses a core for a second, since etcd builds the whole answer in memory.
    limits={"entries": 10_000, "bytes": 8e6, "times": 3.0, "seconds": 1.0},
    closes_after=10.0,
    single=True,
    kubernetes="overload",
    impact="etcd builds each answer in memory. Other requests wait, and memory grows by a multiple"
    " of the answer.",
    runbook=(
        Step("Find the client by its address. Make it read in pages, or watch instead."),
        Step("Count the keys of the prefix without reading them.",
             "etcdctl --endpoints {endpoints} get PREFIX --prefix --count-only -w fields"),
    ),
)  # fmt: skip
def range_expensive(window: Window, limits: Limits) -> Iterator[Finding]:
    """A client repeatedly reads a large prefix in one request.

    Signal:  slow reads of the last minute with many keys or large answers, by client and prefix.
    Source:  etcd's log: request stats (with the client; not in 3.4), slow applies, traces.
    Means:   A controller or a script lists without pagination. A warning if reads take a second.
    Next:    Find out what runs at the client's address.
    """
    for reads in _large_reads(window, limits):
        if reads.times < limits["times"]:
            continue
        slow = reads.seconds >= limits["seconds"] and not _waited(window, reads)
        writer, event = reads.last
        who = f"Client {reads.client} reads" if reads.client else "A client reads"
        yield Finding(
            Subject("client", reads.client) if reads.client else logs.about(window, writer),
            Severity.WARNING if slow else Severity.INFO,
            f"{who} {reads.prefix or 'a range'} in one request ({_size(reads)}), {reads.times}"
            f" times a minute, up to {duration(reads.seconds)} each",
            (
                Evidence(
                    "range_seconds",
                    round(reads.seconds, 3),
                    "s",
                    limits["seconds"],
                    LOG_EVENT.source,
                    "" if writer.startswith("log:") else writer,
                    says=f"of {reads.times} reads of {reads.prefix}",
                ),
                Evidence(
                    "range_entries", reads.entries, "keys", limits["entries"], LOG_EVENT.source
                ),
                Evidence("range_bytes", reads.bytes, "B", limits["bytes"], LOG_EVENT.source),
                *_steps(window, reads.prefix, writer),
                logs.witness(window, writer, event),
            ),
            confidence=0.9 if reads.client else 0.8,
        )


@detector(
    "watch-revision-compacted",
    needs=(GRPC_HANDLED,),
    # Some of Kubernetes' own lists expire; ten a minute are clients that cannot keep up.
    limits={"info": 10.0},
    closes_after=20.0,
    kubernetes="informers relist",
    impact="These clients must start again: in Kubernetes with a full list (410 Gone), which costs"
    " more than the watch that it replaces.",
    runbook=(
        Step("Find the clients that lag. A longer retention helps only for a while."),
        Step("Compare with the times of compactions.", "etcdscope logs /var/log/etcd.log"),
    ),
)
def watch_revision_compacted(window: Window, limits: Limits) -> Iterator[Finding]:
    """Clients ask for revisions that etcd has already compacted.

    Signal:  calls that ended with OutOfRange within the last minute, on one member.
    Source:  grpc_server_handled_total; etcd does not log it, and does not count cancelled watches.
    Means:   Readers and watchers are slower than the compaction interval, or hold revisions from
             before a restore.
    Next:    Search the clients' logs for "too old resource version" and relists.
    """
    for member in window.judgeable:
        grown = window.increase(member, GRPC_HANDLED, "OutOfRange", over=SPAN)
        if grown is None or grown <= limits["info"]:
            continue
        yield Finding(
            Subject.member(member),
            Severity.INFO,
            f"{grown:.0f} requests to {window.label(member)} in a minute asked for revisions that"
            " are compacted or do not exist yet",
            (
                window.evidence(
                    member, GRPC_HANDLED, grown, limit=limits["info"], name="out_of_range"
                ),
            ),
            confidence=0.7,
        )


def _large_reads(window: Window, limits: Limits) -> Iterator[Reads]:
    """Yield large reads by client and prefix. Reads without a client are left out if others of
    their prefix have one: they are logged twice."""
    found: dict[tuple[str, str], list[tuple[str, LogEvent]]] = {}
    for writer in logs.writers(window):
        for event in logs.events(window, writer, REQUEST_SLOW, APPLY_SLOW, within=SPAN):
            large = (event.entries or 0) >= limits["entries"] or (event.bytes or 0) >= limits[
                "bytes"
            ]
            if large and event.operation == "range":
                found.setdefault((event.client, event.prefix), []).append((writer, event))
    named = {prefix for client, prefix in found if client}
    for (client, prefix), seen in found.items():
        if not client and prefix in named:
            continue
        events = [event for _, event in seen]
        yield Reads(
            client,
            prefix,
            sum(event.count for event in events),
            _most(event.entries for event in events),
            _most(event.bytes for event in events),
            _most(event.seconds for event in events),
            max(seen, key=lambda pair: pair[1].at),
        )


def _most(numbers: Iterable[float | None]) -> float:
    return max((n for n in numbers if n is not None), default=0.0)


def _shares(window: Window, prefix: str, writer: str) -> Mapping[str, float]:
    """Return the seconds that traced reads of a prefix spent in each stage."""
    spent: dict[str, float] = {}
    for trace in logs.events(window, writer, TRACE, within=SPAN):
        if trace.prefix == prefix and trace.operation == "range":
            for step in trace.steps:
                spent[step.stage] = spent.get(step.stage, 0.0) + step.seconds
    return spent


def _waited(window: Window, reads: Reads) -> bool:
    """Return whether traces show that the reads mostly waited for other requests."""
    spent = _shares(window, reads.prefix, reads.last[0])
    waiting = sum(seconds for stage, seconds in spent.items() if stage in _WAITS)
    return waiting > sum(spent.values()) / 2


def _steps(window: Window, prefix: str, writer: str) -> Iterator[Evidence]:
    spent = _shares(window, prefix, writer)
    if spent:
        stage = max(spent, key=lambda name: spent[name])
        says = f"{duration(spent[stage])} of the traced time"
        yield Evidence("range_step", stage, source=LOG_EVENT.source, says=says)


def _size(reads: Reads) -> str:
    parts = []
    if reads.entries:
        parts.append(f"{reads.entries:,.0f} keys")
    if reads.bytes:
        parts.append(f"{reads.bytes / 1e6:.1f} MB")
    return ", ".join(parts)
