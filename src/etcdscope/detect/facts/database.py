"""Findings about database files that several families share."""

from collections.abc import Iterator, Sequence

from etcdscope.model.finding import CLUSTER, Finding
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    DB_BYTES,
    DB_BYTES_LONG,
    DB_IN_USE_BYTES,
    DB_IN_USE_BYTES_LONG,
    QUOTA_BYTES,
    Signal,
)
from etcdscope.model.trend import LOOKS_BACK, QuotaForecast, forecast_quota, reach
from etcdscope.model.window import Sample, Window, once

# The forecast needs a point every so many seconds.
FINE_EVERY = 3.0
# A trend of no more seconds is over when a compaction frees most of the file.
BURST = 60.0


def together(window: Window, found: Sequence[Finding]) -> Iterator[Finding]:
    """Merge the findings of several members into one: the worst, with the evidence of all."""
    if len(found) < 2:
        yield from found
        return
    worst = max(found, key=lambda f: f.severity)
    others = [f for f in found if f is not worst]
    evidence = tuple(dict.fromkeys(e for f in (worst, *others) for e in f.evidence))
    names = window.labels(f.subject.name for f in others)
    yield replace(
        worst, subject=CLUSTER, evidence=evidence, summary=f"{worst.summary} (also {names})"
    )


@once
def full_in(window: Window, member: str) -> QuotaForecast | None:
    """Return when the member's database will reach its quota; None if no trend leads there."""
    quota, size = window.number(member, QUOTA_BYTES), window.number(member, DB_BYTES)
    if not quota or not size or not _grew_enough(window, member, quota - size):
        return None
    sizes, used = track(window, member, DB_BYTES), track(window, member, DB_IN_USE_BYTES)
    seen = forecast_quota(sizes, used, quota, window.now)
    lately = window.numbers(member, DB_IN_USE_BYTES, over=BURST)
    freed = bool(lately) and lately[-1] < max(lately) / 2
    return None if seen and seen.looked_back <= BURST and freed else seen


def _grew_enough(window: Window, member: str, headroom: float) -> bool:
    """Return whether any trend can reach the quota: a cheap check that nearly always fails.

    To be full within the reach of its period, it must have added that share of the headroom.
    """
    for fine, long in ((DB_BYTES, DB_BYTES_LONG), (DB_IN_USE_BYTES, DB_IN_USE_BYTES_LONG)):
        now = window.number(member, fine)
        for back in LOOKS_BACK:
            before = window.values(member, fine if back <= 900.0 else long, over=back)
            old = before[0] if before else None
            least = headroom * back / (2 * reach(back))
            if now is not None and isinstance(old, (int, float)) and now - old >= least:
                return True
    return False


def track(window: Window, member: str, signal: Signal) -> list[Sample]:
    """Return a size as far back as etcdscope remembers it: a point a minute, and recent ones."""
    long = {DB_BYTES: DB_BYTES_LONG, DB_IN_USE_BYTES: DB_IN_USE_BYTES_LONG}[signal]
    fine = window.samples(member, signal)
    begin = fine[0].at if fine else window.now
    points = [s for s in window.samples(member, long) if s.at < begin]
    last = 0.0
    for sample in fine:
        if sample.at - last >= FINE_EVERY:
            points.append(sample)
            last = sample.at
    return points
