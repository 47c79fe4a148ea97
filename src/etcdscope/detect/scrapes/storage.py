"""Disks that hang or are slow, and a full quota."""

from collections.abc import Iterator
from itertools import pairwise

from etcdscope.detect.detector import Judge, present
from etcdscope.detect.facts.scrapes import (
    nobody_leads,
    raft_blocked,
)
from etcdscope.detect.facts.voters import voters
from etcdscope.model.finding import (
    CLUSTER,
    BlindSpot,
    Evidence,
    Finding,
    Limits,
    RuledOut,
    Severity,
    Subject,
)
from etcdscope.model.formatting import mib
from etcdscope.model.reading import Histogram, quantile
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    DB_BYTES,
    GRPC_ERRORS,
    QUOTA_BYTES,
    WAL_FSYNC,
    Signal,
)
from etcdscope.model.window import Window

# etcd compares the size with the quota before a write, so a full database may be a little smaller.
NEARLY = 0.95
_REFUSED = "ResourceExhausted"
_NO_HEIR = "; the others elect no leader: check their disks and links too"


def hung(window: Window, limits: Limits) -> Iterator[Finding]:
    for one in window.members:
        if not raft_blocked(window, one.id):
            continue
        lost = not one.is_learner and _too_few_work(window)
        # Metrics do not tell a disk that hangs in an election from a link that is cut.
        stuck = not one.is_learner and not lost and nobody_leads(window)
        yield Finding(
            Subject.member(one.id),
            Severity.CRITICAL if lost or stuck else Severity.WARNING,
            f"Disk of {one.label} hangs: it serves metrics, but writes nothing"
            + (", so every write waits" if lost else _NO_HEIR if stuck else ""),
            (_no_fsync(window, one.id),),
            ruled_out=(RuledOut("member-frozen", "Prometheus reads its metrics"),),
            confidence=0.85,
        )


def _too_few_work(window: Window) -> bool:
    now = voters(window)
    return len(now.counting) + len(now.unsure) < window.quorum


def _no_fsync(window: Window, member: str) -> Evidence:
    return window.evidence(member, WAL_FSYNC, "none", says="between its last two scrapes")


def hung_or(slow: Judge) -> Judge:
    """Return a judge of disks that hang together, and else of those that are slow together."""

    def together(window: Window, limits: Limits) -> Iterator[Finding | BlindSpot]:
        blocked = [m.id for m in window.voters if raft_blocked(window, m.id)]
        if len(blocked) < 2 or len(window.voters) - len(blocked) >= window.quorum:
            yield from slow(window, limits)
            return
        yield Finding(
            CLUSTER,
            Severity.CRITICAL,
            f"The disks of {window.labels(blocked)} hang: they write nothing, so every write waits",
            tuple(_no_fsync(window, m) for m in blocked),
            ruled_out=(RuledOut("member-frozen", "Prometheus reads their metrics"),),
            confidence=0.85,
        )

    return together


def no_hiccup(judge: Judge, signal: Signal) -> Judge:
    """Return a judge of a slow disk that needs most samples of one scrape, or two scrapes."""

    def lasting(window: Window, limits: Limits) -> Iterator[Finding | BlindSpot]:
        fresh = tuple(m.id for m in window.members if window.fresh(m.id, signal))
        for member in fresh:
            points = window.points(member, signal)[-3:]
            counted = [p.value for p in points if isinstance(p.value, Histogram)]
            grown = [b.since(a) for a, b in pairwise(counted) if b.follows(a)]
            shares = zip(reversed(grown), (0.5, 0.9), strict=False)
            if any(quantile(one, share) > limits["warning"] for one, share in shares):
                # The judge looks back for some seconds only: less than from one scrape to the next.
                then = replace(window, now=points[-1].at, judgeable=fresh, memo=None)
                yield from (one for one in judge(then, limits) if one.subject.name == member)

    return lasting


def _refusals(window: Window) -> dict[str, float]:
    """Return by member the requests that were refused for lack of space or a long queue."""
    counted = {
        m.id: sum(
            window.increase(m.id, GRPC_ERRORS, key, over=GRPC_ERRORS.keep) or 0.0
            for key in window.keys(m.id, GRPC_ERRORS)
            if key.endswith(_REFUSED)
        )
        for m in window.members
    }
    return {member: times for member, times in counted.items() if times}


def full(window: Window, limits: Limits) -> Iterator[Finding]:
    sizes = {
        m.id: size / quota
        for m in window.members
        if (size := window.number(m.id, DB_BYTES)) and (quota := window.number(m.id, QUOTA_BYTES))
    }
    fullest = max(sizes, key=lambda m: sizes[m], default="")
    if not fullest or sizes[fullest] < NEARLY:
        return
    refused = _refusals(window)
    if not refused and sizes[fullest] < 1.0:
        return
    size, quota = (window.number(fullest, s) or 0.0 for s in (DB_BYTES, QUOTA_BYTES))
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"The cluster refuses writes: the database of {window.label(fullest)} is over its quota"
        f" ({mib(size)} of {mib(quota)})",
        present(
            window.evidence(fullest, DB_BYTES, size, limit=quota),
            *(
                window.evidence(m, GRPC_ERRORS, grown, says=f"refused: {_REFUSED}")
                for m, grown in refused.items()
            ),
        ),
        confidence=0.95 if refused else 0.8,
        next_test="" if refused else "Run etcdctl alarm list: NOSPACE confirms it.",
    )
