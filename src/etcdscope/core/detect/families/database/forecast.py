"""Forecasts when the database will reach its quota."""

from collections.abc import Iterator
from datetime import UTC

from etcdscope.core.detect.detector import SLOW_PERIOD_SECONDS, detector, without_none
from etcdscope.core.detect.facts.baseline import baseline
from etcdscope.core.detect.facts.database import forecast_by_days, forecast_by_hours, merge_findings
from etcdscope.core.detect.facts.keyspace import keyspace_digest, top_resource_evidence
from etcdscope.core.detect.facts.old_revisions import (
    TURN_ON_COMPACTION,
    UNCOMPACTED,
    describe_history,
    runbook_variant,
)
from etcdscope.core.detect.traits import Trait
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
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, alternative, remedy, restart_each
from etcdscope.model.signal import (
    BASELINE,
    DB_BYTES,
    DB_IN_USE_BYTES,
    QUOTA_BYTES,
)
from etcdscope.model.text.formatting import mib, moment, rough_duration
from etcdscope.model.timeseries.hourly import DAY_SECONDS, HOUR_SECONDS
from etcdscope.model.timeseries.trend import QuotaForecast
from etcdscope.model.timeseries.window import Window

# A resource is named if it accounts for this share of the growth. Pages are rarely full, so the
# database grows faster than its keys and values.
MAIN_GROWER_RATIO = 0.4
# Sizes do not show whether a writer will stop.
_UNLESS_IT_ENDS = ", unless this is a bulk load or a batch that ends"
_RUNBOOK = (
    Step("Find out what takes the space.", "etcdscope registry --endpoints {endpoints}"),
    *alternative(
        remedy(
            Procedure.SHRINK,
            "If live data is only a small part of the database, compact and defragment it:",
            heading=True,
        )
    ),
    restart_each(
        "If all of it is needed, raise --quota-backend-bytes on all members, to 8 GiB at most."
    ),
)


@detector(
    "quota-forecast",
    period=SLOW_PERIOD_SECONDS,
    needs=(DB_BYTES, QUOTA_BYTES),
    # An operator may need up to four hours to respond. Less than one hour left is an emergency.
    # A leak over days needs a fix by the owners of an application, which can take a week.
    limits={
        "info_days": 30.0,
        "warning_days": 7.0,
        "info_hours": 24.0,
        "warning_hours": 4.0,
        "critical_hours": 1.0,
    },
    hysteresis={"info_days": 1.5, "warning_days": 2.0},
    traits=Trait.KEEPS_SEVERITY,
    opens_after=5.0,
    closes_after=20.0,
    one_incident_per_cluster=True,
    kubernetes="quota fills up",
    impact="When the quota is full, the cluster refuses every write.",
    runbook=_RUNBOOK,
    runbook_variants={UNCOMPACTED: (*_RUNBOOK, TURN_ON_COMPACTION)},
)
def quota_forecast(window: Window, limits: Limits) -> Iterator[Finding | BlindSpot]:
    """At its present growth the database will soon reach its quota.

    Signal:  the trend of the file size since it last shrank, and of the lowest size in use, over
             periods of 25 s to 12 h. A trend is extrapolated to four times its period, and to ten
             minutes if the growth is steady. With a history or a Prometheus, also the trend of the
             size in use over three and seven days, without its daily and weekly patterns.
    Source:  Maintenance.Status, etcd_server_quota_backend_bytes.
    Means:   The finding gives the time left as a range. It ends when the growth ends. It is a note
             until the growth has lasted for a quarter of the time left. A trend of days is a note
             from 30 days ahead and a warning from seven, and ends up to three days after the
             growth.
    Not:     a saw-tooth of compactions and defragmentations, whose lowest size does not rise; a
             burst that is over; growth within the peaks of earlier days, such as a nightly batch.
    """
    findings = [f for m in window.evaluable_members if (f := _forecast_finding(window, m, limits))]
    candidates = (*merge_findings(window, findings), *_slow_growth_finding(window, limits))
    if candidates:
        yield max(candidates, key=lambda finding: finding.severity)
    if problem := baseline(window).problem:
        reason = f"The past weeks cannot be read, so slow changes may go unnoticed: {problem}"
        yield BlindSpot(BASELINE.read_by, CLUSTER, reason, hides=("disk-slower", "quota-forecast"))


def _slow_growth_finding(window: Window, limits: Limits) -> Iterator[Finding]:
    forecasts = {m: f for m in window.evaluable_members if (f := forecast_by_days(window, m))}
    if not forecasts:
        return
    member, forecast = min(forecasts.items(), key=lambda item: item[1].likely)
    warning_seconds = limits["warning_days"] * DAY_SECONDS
    if forecast.likely > max(limits["info_days"] * DAY_SECONDS, warning_seconds):
        return
    size, quota = (window.number(member, signal) or 0.0 for signal in (DB_BYTES, QUOTA_BYTES))
    growth = f", growing by {mib(forecast.rate * DAY_SECONDS)} a day"
    grower = counts.grower if (counts := keyspace_digest(window)) else None
    if grower and grower.rate >= MAIN_GROWER_RATIO * forecast.rate:
        growth = f"; {grower.name} grow by {mib(grower.rate * DAY_SECONDS)} a day"
    yield Finding(
        CLUSTER,
        Severity.WARNING if forecast.likely <= warning_seconds else Severity.INFO,
        f"The database will reach its quota in about {rough_duration(forecast.likely)}"
        f" ({moment(window.now + forecast.likely, UTC):%Y-%m-%d}){_UNLESS_IT_ENDS}:"
        f" {mib(size)} of {mib(quota)}{growth}{_history_suffix(window, member)}",
        (
            _time_left_evidence(forecast, warning_seconds, BASELINE.source, member),
            window.evidence(member, DB_BYTES, size, limit=quota),
            *top_resource_evidence(window),
        ),
        confidence=0.8,
        variant=runbook_variant(window, member),
    )


def _time_left_evidence(
    forecast: QuotaForecast, threshold: float, source: str, member: str
) -> Evidence:
    says = (
        f"{rough_duration(forecast.soonest)} at the earliest, {rough_duration(forecast.latest)} at"
        f" the latest, by the trend of the last {rough_duration(forecast.looked_back)}"
    )
    seconds = round(forecast.likely)
    return Evidence("quota_full_in", seconds, "s", threshold, source, member, says=says)


def _forecast_finding(window: Window, member: str, limits: Limits) -> Finding | None:
    quota = window.number(member, QUOTA_BYTES)
    size = window.number(member, DB_BYTES)
    forecast = forecast_by_hours(window, member)
    if not (quota and size and forecast) or forecast.likely > limits["info_hours"] * HOUR_SECONDS:
        return None
    thresholds_crossed = sum(
        forecast.likely < limits[f"{name}_hours"] * HOUR_SECONDS for name in ("warning", "critical")
    )
    in_use = window.number(member, DB_IN_USE_BYTES)
    return Finding(
        Subject.member(member),
        Severity.INFO if forecast.tentative else Severity(Severity.INFO + thresholds_crossed),
        f"The database of {window.label(member)} will reach its quota in"
        f" {_format_time_left(forecast)}"
        f" ({moment(window.now + forecast.likely, UTC):%H:%M} UTC){_UNLESS_IT_ENDS}: {mib(size)} of"
        f" {mib(quota)}, growing by"
        f" {mib(forecast.rate * HOUR_SECONDS)}/h{_history_suffix(window, member)}",
        without_none(
            _time_left_evidence(
                forecast, limits["warning_hours"] * HOUR_SECONDS, DB_BYTES.source, member
            ),
            window.evidence(member, DB_BYTES, round(forecast.rate, 1), name="db_growth_per_second"),
            window.evidence(member, DB_BYTES, size, limit=quota),
            window.evidence(member, DB_IN_USE_BYTES, in_use) if in_use is not None else None,
            *top_resource_evidence(window),
        ),
        ruled_out=(RuledOut("db-fragmented", "the data in use grows as well, not only the file"),)
        if in_use is not None and in_use > 0.5 * size
        else (),
        confidence=0.85 if forecast.latest < 3 * forecast.soonest else 0.7,
        variant=runbook_variant(window, member),
    )


def _history_suffix(window: Window, member: str) -> str:
    return f"; {history}" if (history := describe_history(window, member)) else ""


def _format_time_left(forecast: QuotaForecast) -> str:
    soonest, latest = rough_duration(forecast.soonest), rough_duration(forecast.latest)
    return f"about {soonest}" if soonest == latest else f"{soonest} to {latest}"
