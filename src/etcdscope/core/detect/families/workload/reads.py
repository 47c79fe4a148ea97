"""Detects slow watchers, and clients that repeatedly read large lists."""

from collections.abc import Iterator
from itertools import takewhile

from etcdscope.core.detect.causality import on_any_subject
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.observed import ObservedMember, observed
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import Finding, Limits, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.behaviours import COUNTS_SLOW_WATCHERS, SNAPSHOT_CHUNK_BYTES
from etcdscope.model.signal import (
    CLIENT_SENT_BYTES,
    EVENTS_PENDING,
    EVENTS_SENT,
    GRPC_STARTED,
    PUT_BYTES,
    PUTS,
    SLOW_APPLIES,
    SLOW_WATCHERS,
    SNAPSHOT_MESSAGES,
)
from etcdscope.model.text.formatting import size
from etcdscope.model.timeseries.window import Window

_KV_SERVICE = "etcdserverpb.KV"
# etcd retries slow watchers ten times a second. Within this time, a client that reads its events
# either catches up or reduces its backlog.
MIN_WATCHER_LAG_SECONDS = 4.0
MIN_SCRAPE_COUNT = 3


@detector(
    "watchers-slow",
    relies_on=(COUNTS_SLOW_WATCHERS,),
    traits=Trait.SPREADS,
    needs=(SLOW_WATCHERS,),
    opens_after=0.5,
    closes_after=6.0,
    explains=(on_any_subject("watch-cache-lagging", within=60),),
    kubernetes="reads wait",
    impact="Their clients can act on old state. If a compaction overtakes them, they must list"
    " again.",
    runbook=(
        Step(
            "See how many watchers are slow, and how many events wait.",
            "curl -s {endpoint}/metrics | grep -E 'slow_watcher|pending_events|watch_stream'",
        ),
        Step(
            "Find the client that does not read: its connection has bytes in the send queue.",
            "ss -tn state established '( sport = :{client_port} )' | sort -k2 -n | tail",
        ),
        Step("Restart that client. With TLS and many streams, use etcd 3.5.13 or later."),
    ),
)
def watchers_slow(window: Window, limits: Limits) -> Iterator[Finding]:
    """Watchers lag: clients do not read their events fast enough.

    Signal:  slow watchers in every scrape of the last four seconds or more, in three scrapes at
             least, while neither their number nor that of the pending events falls.
    Source:  etcd_debugging_mvcc_slow_watcher_total, etcd_debugging_mvcc_pending_events_total.
    Means:   A client does not read, or reads too slowly. etcd's store itself is up to date.
    Not:     new watches from an old revision, whose number falls at once.
    Next:    etcdscope does not see which client it is, nor a client that reads quickly and reacts
             late.
    """
    for member in window.evaluable_members:
        if (lag := _measure_watcher_lag(window, member)) is None:
            continue
        count, seconds = lag
        pending_events = window.number(member, EVENTS_PENDING) or 0.0
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"{count:.0f} watcher{'' if count == 1 else 's'} on {window.label(member)}"
            f" {'has' if count == 1 else 'have'} lagged for {seconds:.0f} s"
            + (f"; {pending_events:.0f} events wait for them" if pending_events else ""),
            (
                window.evidence(member, SLOW_WATCHERS, count, limit=0.0),
                window.evidence(member, EVENTS_PENDING, pending_events),
            ),
            confidence=0.9,
        )


def _measure_watcher_lag(window: Window, member: str) -> tuple[float, float] | None:
    """Return (slow watchers, seconds of lag), or None if the watchers are catching up."""
    samples = [
        *takewhile(lambda sample: sample.value > 0, observed(window, member).scraped(SLOW_WATCHERS))
    ]
    if len(samples) < MIN_SCRAPE_COUNT or samples[0].at - samples[-1].at < MIN_WATCHER_LAG_SECONDS:
        return None
    newest, oldest = samples[0], samples[-1]
    counts = [sample.value for sample in samples]
    pending = dict(window.samples(member, EVENTS_PENDING))
    if (
        newest.value < min(counts[:MIN_SCRAPE_COUNT])
        or newest.value < max(counts) / 2
        or pending.get(newest.at, 0.0) < pending.get(oldest.at, 0.0)
        or (newest.value == 1 and pending.get(newest.at) == 0)  # it reads history, and keeps up
    ):
        return None
    return newest.value, newest.at - oldest.at


@detector(
    "list-storm",
    relies_on=(SNAPSHOT_CHUNK_BYTES,),
    traits=Trait.AFTER_OUTAGE | Trait.SPREADS,
    needs=(CLIENT_SENT_BYTES,),
    # A page of 500 Kubernetes objects is about 256 KiB. Several such responses per second indicate
    # repeated listing.
    limits={
        "bytes_a_second": 5 * 2**20,  # bytes sent to clients per second
        "bytes_a_range": 256 * 2**10,  # mean bytes per Range request
        "ranges": 4.0,  # Range requests per second
        "slow": 1.0,  # slow applies per second from which the finding is a warning
    },
    hysteresis={"bytes_a_second": 0.5, "ranges": 0.5},
    opens_after=1.0,
    closes_after=6.0,
    kubernetes="overload",
    impact="The member spends CPU, memory and network on sending the same lists.",
    runbook=(
        Step(
            'Find the client: "request stats" in etcd\'s log has its address and response size.',
            "journalctl -u etcd -n 2000 | grep 'request stats'",
        ),
        Step(
            "etcd 3.7 does not log streamed lists. On the member's host, find the connection whose"
            " bytes_sent grows fastest.",
            "ss -tin sport = :{client_port}",
        ),
        Step("Make clients paginate (--limit), or list once and then watch."),
        Step("Restart API servers and operators one after another, not together."),
    ),
)
def list_storm(window: Window, limits: Limits) -> Iterator[Finding]:
    """Clients read large lists again and again.

    Signal:  bytes sent to clients for each range request, excluding watch events and snapshots, in
             every scrape of the last seven seconds or more; slow requests at the same time.
    Source:  etcd_network_client_grpc_sent_bytes_total, grpc_server_started_total.
    Means:   Clients list without a limit: API servers or operators that start together, or that
             list instead of watching. Info, unless requests have become slow.
    Not:     a backup or many watchers; snapshots and watch events are left out, and so is what
             this agent reads.
    Next:    Only an API server can say which client it is. Many small reads make the lists look
             smaller.
    """
    for member in window.evaluable_members:
        view = observed(window, member)
        sent = view.sustained_rate(CLIENT_SENT_BYTES)
        if not sent or sent < limits["bytes_a_second"]:
            continue
        sent -= _other_bytes_per_second(view)
        keys = (f"{_KV_SERVICE}/{method}" for method in ("Range", "RangeStream"))
        ranges = sum(rate for key in keys if (rate := view.sustained_rate(GRPC_STARTED, key)))
        if ranges < limits["ranges"] or sent < limits["bytes_a_second"]:
            continue
        if sent / ranges < limits["bytes_a_range"]:
            continue
        latest = view.latest_rate(CLIENT_SENT_BYTES)
        if not latest or latest < sent / 10:
            # The storm has just ended.
            continue
        slow_applies = view.sustained_rate(SLOW_APPLIES)
        yield Finding(
            Subject.member(member),
            Severity.WARNING if slow_applies and slow_applies >= limits["slow"] else Severity.INFO,
            f"{window.label(member)} sends {size(sent)}/s of lists: {ranges:.0f} range"
            f" requests a second, {sent / ranges / 2**10:.0f} KiB on average",
            without_none(
                window.evidence(
                    member,
                    CLIENT_SENT_BYTES,
                    round(sent),
                    limit=limits["bytes_a_second"],
                    says="per second, without watch events and snapshots",
                ),
                window.evidence(member, GRPC_STARTED, round(ranges, 1), says="per second"),
                window.evidence(member, SLOW_APPLIES, round(slow_applies, 1), says="per second")
                if slow_applies
                else None,
            ),
            confidence=0.8,
        )


def _other_bytes_per_second(view: ObservedMember) -> float:
    """Estimate the bytes per second that the member sends in snapshots and watch events."""
    chunks, events, puts, stored = map(
        view.mean_rate, (SNAPSHOT_MESSAGES, EVENTS_SENT, PUTS, PUT_BYTES)
    )
    snapshot_bytes = chunks * SNAPSHOT_CHUNK_BYTES.constant if chunks else 0.0
    return snapshot_bytes + (events * stored / puts if events and puts and stored else 0.0)
