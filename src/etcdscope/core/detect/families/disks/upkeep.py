"""Detects maintenance that delays requests: defragmentation, compaction and long snapshot reads."""

from collections.abc import Iterator
from itertools import pairwise, takewhile
from statistics import median

from etcdscope.core.detect.causality import (
    KUBERNETES,
    LINKS,
    SLOW_REQUESTS,
    UNLIMITED_SECONDS,
    on_any_subject,
    on_member_or_its_links,
    on_same_subject,
)
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.facts.maintenance_calls import recently_requested
from etcdscope.core.detect.facts.releases import UPGRADED, upgrade_variant
from etcdscope.core.detect.observed import observed
from etcdscope.model.finding import CLUSTER, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.knowledge.behaviours import COMPACTION_YIELDS, COUNTS_OPEN_READS
from etcdscope.model.knowledge.version import DEFAULT_QUOTA_BYTES
from etcdscope.model.remedy import restart_each
from etcdscope.model.signal import (
    COMPACT_REVISION,
    COMPACTION_MS,
    DB_BYTES,
    DB_IN_USE_BYTES,
    DEFRAG_INFLIGHT,
    GRPC_STARTED,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    OPEN_READS,
    QUOTA_BYTES,
    Unit,
)
from etcdscope.model.text.formatting import duration, elapsed, mib
from etcdscope.model.timeseries.window import Window

# A defragmentation takes some seconds per GB in use. On the leader it blocks all writes.
MAX_LEADER_BLOCKED_SECONDS = 5.0


@detector(
    "defrag-blocking",
    needs=(DEFRAG_INFLIGHT,),
    planned=True,
    limits={
        "leader": MAX_LEADER_BLOCKED_SECONDS,  # seconds for which the leader may be blocked
    },
    closes_after=2.0,
    explains=(
        on_any_subject(*SLOW_REQUESTS, "leader-changed", "proposals-failing", within=15),
        on_any_subject(*KUBERNETES, within=60),
        on_same_subject(
            "apply-lag", "backend-commit-slow", "cpu-starved", "member-frozen", within=15
        ),
        on_same_subject("wal-fsync-slow", within=15),
        on_member_or_its_links(*LINKS, within=15),
    ),
    kubernetes="one API server",
    impact="Until it is done, the member serves neither reads nor writes. If clients use only"
    " this member, they wait.",
    runbook=(
        Step(
            "Next time use this command. It takes one member at a time, and moves leadership away"
            " first.",
            "etcdscope defrag --endpoints {endpoints}",
        ),
    ),
)
def defrag_blocking(window: Window, limits: Limits) -> Iterator[Finding]:
    """A member is being defragmented: it answers nothing that needs its database.

    Signal:  etcd's metric for a running defragmentation, and how long linearizable reads through
             the member have waited.
    Source:  etcd_disk_defrag_inflight; etcdscope's reads.
    Means:   Planned work, reported as info. A leader that is blocked for seconds blocks all writes.
    """
    for member in window.evaluable_members:
        if window.number(member, DEFRAG_INFLIGHT) != 1:
            continue
        running_seconds = window.held_seconds(member, DEFRAG_INFLIGHT, 1.0)
        blocked_seconds = window.held_seconds(member, LINEARIZABLE_OK, 0.0)
        is_leader = leader(window) == member
        blocks_writes = is_leader and blocked_seconds >= limits["leader"]
        used = window.number(member, DB_IN_USE_BYTES, within=60.0)
        seconds = max(running_seconds, blocked_seconds)
        activity = (
            f"has been defragmenting for {elapsed(seconds)}" if seconds >= 1 else "is defragmenting"
        )
        yield Finding(
            Subject.member(member),
            Severity.WARNING if blocks_writes else Severity.INFO,
            f"{window.label(member)} {activity}"
            + ("; it is the leader, so every write waits" if blocks_writes else ""),
            without_none(
                window.evidence(
                    member, DEFRAG_INFLIGHT, 1.0, says=f"for at least {running_seconds:.0f} s"
                ),
                window.evidence(
                    member,
                    LINEARIZABLE_OK,
                    round(blocked_seconds, 1),
                    limit=limits["leader"],
                    name="reads_hang",
                    unit=Unit.SECONDS,
                )
                if blocked_seconds
                else None,
                window.evidence(member, DB_IN_USE_BYTES, used) if used else None,
            ),
            ruled_out=(RuledOut("disk-hung", "etcd reports a running defragmentation"),),
            confidence=0.98,
        )


# The minimum lookback, which is longer than the usual interval between two scrapes.
DEFRAG_LOOKBACK_SECONDS = 15.0


@detector(
    "member-defragmented",
    planned=True,
    momentary=True,
    closes_after=1.0,
    impact="Requests through the member may have waited during the defragmentation.",
)
def member_defragmented(window: Window, limits: Limits) -> Iterator[Finding]:
    """Somebody has defragmented a member.

    Signal:  a Defragment request, and a database file that has shrunk.
    Source:  grpc_server_started_total; Maintenance.Status.
    Means:   Planned work, recorded even if it began and ended between two scrapes.
    Next:    Nothing to do.
    """
    for member in window.members:
        if not recently_requested(window, member.id, "Defragment"):
            continue
        # The file may have shrunk at any time since the scrape before the latest one.
        scrapes = observed(window, member.id).scrape_times
        seconds = window.now - scrapes[-2] if len(scrapes) > 1 else GRPC_STARTED.keep
        sizes = window.numbers(member.id, DB_BYTES, over=max(DEFRAG_LOOKBACK_SECONDS, seconds))
        if shrunk := next(((old, new) for old, new in pairwise(sizes) if new < old), None):
            old, new = shrunk
            yield Finding(
                Subject.member(member.id),
                Severity.INFO,
                f"{member.label} was defragmented from {mib(old)} to {mib(new)}",
                (window.evidence(member.id, DB_BYTES, new),),
                confidence=0.98,
            )


# Shorter compactions have no noticeable effect on clients.
LONG_COMPACTION_SECONDS = 1.0
# A read that is this many times slower than the baseline was delayed by the compaction.
MIN_READ_SLOWDOWN_RATIO = 10.0
MIN_SLOW_READ_SECONDS = 0.1


_COMPACT_LESS = (
    restart_each(
        "Delete in smaller batches: --compaction-batch-limit (3.6), or"
        " --experimental-compaction-batch-limit (3.5)."
    ),
    Step("Write less history: fewer updates, or compact more often."),
)


@detector(
    "compaction-pauses",
    needs=(COMPACT_REVISION, COMPACTION_MS),
    limits={
        "seconds": LONG_COMPACTION_SECONDS,
        "times_before": MIN_READ_SLOWDOWN_RATIO,  # read latency, relative to its baseline
    },
    closes_after=5.0,
    explains=(on_any_subject(*SLOW_REQUESTS, within=15),),
    kubernetes="writes are slow",
    impact="Latency can peak during every compaction: every five minutes in Kubernetes.",
    runbook=(
        restart_each("Upgrade to 3.5.19 or later, where compactions delay requests less."),
        *_COMPACT_LESS,
    ),
    runbook_variants={UPGRADED: _COMPACT_LESS},
)
def compaction_pauses(window: Window, limits: Limits) -> Iterator[Finding]:
    """Requests wait while a compaction runs.

    Signal:  a compaction of a second or more, and reads that were ten times slower in those seconds
             than in the minute before.
    Source:  etcd_debugging_mvcc_db_compaction_total_duration_milliseconds; etcdscope's reads.
    Means:   etcd deletes many revisions in batches, and requests wait for the same lock.
    """
    pauses = {
        m: pause
        for m in window.evaluable_members
        if (pause := _measure_compaction_pause(window, m, limits))
    }
    if not pauses:
        return
    member = max(pauses, key=lambda m: pauses[m][1])
    seconds, worst, baseline = pauses[member]
    yield Finding(
        CLUSTER if len(pauses) > 1 else Subject.member(member),
        Severity.INFO,
        f"Reads on {window.label(member)} took up to {duration(worst)} during a compaction of"
        f" {duration(seconds)}, usually {duration(baseline)}",
        (
            window.evidence(
                member,
                COMPACTION_MS,
                round(seconds, 2),
                limit=limits["seconds"],
                name="compaction_seconds",
                unit=Unit.SECONDS,
            ),
            window.evidence(
                member, LINEARIZABLE_SECONDS, round(worst, 3), says="the slowest read meanwhile"
            ),
        ),
        confidence=0.75,
        variant=upgrade_variant(window, member, COMPACTION_YIELDS),
    )


def _measure_compaction_pause(
    window: Window, member: str, limits: Limits
) -> tuple[float, float, float] | None:
    """Return (compaction, slowest read, baseline read) in seconds, if reads were delayed."""
    compaction = _latest_compaction(window, member)
    if compaction is None or compaction[1] < limits["seconds"]:
        return None
    ended_at, seconds = compaction
    reads = window.samples(member, LINEARIZABLE_SECONDS, over=120.0)
    during = [v for at, v in reads if ended_at - seconds - 6.0 <= at <= ended_at + 1.0]
    before = [v for at, v in reads if at < ended_at - seconds - 6.0]
    if not during or len(before) < 10:
        return None
    worst, baseline = max(during), median(before)
    delayed_reads = worst > MIN_SLOW_READ_SECONDS and worst > limits["times_before"] * baseline
    return (seconds, worst, baseline) if delayed_reads else None


def _latest_compaction(window: Window, member: str) -> tuple[float, float] | None:
    """Return when the newest compaction of the last 20 s ended, and how many seconds it took."""
    for _, ended_at, compactions in reversed(
        observed(window, member).histogram_steps(COMPACTION_MS, over=15.0)
    ):
        if compactions.count:
            return ended_at, compactions.total / compactions.count / 1000
    return None


# --- read transactions ---------------------------------------------------------------------------

# A snapshot of a few GB takes less time than this over a typical network. etcd itself warns after
# 30 s, or after the time that the transfer would take at 100 MB/s, whichever is longer.
LONG_READ_SECONDS = 60.0
# A transaction that pins many pages is already reported after this time.
EARLY_WARNING_SECONDS = 15.0
PINNED_QUOTA_WARNING_RATIO = 0.1
# With steady reads and watches, every scrape finds some open transaction. Only pinned pages that
# accumulate on one member show that a single transaction has stayed open.
PINNED_QUOTA_INFO_RATIO = 0.02


@detector(
    "read-transaction-long",
    relies_on=(COUNTS_OPEN_READS,),
    needs=(OPEN_READS, DB_IN_USE_BYTES),
    limits={
        "seconds": LONG_READ_SECONDS,
        "early": EARLY_WARNING_SECONDS,  # minimum seconds that a read has been open
        "of_quota": PINNED_QUOTA_WARNING_RATIO,  # pinned share of the quota for a warning
        "noted_of_quota": PINNED_QUOTA_INFO_RATIO,  # pinned share of the quota for severity INFO
    },
    closes_after=12.0,
    explains=(on_same_subject("quota-forecast", "quota-near", before=UNLIMITED_SECONDS),),
    kubernetes="quota fills up",
    impact="Old pages cannot be reused meanwhile: the file grows with every write, and does not"
    " shrink afterwards.",
    runbook=(
        Step(
            "Find the client: a snapshot download, a backup, a huge range.",
            "ss -tnp state established '( sport = :{client_port} )'   # on the host of {member}",
        ),
        Step("Stop it or give it more bandwidth. Take snapshots from a follower."),
        Step("Defragment afterwards.", "etcdscope defrag --endpoints {endpoints}"),
    ),
)
def read_transaction_long(window: Window, limits: Limits) -> Iterator[Finding]:
    """A read transaction of the database has been open for a minute or more.

    Signal:  the number of open read transactions never falls to the one that etcd always holds, and
             the member's size in use keeps growing beyond that of the others.
    Source:  etcd_mvcc_db_open_read_transactions, Maintenance.Status.
    Means:   A slow snapshot, a stuck backup, or a huge range. A snapshot is planned work: info,
             until it has cost a tenth of the quota.
    Not:     steady reads and watches, which leave no old pages behind; a single member, whose
             growth cannot be compared.
    """
    for member in window.evaluable_members:
        open_seconds = _read_transaction_open_seconds(window, member)
        if open_seconds < limits["early"]:
            continue
        pinned = _pinned_bytes(window, member, open_seconds)
        quota = window.number(member, QUOTA_BYTES) or DEFAULT_QUOTA_BYTES
        is_warning = pinned > limits["of_quota"] * quota
        is_info = open_seconds >= limits["seconds"] and pinned > limits["noted_of_quota"] * quota
        if not (is_warning or is_info):
            continue
        yield Finding(
            Subject.member(member),
            Severity.WARNING if is_warning else Severity.INFO,
            f"A read transaction on {window.label(member)}, maybe a snapshot, has been open for"
            f" {elapsed(open_seconds)} and pins {mib(pinned)} of old pages",
            (
                window.evidence(
                    member,
                    OPEN_READS,
                    round(open_seconds, 0),
                    limit=limits["seconds"],
                    name="read_transaction_open",
                    unit=Unit.SECONDS,
                    says="besides the one that etcd always holds",
                ),
                window.evidence(
                    member,
                    DB_IN_USE_BYTES,
                    pinned,
                    limit=limits["of_quota"] * quota,
                    name="pinned_bytes",
                    says="more in use than on other members",
                ),
            ),
            ruled_out=(RuledOut("db-fragmented", "freed pages cannot be reused while it is open"),),
            confidence=0.8,
        )


def _pinned_bytes(window: Window, member: str, open_seconds: float) -> float:
    """Return how far the member's size in use outgrew its peers' median during the transaction.

    Pages that an open transaction needs count as in use. Measured on etcd 3.5.30: after a
    compaction during a snapshot, the member had 60 MiB in use and its peers had 25 MiB.
    """
    used = {
        m: window.numbers(m, DB_IN_USE_BYTES, over=open_seconds + 10.0)
        for m in window.evaluable_members
    }
    member_sizes, peer_sizes = used.pop(member), [sizes for sizes in used.values() if sizes]
    if not member_sizes or not peer_sizes:
        return 0.0
    initial_excess = member_sizes[0] - median(sizes[0] for sizes in peer_sizes)
    return max(
        member_sizes[-1] - median(sizes[-1] for sizes in peer_sizes) - max(initial_excess, 0.0), 0.0
    )


def _read_transaction_open_seconds(window: Window, member: str) -> float:
    """Return how long read transactions have been open, besides the one that etcd always holds."""
    open_points = [
        *takewhile(lambda p: p.value not in (0, 1), reversed(window.points(member, OPEN_READS)))
    ]
    return open_points[0].at - open_points[-1].at if open_points else 0.0
