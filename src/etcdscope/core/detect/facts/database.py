"""Database size history, quota forecasts, and the merging of per-member findings."""

from collections.abc import Iterator, Sequence

from etcdscope.core.detect.facts.baseline import baseline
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
from etcdscope.model.timeseries.slow_growth import forecast_slow_growth
from etcdscope.model.timeseries.trend import (
    HORIZON_TO_LOOKBACK_RATIO,
    LOOKBACKS_SECONDS,
    QuotaForecast,
    forecast_quota,
    horizon_seconds,
)
from etcdscope.model.timeseries.window import Sample, Window, cached_per_window

# Recent samples are thinned to this interval for the forecast.
FORECAST_STEP_SECONDS = 3.0
# A trend this short is discarded once a compaction frees most of the file.
BURST_SECONDS = 60.0


def merge_findings(window: Window, findings: Sequence[Finding]) -> Iterator[Finding]:
    """Merge the findings of several members into one: the worst, with the evidence of all."""
    if len(findings) < 2:
        yield from findings
        return
    worst = max(findings, key=lambda f: f.severity)
    others = [f for f in findings if f is not worst]
    evidence = tuple(dict.fromkeys(e for f in (worst, *others) for e in f.evidence))
    names = window.labels(f.subject.name for f in others)
    yield replace(
        worst, subject=CLUSTER, evidence=evidence, summary=f"{worst.summary} (also {names})"
    )


def member_quota_forecast(window: Window, member: str) -> QuotaForecast | None:
    """Return when the member's database will reach its quota, or None if it is not on course to."""
    return forecast_by_hours(window, member) or forecast_by_days(window, member)


def first_quota_forecast(window: Window) -> QuotaForecast | None:
    """Return the forecast of the member that reaches its quota first."""
    forecasts = (member_quota_forecast(window, member.id) for member in window.members)
    return min(filter(None, forecasts), key=lambda forecast: forecast.likely, default=None)


def forecast_by_days(window: Window, member: str) -> QuotaForecast | None:
    """Return the forecast from the trend of the last days."""
    if (growth := baseline(window).growth) is None:
        return None
    quota, size = window.number(member, QUOTA_BYTES), window.number(member, DB_BYTES)
    if not quota or not size or size >= quota:
        return None
    in_use = window.number(member, DB_IN_USE_BYTES) or size
    return forecast_slow_growth(growth, in_use, quota, window.now)


def is_within_usual_peak(window: Window, member: str, margin: float = 0.0) -> bool:
    """Return whether earlier days had a burst this large, and such a burst fits into the quota.

    ``margin``: by how much the size may exceed that peak, as a share of the free quota.
    """
    if not (peak := baseline(window).usual_peak):
        return False
    in_use = window.number(member, DB_IN_USE_BYTES) or window.number(member, DB_BYTES)
    quota = window.number(member, QUOTA_BYTES)
    return bool(in_use and quota and in_use - margin * (quota - in_use) <= peak < quota)


@cached_per_window
def forecast_by_hours(window: Window, member: str) -> QuotaForecast | None:
    """Return the forecast from the trend of the last minutes or hours."""
    if is_within_usual_peak(window, member):
        return None
    quota, size = window.number(member, QUOTA_BYTES), window.number(member, DB_BYTES)
    if not quota or not size or not _grew_enough(window, member, quota - size):
        return None
    forecast = forecast_by_trend(window, member, quota)
    # Only the growth beyond the usual peak shows that this is more than a large batch.
    if forecast and is_within_usual_peak(window, member, 1 / HORIZON_TO_LOOKBACK_RATIO):
        forecast = replace(forecast, tentative=True)
    recent_in_use = window.numbers(member, DB_IN_USE_BYTES, over=BURST_SECONDS)
    freed = bool(recent_in_use) and recent_in_use[-1] < max(recent_in_use) / 2
    return None if forecast and forecast.looked_back <= BURST_SECONDS and freed else forecast


def forecast_by_trend(window: Window, member: str, quota: float) -> QuotaForecast | None:
    """Return the forecast from the recent sizes alone, whatever earlier days were like."""
    sizes, used = (_size_history(window, member, one) for one in (DB_BYTES, DB_IN_USE_BYTES))
    dense = window.columns(member, DB_BYTES).times
    return forecast_quota(sizes, used, quota, window.now, dense[0] if dense else window.now)


def _grew_enough(window: Window, member: str, headroom: float) -> bool:
    """Return whether any trend could reach the quota. This cheap check usually saves the forecast.

    To fill up within the horizon of a lookback period, the database must have used a proportional
    share of the headroom during that period.
    """
    for recent, long_term in ((DB_BYTES, DB_BYTES_LONG), (DB_IN_USE_BYTES, DB_IN_USE_BYTES_LONG)):
        current = window.number(member, recent)
        for lookback in LOOKBACKS_SECONDS:
            before = window.values(
                member, recent if lookback <= 900.0 else long_term, over=lookback
            )
            old = before[0] if before else None
            min_growth = headroom * lookback / (2 * horizon_seconds(lookback))
            if (
                current is not None
                and isinstance(old, (int, float))
                and current - old >= min_growth
            ):
                return True
    return False


def _size_history(window: Window, member: str, signal: Signal) -> list[Sample]:
    """Return the history of a size: one sample per minute, followed by denser recent samples."""
    long_term = {DB_BYTES: DB_BYTES_LONG, DB_IN_USE_BYTES: DB_IN_USE_BYTES_LONG}[signal]
    recent = window.samples(member, signal)
    begin = recent[0].at if recent else window.now
    points = [s for s in window.samples(member, long_term) if s.at < begin]
    last_at = 0.0
    for sample in recent:
        if sample.at - last_at >= FORECAST_STEP_SECONDS:
            points.append(sample)
            last_at = sample.at
    return points
