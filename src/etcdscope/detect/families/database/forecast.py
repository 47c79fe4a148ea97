"""Forecasts when the database will reach its quota."""

from collections.abc import Iterator
from datetime import UTC

from etcdscope.detect.detector import detector, without_none
from etcdscope.detect.facts.database import member_quota_forecast, merge_findings
from etcdscope.detect.facts.keyspace import top_resource_evidence
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import (
    COMPACT_REVISION,
    CURRENT_REVISION,
    DB_BYTES,
    DB_IN_USE_BYTES,
    KEYS,
    QUOTA_BYTES,
)
from etcdscope.model.text.formatting import mib, moment, rough_duration
from etcdscope.model.timeseries.trend import QuotaForecast
from etcdscope.model.timeseries.window import Window

HOUR_SECONDS = 3600.0
# Above this many revisions per live key, the database consists mostly of history.
MOSTLY_HISTORY_REVISIONS_PER_KEY = 5.0


@detector(
    "quota-forecast",
    needs=(DB_BYTES, QUOTA_BYTES),
    # An operator may need up to four hours to respond. Less than one hour left is an emergency.
    limits={"info_hours": 24.0, "warning_hours": 4.0, "critical_hours": 1.0},
    opens_after=5.0,
    closes_after=20.0,
    one_incident_per_cluster=True,
    kubernetes="quota fills up",
    impact="Writes still work. When the quota is full, the cluster refuses every write.",
    runbook=(
        Step(
            "Find out what grows: count the keys of a prefix without reading them.",
            "etcdctl --endpoints {endpoint} get PREFIX --prefix --count-only -w fields",
        ),
        Step(
            "In Kubernetes, the API server counts its objects.",
            "kubectl get --raw /metrics | grep -E '^apiserver_(storage|resource)_objects' | sort"
            " -gk2 | tail",
        ),
        remedy(Procedure.SHRINK),
        Step("Raise the quota on all members, to 8 GiB at most: --quota-backend-bytes."),
    ),
)
def quota_forecast(window: Window, limits: Limits) -> Iterator[Finding]:
    """At its present growth the database will soon reach its quota.

    Signal:  the trend of the file size since it last shrank, and of the lowest size in use, over
             periods of 25 s to 12 h. A trend is extrapolated to four times its period, and to ten
             minutes if the growth is steady.
    Source:  Maintenance.Status, etcd_server_quota_backend_bytes.
    Means:   The finding gives the time left as a range. It ends when the growth ends. It is a note
             until the growth has lasted for a quarter of the time left.
    Not:     a saw-tooth of compactions and defragmentations, whose lowest size does not rise; a
             burst that is over; writes that fit into free pages.
    """
    findings = [f for m in window.evaluable_members if (f := _forecast_finding(window, m, limits))]
    yield from merge_findings(window, findings)


def _forecast_finding(window: Window, member: str, limits: Limits) -> Finding | None:
    quota = window.number(member, QUOTA_BYTES)
    size = window.number(member, DB_BYTES)
    forecast = member_quota_forecast(window, member)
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
        f" ({moment(window.now + forecast.likely, UTC):%H:%M} UTC): {mib(size)} of"
        f" {mib(quota)}, growing by"
        f" {mib(forecast.rate * HOUR_SECONDS)}/h{_history_suffix(window, member)}",
        without_none(
            Evidence(
                "quota_full_in",
                round(forecast.likely),
                "s",
                limits["warning_hours"] * HOUR_SECONDS,
                DB_BYTES.source,
                member,
                says=f"{rough_duration(forecast.soonest)} at the earliest,"
                f" {rough_duration(forecast.latest)}"
                " at the"
                f" latest, by the trend of the last {rough_duration(forecast.looked_back)}",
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
    )


def _history_suffix(window: Window, member: str) -> str:
    """Return a summary suffix if uncompacted history makes up most of the database."""
    revision = window.number(member, CURRENT_REVISION)
    compacted = window.number(member, COMPACT_REVISION)
    keys = window.number(member, KEYS)
    if revision is None or compacted is None or not keys:
        return ""
    retained = revision - max(compacted, 0.0)
    if retained > MOSTLY_HISTORY_REVISIONS_PER_KEY * keys:
        return f"; mostly history, {retained:.0f} uncompacted revisions of {keys:.0f} keys"
    return ""


def _format_time_left(forecast: QuotaForecast) -> str:
    soonest, latest = rough_duration(forecast.soonest), rough_duration(forecast.latest)
    return f"about {soonest}" if soonest == latest else f"{soonest} to {latest}"
