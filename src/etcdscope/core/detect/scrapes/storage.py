"""Detects hung disks, slow disks and an exhausted quota from scrapes."""

from collections.abc import Iterator

from etcdscope.core.detect.detector import DetectorFunction, without_none
from etcdscope.core.detect.facts.scrapes import (
    is_cluster_leaderless,
    raft_blocked,
)
from etcdscope.core.detect.status.voters import voters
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
from etcdscope.model.reading import quantile
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    DB_BYTES,
    GRPC_ERRORS,
    QUOTA_BYTES,
    WAL_FSYNC,
    Signal,
)
from etcdscope.model.text.formatting import mib
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window

# etcd compares the size with the quota before a write, so a full database may be a little smaller.
QUOTA_FULL_RATIO = 0.95
_REFUSED = "ResourceExhausted"
_NO_NEW_LEADER = "; the others elect no leader: check their disks and links too"


def disk_hung(window: Window, limits: Limits) -> Iterator[Finding]:
    for member in window.members:
        if not raft_blocked(window, member.id):
            continue
        quorum_lost = not member.is_learner and _lacks_quorum(window)
        # During an election, metrics cannot distinguish a hung disk from a cut link.
        stuck = not member.is_learner and not quorum_lost and is_cluster_leaderless(window)
        yield Finding(
            Subject.member(member.id),
            Severity.CRITICAL if quorum_lost or stuck else Severity.WARNING,
            f"Disk of {member.label} hangs: it serves metrics, but writes nothing"
            + (", so every write waits" if quorum_lost else _NO_NEW_LEADER if stuck else ""),
            (_no_fsync(window, member.id),),
            ruled_out=(RuledOut("member-frozen", "Prometheus reads its metrics"),),
            confidence=0.85,
        )


def _lacks_quorum(window: Window) -> bool:
    states = voters(window)
    return len(states.available) + len(states.unsure) < window.quorum


def _no_fsync(window: Window, member: str) -> Evidence:
    return window.evidence(member, WAL_FSYNC, "none", says="between its last two scrapes")


def with_hang_detection(check_slow: DetectorFunction) -> DetectorFunction:
    """Wrap the check for disks that are slow together, so that hung disks take precedence."""

    def evaluate(window: Window, limits: Limits) -> Iterator[Finding | BlindSpot]:
        blocked = [m.id for m in window.voters if raft_blocked(window, m.id)]
        if len(blocked) < 2 or len(window.voters) - len(blocked) >= window.quorum:
            yield from check_slow(window, limits)
            return
        yield Finding(
            CLUSTER,
            Severity.CRITICAL,
            f"The disks of {window.labels(blocked)} hang: they write nothing, so every write waits",
            tuple(_no_fsync(window, m) for m in blocked),
            ruled_out=(RuledOut("member-frozen", "Prometheus reads their metrics"),),
            confidence=0.85,
        )

    return evaluate


def ignoring_spikes(check: DetectorFunction, signal: Signal) -> DetectorFunction:
    """Wrap a slow-disk check, so that it ignores a brief spike.

    The check runs only if the median of the last scrape interval, or the p90 of the interval before
    it, exceeds the threshold.
    """

    def evaluate(window: Window, limits: Limits) -> Iterator[Finding | BlindSpot]:
        fresh = tuple(m.id for m in window.members if window.fresh(m.id, signal))
        for member in fresh:
            steps = Measurements(window, member).histogram_steps(signal)[-2:]
            quantiles = zip((step.samples for step in reversed(steps)), (0.5, 0.9), strict=False)
            if any(quantile(item, q) > limits["warning"] for item, q in quantiles):
                # The check looks back less than a scrape interval, so run it as of the last scrape.
                at_last_scrape = replace(
                    window, now=steps[-1].end, evaluable_members=fresh, memo=None
                )
                yield from (
                    item for item in check(at_last_scrape, limits) if item.subject.name == member
                )

    return evaluate


def _refusals(window: Window) -> dict[str, float]:
    """Return by member the requests that were refused for lack of space or a long queue."""
    counts = {
        m.id: sum(
            Measurements(window, m.id).increase(GRPC_ERRORS, key, over=GRPC_ERRORS.keep) or 0.0
            for key in window.keys(m.id, GRPC_ERRORS)
            if key.endswith(_REFUSED)
        )
        for m in window.members
    }
    return {member: times for member, times in counts.items() if times}


def quota_exhausted(window: Window, limits: Limits) -> Iterator[Finding]:
    usage = {
        m.id: size / quota
        for m in window.members
        if (size := window.number(m.id, DB_BYTES)) and (quota := window.number(m.id, QUOTA_BYTES))
    }
    fullest = max(usage, key=lambda m: usage[m], default="")
    if not fullest or usage[fullest] < QUOTA_FULL_RATIO:
        return
    refused = _refusals(window)
    if not refused and usage[fullest] < 1.0:
        return
    size, quota = (window.number(fullest, s) or 0.0 for s in (DB_BYTES, QUOTA_BYTES))
    yield Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"The cluster refuses writes: {window.label(fullest)} reached its {mib(quota)} quota",
        without_none(
            window.evidence(fullest, DB_BYTES, size, limit=quota),
            *(
                window.evidence(m, GRPC_ERRORS, count, says=f"refused: {_REFUSED}")
                for m, count in refused.items()
            ),
        ),
        confidence=0.95 if refused else 0.8,
        next_test="" if refused else "Run etcdctl alarm list: NOSPACE confirms it.",
    )
