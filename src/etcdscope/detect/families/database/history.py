"""Old revisions that nobody compacts."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from math import inf
from statistics import median

from etcdscope.detect.causality import EVER, anywhere
from etcdscope.detect.detector import detector, present
from etcdscope.model.finding import CLUSTER, Finding, Limits, RuledOut, Severity
from etcdscope.model.formatting import elapsed
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import (
    COMPACT_REVISION,
    COMPACT_REVISION_LONG,
    CURRENT_REVISION,
    CURRENT_REVISION_LONG,
    DB_IN_USE_BYTES,
    KEYS,
    Signal,
    Unit,
)
from etcdscope.model.window import Window

# Three compactions make two intervals.
MIN_COMPACTIONS = 3
# The next compaction is missing when it is late by two more intervals.
LATE_BY = 3.0
# A compactor waits for a fixed time or a fixed number of revisions. Twice the most that it ever
# kept is explained by neither.
TIMES_USUAL = 2.0
# If etcdscope never saw a compaction: half an hour, and far more revisions than live keys.
WATCHED = 1800.0
REVISIONS_PER_KEY = 10.0


@detector(
    "compaction-stalled",
    needs=(COMPACT_REVISION, CURRENT_REVISION),
    limits={"late_by": LATE_BY, "times_usual": TIMES_USUAL, "least": 1000.0, "never": 100_000.0},
    opens_after=5.0,
    closes_after=5.0,
    explains=(anywhere("quota-forecast", "quota-near", before=EVER),),
    kubernetes="quota fills up",
    impact="The database grows with old revisions until the quota is full. Watchers and reads are"
    " not affected yet.",
    runbook=(
        Step(
            "In Kubernetes, search the API servers' logs for errors of the compactor.",
            "kubectl -n kube-system logs -l component=kube-apiserver | grep compact",
        ),
        Step("Otherwise check --auto-compaction-mode and --auto-compaction-retention of etcd."),
        remedy(Procedure.SAVE_SNAPSHOT, "If you must compact by hand, save a snapshot first."),
        remedy(Procedure.COMPACT),
    ),
)
def compaction_stalled(window: Window, limits: Limits) -> Iterator[Finding]:
    """Nobody compacts the history any more, or nobody ever did, while it grows.

    Signal:  the usual interval between compactions, and twice as many new revisions as were ever
             kept; or many revisions for each live key and no compaction in half an hour. The latter
             is info, since some clusters never compact by design.
    Source:  etcd_debugging_mvcc_{current_revision,compact_revision,keys_total}.
    Means:   The API server's compactor fails, or automatic compaction is off.
    Not:     an idle cluster, which has no new revisions; a long retention, which has its own
             interval.
    """
    if not window.judgeable:
        return
    member = max(window.judgeable, key=lambda m: window.number(m, COMPACT_REVISION) or 0.0)
    revision = window.number(member, CURRENT_REVISION)
    compacted = window.number(member, COMPACT_REVISION)
    if revision is None or compacted is None:
        return
    kept = revision - max(compacted, 0.0)
    steps = _steps(window, member)
    gaps = [b[0] - a[0] for a, b in pairwise(steps)]
    if len(steps) >= MIN_COMPACTIONS:
        usual = max(most for _, most in steps)
        late = window.now - steps[-1][0]
        interval = max(median(gaps), max(gaps) / 2)
        if late > limits["late_by"] * interval and kept > max(
            limits["times_usual"] * usual, limits["least"]
        ):
            yield _stopped(window, member, (late, interval), (kept, usual))
        return
    keys = window.number(member, KEYS)
    first = window.points(member, CURRENT_REVISION_LONG)[:1]
    watched = window.now - (first[0].at if first else window.now)
    if steps or watched < WATCHED or keys is None or kept < limits["never"]:
        return
    if kept > REVISIONS_PER_KEY * max(keys, 1.0):
        yield _never(window, member, kept, keys, watched)


def _steps(window: Window, member: str) -> list[tuple[float, float]]:
    """Return when compactions came, and how many revisions each found; oldest first."""
    # Columns, since an object for each point of half a day would take long.
    current = dict(zip(*_columns(window, member, CURRENT_REVISION_LONG), strict=True))
    times, compacted = _columns(window, member, COMPACT_REVISION_LONG)
    return [
        (at, current[at] - max(old, 0.0) if at in current else new - old)
        for at, (old, new) in zip(times[1:], pairwise(compacted), strict=True)
        if new > old
    ]


def _columns(
    window: Window, member: str, signal: Signal
) -> tuple[Sequence[float], Sequence[float]]:
    return window.columns(member, signal).times, window.numbers(member, signal, over=inf)


def _stopped(
    window: Window, member: str, times: tuple[float, float], revisions: tuple[float, float]
) -> Finding:
    (late, interval), (kept, usual) = times, revisions
    return Finding(
        CLUSTER,
        Severity.WARNING,
        f"No compaction for {elapsed(late)}, usually every {elapsed(interval)}: {kept:.0f}"
        f" revisions of history, at most {usual:.0f} before",
        (
            window.evidence(
                member,
                COMPACT_REVISION,
                round(late),
                limit=round(LATE_BY * interval),
                name="seconds_since_compaction",
                unit=Unit.SECONDS,
            ),
            window.evidence(
                member, CURRENT_REVISION, kept, limit=TIMES_USUAL * usual, name="revisions_kept"
            ),
        ),
        ruled_out=(RuledOut("write-hotspot", "history grows that used to be compacted"),),
        confidence=0.9,
    )


def _never(window: Window, member: str, kept: float, keys: float, watched: float) -> Finding:
    used = window.number(member, DB_IN_USE_BYTES)
    return Finding(
        CLUSTER,
        Severity.INFO,
        f"No compaction in {elapsed(watched)}: {kept:.0f} revisions of history for {keys:.0f} keys",
        present(
            window.evidence(member, CURRENT_REVISION, kept, name="revisions_kept"),
            window.evidence(member, KEYS, keys),
            window.evidence(member, DB_IN_USE_BYTES, used) if used is not None else None,
        ),
        confidence=0.7,
        next_test="Check --auto-compaction-retention, and whether an API server uses this etcd.",
    )
