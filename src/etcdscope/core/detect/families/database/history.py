"""Detects that compaction has stopped, or was never enabled."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from math import inf
from statistics import median

from etcdscope.core.detect.causality import UNLIMITED_SECONDS, on_any_subject
from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector, without_none
from etcdscope.core.detect.facts.nodes import apiservers, pods
from etcdscope.model.finding import CLUSTER, Finding, Limits, RuledOut, Severity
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
from etcdscope.model.signal_kubernetes import APISERVER_START
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import APISERVER

# Estimating the compaction interval takes at least two intervals, and so three compactions.
MIN_COMPACTIONS = 3
# Until then, the default of the API servers' --etcd-compaction-interval applies.
KUBERNETES_INTERVAL_SECONDS = 300.0
_DEFAULT_FLAGS = frozenset({"", "5m", "5m0s"})
# A compaction is overdue this many intervals after the previous one.
OVERDUE_INTERVALS = 3.0
# A compactor retains a fixed period or a fixed number of revisions. Neither mode explains twice as
# many revisions as it has ever retained.
RETAINED_REVISIONS_FACTOR = 2.0
# Without a known interval, a finding requires this much observation time and this many
# revisions per live key.
MIN_OBSERVED_SECONDS = 1800.0
MIN_REVISIONS_PER_KEY = 10.0


@detector(
    "compaction-stalled",
    period=SLOW_PERIOD_SECONDS,
    needs=(COMPACT_REVISION, CURRENT_REVISION),
    limits={
        "late_by": OVERDUE_INTERVALS,  # compaction intervals since the last compaction
        "times_usual": RETAINED_REVISIONS_FACTOR,  # retained revisions, relative to the usual peak
        "least": 1000.0,  # minimum number of retained revisions
        "never": 100_000.0,  # retained revisions, if no compaction was observed
    },
    opens_after=5.0,
    closes_after=5.0,
    explains=(on_any_subject("quota-forecast", "quota-near", before=UNLIMITED_SECONDS),),
    kubernetes="quota fills up",
    impact="The database grows with old revisions until the quota is full.",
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
             is info, since some clusters never compact by design. Under Kubernetes, the interval is
             five minutes until it has been measured.
    Source:  etcd_debugging_mvcc_{current_revision,compact_revision,keys_total}.
    Means:   The API server's compactor fails, or automatic compaction is off.
    Not:     an idle cluster, which has no new revisions; a long retention, which has its own
             interval; API servers that have all restarted within the last three intervals.
    """
    if not window.evaluable_members:
        return
    member = max(window.evaluable_members, key=lambda m: window.number(m, COMPACT_REVISION) or 0.0)
    revision = window.number(member, CURRENT_REVISION)
    compacted = window.number(member, COMPACT_REVISION)
    if revision is None or compacted is None:
        return
    retained = revision - max(compacted, 0.0)
    compactions = _observed_compactions(window, member)
    first = window.points(member, CURRENT_REVISION_LONG)[:1]
    # Without any compaction, this is the time since the observation began.
    since = compactions[-1][0] if compactions else first[0].at if first else window.now
    age = window.now - since
    if interval := _expected_interval(window, compactions):
        usual_peak = max((peak for _, peak in compactions), default=0.0)
        is_overdue = min(age, _longest_apiserver_uptime(window)) > limits["late_by"] * interval
        if is_overdue and retained > max(limits["times_usual"] * usual_peak, limits["least"]):
            yield _stalled_finding(window, member, (age, interval), (retained, usual_peak))
        return
    keys = window.number(member, KEYS)
    if age < MIN_OBSERVED_SECONDS or keys is None or retained < limits["never"]:
        return
    # A compactor with a long interval has retained as much before.
    if any(retained <= limits["times_usual"] * peak for _, peak in compactions):
        return
    if retained > MIN_REVISIONS_PER_KEY * max(keys, 1.0):
        yield _never_compacted_finding(window, member, retained, keys, age)


def _longest_apiserver_uptime(window: Window) -> float:
    """An API server first compacts two intervals after its start, so restarts postpone that."""
    starts = (window.numbers(one, APISERVER_START, over=inf) for one in apiservers(window))
    return max((window.now - known[-1] for known in starts if known), default=inf)


def _expected_interval(window: Window, compactions: list[tuple[float, float]]) -> float:
    """Return the seconds between two compactions, or 0 if they are not known."""
    gaps = [b[0] - a[0] for a, b in pairwise(compactions)]
    if len(compactions) >= MIN_COMPACTIONS:
        return max(median(gaps), max(gaps) / 2)
    flags = {pod.flag("etcd-compaction-interval") for pod in pods(window, APISERVER)}
    # Unless their flags show the default, the API servers may have been told not to compact.
    if flags - _DEFAULT_FLAGS or not (flags or (compactions and apiservers(window))):
        return 0.0
    return max([KUBERNETES_INTERVAL_SECONDS, *gaps])


def _observed_compactions(window: Window, member: str) -> list[tuple[float, float]]:
    """Return the time of each compaction and the revisions retained before it, oldest first."""
    # Read the columns directly, because creating a Point for each sample of half a day is slow.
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


def _stalled_finding(
    window: Window, member: str, times: tuple[float, float], revisions: tuple[float, float]
) -> Finding:
    (age, interval), (retained, usual_peak) = times, revisions
    return Finding(
        CLUSTER,
        Severity.WARNING,
        f"No compaction for {elapsed(age)}, usually every {elapsed(interval)}: {retained:.0f}"
        " revisions of history" + (f", at most {usual_peak:.0f} before" if usual_peak else ""),
        (
            window.evidence(
                member,
                COMPACT_REVISION,
                round(age),
                limit=round(OVERDUE_INTERVALS * interval),
                name="seconds_since_compaction",
                unit=Unit.SECONDS,
            ),
            window.evidence(
                member,
                CURRENT_REVISION,
                retained,
                limit=RETAINED_REVISIONS_FACTOR * usual_peak or None,
                name="revisions_kept",
            ),
        ),
        ruled_out=(RuledOut("write-hotspot", "history grows that used to be compacted"),),
        confidence=0.9,
    )


def _never_compacted_finding(
    window: Window, member: str, retained: float, keys: float, observed_seconds: float
) -> Finding:
    used = window.number(member, DB_IN_USE_BYTES)
    return Finding(
        CLUSTER,
        Severity.INFO,
        f"No compaction in {elapsed(observed_seconds)}: {retained:.0f} revisions of"
        f" history for {keys:.0f} keys",
        without_none(
            window.evidence(member, CURRENT_REVISION, retained, name="revisions_kept"),
            window.evidence(member, KEYS, keys),
            window.evidence(member, DB_IN_USE_BYTES, used) if used is not None else None,
        ),
        confidence=0.7,
        next_test="Check --auto-compaction-retention, and whether an API server uses this etcd.",
    )
