"""Detects expensive range requests and requests for compacted revisions, from logs and metrics."""

from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct

from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts import logs
from etcdscope.core.detect.observed import observed
from etcdscope.model.finding import Evidence, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.records import replace
from etcdscope.model.signal import GRPC_HANDLED, LOG_EVENT
from etcdscope.model.text.formatting import duration, size
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.logs import APPLY_SLOW, REQUEST_SLOW, TRACE, LogEvent

LOOKBACK_SECONDS = 60.0
# In these trace stages a read waits for other requests, so its own size is not the cause.
_WAITING_STAGES = frozenset({"leader", "apply", "raft", "between"})


class LargeReads(Struct, frozen=True):
    """A summary of one client's large reads of one prefix."""

    client: str
    prefix: str
    count: int
    max_entries: float
    max_bytes: float
    max_seconds: float
    last_logged: tuple[str, LogEvent]


@detector(
    "range-expensive",
    needs=(LOG_EVENT,),
    # Kubernetes reflectors list in pages of 500 objects, and the API server itself in pages of
    # 10,000. A single large list is normal when a client starts, but several per minute are not. A
    # read that takes a second uses a core for that second, because etcd builds the whole response
    # in memory.
    limits={
        "entries": 10_000,
        "bytes": 8e6,
        "times": 3.0,  # minimum number of large reads
        "seconds": 1.0,
    },
    closes_after=10.0,
    one_incident_per_cluster=True,
    kubernetes="overload",
    impact="etcd builds each answer in memory. Other requests can wait, and memory grows by a"
    " multiple of the answer.",
    runbook=(
        Step("Find the client by its address. Make it paginate, or watch instead."),
        Step(
            "Count the keys of the prefix without reading them.",
            "etcdctl --endpoints {endpoints} get PREFIX --prefix --count-only -w fields",
        ),
    ),
)
def range_expensive(window: Window, limits: Limits) -> Iterator[Finding]:
    """A client repeatedly reads a large prefix in one request.

    Signal:  slow reads of the last minute with many keys or large answers, by client and prefix.
    Source:  etcd's log: request stats (with the client; not in 3.4), slow applies, traces.
    Means:   A controller or a script lists without pagination. A warning if reads take a second.
    Next:    Find out what runs at the client's address.
    """
    for reads in _repeated(list(_large_reads(window, limits)), limits["times"]):
        slow = reads.max_seconds >= limits["seconds"] and not _mostly_waited(window, reads)
        log_source, event = reads.last_logged
        summary_start = f"Client {reads.client} reads" if reads.client else "A client reads"
        yield Finding(
            Subject("client", reads.client)
            if reads.client
            else logs.writer_subject(window, log_source),
            Severity.WARNING if slow else Severity.INFO,
            f"{summary_start} {reads.prefix or 'a range'} in one request ({_describe_size(reads)}),"
            f" {reads.count}"
            f" times a minute, up to {duration(reads.max_seconds)} each",
            (
                Evidence(
                    "range_seconds",
                    round(reads.max_seconds, 3),
                    "s",
                    limits["seconds"],
                    LOG_EVENT.source,
                    "" if log_source.startswith("log:") else log_source,
                    says=f"of {reads.count} reads of {reads.prefix}",
                ),
                Evidence(
                    "range_entries", reads.max_entries, "keys", limits["entries"], LOG_EVENT.source
                ),
                Evidence("range_bytes", reads.max_bytes, "B", limits["bytes"], LOG_EVENT.source),
                *_slowest_stage_evidence(window, reads.prefix, log_source),
                logs.event_evidence(window, log_source, event),
            ),
            confidence=0.9 if reads.client else 0.8,
        )


@detector(
    "watch-revision-compacted",
    needs=(GRPC_HANDLED,),
    # Kubernetes' own lists expire occasionally. More than ten per minute indicate clients that
    # cannot keep up.
    limits={"info": 10.0},
    closes_after=20.0,
    kubernetes="informers relist",
    impact="These clients may have to start again: in Kubernetes with a full list (410 Gone),"
    " which costs more than the watch that it replaces.",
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
    for member in window.evaluable_members:
        errors = observed(window, member).increase(
            GRPC_HANDLED, "OutOfRange", over=LOOKBACK_SECONDS
        )
        if not errors or errors <= limits["info"]:
            continue
        yield Finding(
            Subject.member(member),
            Severity.INFO,
            f"{errors:.0f} requests to {window.label(member)} in a minute asked for revisions that"
            " are compacted or do not exist yet",
            (
                window.evidence(
                    member, GRPC_HANDLED, errors, limit=limits["info"], name="out_of_range"
                ),
            ),
            confidence=0.7,
        )


def _repeated(groups: list[LargeReads], min_count: float) -> Iterator[LargeReads]:
    """Yield the groups in which one client may have made at least ``min_count`` reads.

    etcd logs a read without its client after 100 ms, and again with the client after 300 ms. The
    group without a client therefore includes the reads of the others. It is reported only if no
    named client reaches the count, and without the reads that are known to be by different clients.
    """
    for reads in groups:
        if reads.client:
            if reads.count >= min_count:
                yield reads
            continue
        named = [other.count for other in groups if other.client and other.prefix == reads.prefix]
        busiest = max(named, default=0)
        count = reads.count - sum(named) + busiest
        if busiest < min_count <= count:
            yield replace(reads, count=count)


def _large_reads(window: Window, limits: Limits) -> Iterator[LargeReads]:
    """Yield the large reads, grouped by client and prefix."""
    groups: dict[tuple[str, str], list[tuple[str, LogEvent]]] = {}
    for log_source in logs.writers(window):
        for event in logs.events(
            window, log_source, REQUEST_SLOW, APPLY_SLOW, within=LOOKBACK_SECONDS
        ):
            large = (event.entries or 0) >= limits["entries"] or (event.bytes or 0) >= limits[
                "bytes"
            ]
            if large and event.operation == "range":
                groups.setdefault((event.client, event.prefix), []).append((log_source, event))
    for (client, prefix), group in groups.items():
        events = [event for _, event in group]
        yield LargeReads(
            client,
            prefix,
            sum(event.count for event in events),
            _max_or_zero(event.entries for event in events),
            _max_or_zero(event.bytes for event in events),
            _max_or_zero(event.seconds for event in events),
            max(group, key=lambda pair: pair[1].at),
        )


def _max_or_zero(numbers: Iterable[float | None]) -> float:
    return max((n for n in numbers if n is not None), default=0.0)


def _seconds_by_stage(window: Window, prefix: str, log_source: str) -> Mapping[str, float]:
    """Return the seconds that traced reads of a prefix spent in each stage."""
    stage_seconds: dict[str, float] = {}
    for trace in logs.events(window, log_source, TRACE, within=LOOKBACK_SECONDS):
        if trace.prefix == prefix and trace.operation == "range":
            for step in trace.steps:
                stage_seconds[step.stage] = stage_seconds.get(step.stage, 0.0) + step.seconds
    return stage_seconds


def _mostly_waited(window: Window, reads: LargeReads) -> bool:
    """Return whether traces show that the reads mostly waited for other requests."""
    stage_seconds = _seconds_by_stage(window, reads.prefix, reads.last_logged[0])
    waiting = sum(seconds for stage, seconds in stage_seconds.items() if stage in _WAITING_STAGES)
    return waiting > sum(stage_seconds.values()) / 2


def _slowest_stage_evidence(window: Window, prefix: str, log_source: str) -> Iterator[Evidence]:
    stage_seconds = _seconds_by_stage(window, prefix, log_source)
    if stage_seconds:
        stage = max(stage_seconds, key=lambda name: stage_seconds[name])
        note = f"{duration(stage_seconds[stage])} of the traced time"
        yield Evidence("range_step", stage, source=LOG_EVENT.source, says=note)


def _describe_size(reads: LargeReads) -> str:
    parts = []
    if reads.max_entries:
        parts.append(f"{reads.max_entries:,.0f} keys")
    if reads.max_bytes:
        parts.append(size(reads.max_bytes))
    return ", ".join(parts)
