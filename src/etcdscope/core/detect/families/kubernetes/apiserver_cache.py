"""Detects API servers whose watch cache, database size or object counts do not match etcd."""

from collections.abc import Iterator, Sequence
from math import inf

from etcdscope.core.detect.causality import on_any_subject
from etcdscope.core.detect.detector import detector
from etcdscope.core.detect.facts.apiservers import (
    APISERVER_LOOKBACK_SECONDS,
    apiserver_subject,
    is_single_process,
    seconds_since_etcd_failure,
)
from etcdscope.core.detect.facts.kubernetes_use import kubernetes_use
from etcdscope.core.detect.facts.liveness import responds
from etcdscope.core.detect.facts.nodes import apiserver_name, apiservers, pods
from etcdscope.core.detect.inquiry import DIAGNOSIS_SECONDS, Inquiry
from etcdscope.core.detect.status.members import status
from etcdscope.core.detect.traits import Trait
from etcdscope.model.finding import Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.signal import DB_BYTES, REVISION
from etcdscope.model.signal_kubernetes import (
    APISERVER_CACHE_CHECKS,
    APISERVER_CACHE_READS,
    APISERVER_CACHE_REVISION,
    APISERVER_CACHE_WAIT,
    APISERVER_DB_BYTES,
    APISERVER_OBJECTS,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import join_with_and, mib
from etcdscope.model.timeseries.measurements import Measurements, Quantile
from etcdscope.model.timeseries.window import Sample, Window
from etcdscope.model.values.kubernetes import APISERVER, KubernetesUse

# API servers refresh the size every 30 s; a defragmentation can halve it in between.
MAX_SIZE_RATIO = 2.0
SIZE_TOLERANCE_BYTES = 64 * 2.0**20
# API servers count their objects once a minute, so their counts differ for a while after a mass
# deletion. If they use the same etcd, their revisions stay close even then.
MIN_OBJECT_COUNT_RATIO, MIN_MISSING_OBJECTS = 2.0, 3.0
MIN_REVISION_GAP_RATIO = 0.1
# The longest time between two object counts: one minute, plus a jitter of up to 120 %.
MAX_COUNT_INTERVAL_SECONDS = 135.0
# A read waits up to 3 s for the cache (blockTimeout in the cacher), then falls back to etcd.
SLOW_CACHE_WAIT_SECONDS = 2.0
_MIN_READS = 10.0
# After an API server has lost etcd, its counts of objects can be 0 for this long.
RECOUNT_SECONDS = 150.0


def cached_revision(window: Window, endpoint: str, scrapes_ago: int = 0) -> Sample | None:
    """Return the highest revision in the API server's watch caches, by default the latest value.

    Resources in a separate etcd (--etcd-servers-overrides) are skipped, because their revisions are
    unrelated.
    """
    overridden = _overridden_resources(window)
    highest: Sample | None = None
    for key in window.keys(endpoint, APISERVER_CACHE_REVISION):
        group, _, resource = key.rpartition("/")
        points = window.samples(endpoint, APISERVER_CACHE_REVISION, key)
        if (group, resource) in overridden or len(points) <= scrapes_ago:
            continue
        point = points[-1 - scrapes_ago]
        if highest is None or point.value > highest.value:
            highest = point
    return highest if highest and highest.at > window.now - 60.0 else None


def _overridden_resources(window: Window) -> frozenset[tuple[str, str]]:
    resources: set[tuple[str, str]] = set()
    for pod in pods(window, APISERVER):
        for override in pod.etcd_overrides:
            group, _, resource = override.rpartition("/")
            resources |= {(group, resource), ("events.k8s.io", resource)}
    return frozenset(resources)


def _awaits_revisions(inquiry: Inquiry) -> Iterator[float]:
    window = inquiry.window
    voters = (voter.id for voter in window.voters if status(window, voter.id).responds)
    revision = max((n for m in voters for n in window.numbers(m, REVISION, over=inf)), default=inf)
    # The next polls of the members show whether they were only read earlier than the cache.
    cached = (
        point.value
        for e in apiservers(window)
        if (point := cached_revision(window, e, scrapes_ago=1) or cached_revision(window, e))
    )
    if not inquiry.has_fault and any(one > revision for one in cached):
        yield inquiry.after(DIAGNOSIS_SECONDS)


@detector(
    "apiserver-view-differs",
    undecided=_awaits_revisions,
    depends_on=(SourceName.APISERVER,),
    closes_after=35.0,
    explained_by=(
        on_any_subject("cluster-id-mixed", "data-dir-empty", "revision-rewound", within=60),
    ),
    impact="Kubernetes and etcd dashboards disagree. Kubernetes may show objects that this etcd"
    " does not have.",
    runbook=(
        Step(
            "Check which etcd the API server uses.",
            "grep etcd-servers /etc/kubernetes/manifests/kube-apiserver.yaml",
        ),
        Step(
            "Check the members' sizes and revisions.",
            "etcdctl --endpoints {endpoints} endpoint status -w table",
        ),
        Step("If etcd was restored from a backup, restart the API server: its caches are stale."),
    ),
)
def apiserver_view_differs(window: Window, limits: Limits) -> Iterator[Finding]:
    """What an API server reports about etcd differs from what etcd reports.

    Signal:  a revision in its watch cache that no member has reached; far fewer objects than the
             other API servers have, at another revision; a database size that no member has;
             resources that it cannot count (-1).
    Source:  API server /metrics; Maintenance.Status of the members.
    Means:   The API server uses a different etcd from the monitored one, or this etcd was restored
             from a backup while the API server ran (critical). Counts fail where etcd does not
             answer the API server.
    Not:     an etcd that has no keys of Kubernetes, and that no API server is configured to use.
    """
    if kubernetes_use(window) == KubernetesUse.UNPROVEN:
        return
    for endpoint in apiservers(window):
        finding = (
            _revision_ahead_finding(window, endpoint)
            or _object_count_finding(window, endpoint)
            or _size_mismatch_finding(window, endpoint)
            or _failed_counts_finding(window, endpoint)
        )
        if finding:
            yield finding


def _revision_ahead_finding(window: Window, endpoint: str) -> Finding | None:
    revisions = _revisions_if_cache_ahead(window, endpoint)
    if revisions is None:
        return None
    subject, (cached, etcd_revision) = apiserver_subject(window, endpoint), revisions
    return Finding(
        subject,
        Severity.CRITICAL,
        f"API server {subject.name} has cached revision {cached:.0f},"
        f" but etcd is at {etcd_revision:.0f}:"
        " it uses another etcd, or etcd was restored",
        (window.evidence("", APISERVER_CACHE_REVISION, cached, limit=etcd_revision),),
        ruled_out=(RuledOut("a late reading", "etcd was read after the API server"),),
        confidence=0.9,
    )


def _object_count_finding(window: Window, endpoint: str) -> Finding | None:
    shortfalls = _object_shortfalls(window, endpoint)[:3]
    if not shortfalls:
        return None
    subject = apiserver_subject(window, endpoint)
    counts = join_with_and(
        f"{count:.0f} {key} (the others {others_min:.0f})" for key, count, others_min in shortfalls
    )
    return Finding(
        subject,
        Severity.CRITICAL,
        f"API server {subject.name} uses another etcd: it has {counts}",
        tuple(
            window.evidence("", APISERVER_OBJECTS, count, limit=others_min, says=key)
            for key, count, others_min in shortfalls
        ),
        ruled_out=(RuledOut("a mass deletion", "its revision differs too"),),
        confidence=0.95,
    )


def _size_mismatch_finding(window: Window, endpoint: str) -> Finding | None:
    size = _mismatched_db_size(window, endpoint)
    if not size:
        return None
    subject = apiserver_subject(window, endpoint)
    sizes = ", ".join(f"{window.label(m)} {mib(b)}" for m, b in _member_db_sizes(window).items())
    return Finding(
        subject,
        Severity.WARNING,
        f"API server {subject.name} reports a database of {mib(size)}, but the members have"
        f" {sizes}",
        (window.evidence("", APISERVER_DB_BYTES, size),),
        confidence=0.75,
    )


def _failed_counts_finding(window: Window, endpoint: str) -> Finding | None:
    uncounted = _uncounted_resources(window, endpoint)
    if not uncounted:
        return None
    subject = apiserver_subject(window, endpoint)
    return Finding(
        subject,
        Severity.WARNING,
        f"API server {subject.name} cannot count its objects in etcd: {', '.join(uncounted[:3])}"
        + (f" and {len(uncounted) - 3} more resources" if uncounted[3:] else ""),
        (window.evidence("", APISERVER_OBJECTS, -1.0, says=", ".join(uncounted[:6])),),
        confidence=0.7,
    )


def _revisions_if_cache_ahead(window: Window, endpoint: str) -> tuple[float, float] | None:
    """Return (cached revision, etcd's revision) if a quorum later reported a lower revision."""
    for cached in filter(None, (cached_revision(window, endpoint, ago) for ago in (0, 1))):
        later = [
            revision
            for m in window.voters
            if (revision := window.number(m.id, REVISION)) is not None
            if window.columns(m.id, REVISION).newest.at > cached.at and responds(window, m.id)
        ]
        if later and len(later) >= window.quorum:
            return (cached.value, max(later)) if cached.value > max(later) else None
    return None


def _object_shortfalls(window: Window, endpoint: str) -> list[tuple[str, float, float]]:
    """Return the resources for which this API server has far fewer objects than all others.

    Each row is (resource, this server's count, lowest count of the others). The list is empty if
    the revisions are so close that the API servers may use the same etcd.
    """
    others = [e for e in apiservers(window) if e != endpoint and window.keys(e, APISERVER_OBJECTS)]
    if not others or not _revision_diverges(window, endpoint, others):
        return []
    subject = apiserver_subject(window, endpoint)
    recent = window.persisted.record.during(window.now - RECOUNT_SECONDS)
    if any(one.affected == subject and one.stops_writes for one in recent):
        return []
    shortfalls = []
    for key in window.keys(endpoint, APISERVER_OBJECTS):
        count = window.number(endpoint, APISERVER_OBJECTS, key)
        other_counts = [window.number(e, APISERVER_OBJECTS, key) or 0.0 for e in others]
        threshold = max(
            (count or 0.0) * MIN_OBJECT_COUNT_RATIO, (count or 0.0) + MIN_MISSING_OBJECTS
        )
        if count is not None and count >= 0 and min(other_counts) >= threshold:
            shortfalls.append((key, count, min(other_counts)))
    shortfalls.sort(key=lambda row: (row[0] != "nodes", row[1] - row[2]))
    return shortfalls if len(shortfalls) > 1 else []


def _revision_diverges(window: Window, endpoint: str, others: Sequence[str]) -> bool:
    """Return whether the cached revision is far from those of the other API servers and etcd."""
    cached = cached_revision(window, endpoint)
    other_revisions = [p.value for e in others if (p := cached_revision(window, e))]
    other_revisions += [n for m in window.voters if (n := window.number(m.id, REVISION))]
    if cached is None or not other_revisions:
        return False
    revision = cached.value
    return all(
        abs(revision - other) > MIN_REVISION_GAP_RATIO * max(revision, other)
        for other in other_revisions
    )


def _member_db_sizes(window: Window) -> dict[str, float]:
    sizes = {m.id: window.number(m.id, DB_BYTES) for m in window.members}
    return {member: size for member, size in sizes.items() if size}


def _mismatched_db_size(window: Window, endpoint: str) -> float | None:
    """Return the API server's reported database size if it matched no member in two scrapes."""
    reported = window.numbers(
        endpoint, APISERVER_DB_BYTES, "etcd-0", over=APISERVER_LOOKBACK_SECONDS
    )
    if (
        len(reported) < 2
        or len(_member_db_sizes(window)) < len(window.members)
        or not window.members
    ):
        return None
    member_sizes = [
        n
        for m in window.members
        for n in window.numbers(m.id, DB_BYTES, over=APISERVER_LOOKBACK_SECONDS + 30.0)
        if n
    ]
    for size in reported[-2:]:
        if any(
            size <= actual * MAX_SIZE_RATIO and actual <= size * MAX_SIZE_RATIO
            for actual in member_sizes
        ):
            return None
        if all(abs(size - actual) < SIZE_TOLERANCE_BYTES for actual in member_sizes):
            return None
    return reported[-1]


def _uncounted_resources(window: Window, endpoint: str) -> list[str]:
    """Return the resources that the API server has failed to count at least twice in a row.

    After a single failure, the metric stays at -1 until the next attempt.
    """
    if seconds_since_etcd_failure(window, endpoint) < MAX_COUNT_INTERVAL_SECONDS:
        return []
    return [
        key
        for key in window.keys(endpoint, APISERVER_OBJECTS)
        if window.number(endpoint, APISERVER_OBJECTS, key) == -1
        and window.held_seconds(endpoint, APISERVER_OBJECTS, -1.0, key) > MAX_COUNT_INTERVAL_SECONDS
    ]


@detector(
    "watch-cache-lagging",
    depends_on=(SourceName.APISERVER,),
    traits=Trait.SYMPTOM,
    # If enabled, etcd's progress notifications arrive every 5 s. Twice that age counts as lag.
    limits={
        "seconds": 10.0,
        "fallback": 0.2,  # share of reads that bypass the cache and go to etcd
    },
    closes_after=35.0,
    impact="Reads can wait for the cache, or bypass it and multiply etcd's load. Controllers can"
    " act on old state.",
    runbook=(
        Step("Check this API server's CPU and memory. Restart it if the lag stays."),
        Step("Check whether etcd's own watchers lag; watchers-slow then reports them."),
    ),
)
def watch_cache_lagging(window: Window, limits: Limits) -> Iterator[Finding]:
    """An API server's watch cache lags behind etcd, or reads bypass it.

    Signal:  the age of the newest revision in its caches at two scrapes, measured from when etcd
             reached that revision; the share of consistent reads that fell back to etcd; how long
             reads wait for the cache; failed comparisons of cache and etcd.
    Source:  API server /metrics; Maintenance.Status.
    Means:   A slow watch stream, or an API server without CPU. Info if only the age shows it, since
             revisions of other users of this etcd never reach these caches.
    """
    endpoints = apiservers(window)
    lags = {e: _cache_lag_seconds(window, e) for e in endpoints}
    for endpoint in endpoints:
        if not is_single_process(window, endpoint):
            continue
        lag, fallback = lags[endpoint], _fallback_ratio(window, endpoint)
        measurements = Measurements(window, endpoint)
        wait_p99 = measurements.quantile(
            APISERVER_CACHE_WAIT, 0.99, over=APISERVER_LOOKBACK_SECONDS
        )
        failed_checks = measurements.increase(APISERVER_CACHE_CHECKS, "failure", over=300.0) or 0.0
        is_behind = lag is not None and lag > limits["seconds"]
        bypassed = fallback is not None and fallback > limits["fallback"]
        reads_wait = (
            isinstance(wait_p99, Quantile)
            and wait_p99.count >= _MIN_READS
            and wait_p99.value > SLOW_CACHE_WAIT_SECONDS
        )
        if not (is_behind or bypassed or failed_checks):
            continue
        lagging = [e for e, seconds in lags.items() if (seconds or 0.0) > limits["seconds"]]
        name = apiserver_name(window, endpoint)
        parts = (
            f"is {lag:.0f} s behind etcd" if is_behind else "",
            f"sends {fallback:.0%} of its consistent reads to etcd" if bypassed else "",
            "differs from etcd" if failed_checks else "",
        )
        yield Finding(
            Subject("apiserver", name),
            Severity.WARNING
            if bypassed or failed_checks or (is_behind and reads_wait)
            else Severity.INFO,
            f"The watch cache of API server {name} {' and '.join(p for p in parts if p)}",
            tuple(
                _cache_evidence(
                    lag, fallback, wait_p99.value if wait_p99 else None, failed_checks, limits
                )
            ),
            ruled_out=(RuledOut("watchers-slow", "the other API servers are up to date"),)
            if len(lagging) < len(endpoints) > 1
            else (),
            confidence=0.8,
        )


def _cache_evidence(
    lag: float | None,
    fallback: float | None,
    wait_p99: float | None,
    failed_checks: float,
    limits: Limits,
) -> Iterator[Evidence]:
    source = APISERVER_CACHE_REVISION.source
    if lag is not None:
        yield Evidence("watch_cache_age", round(lag, 1), "s", limits["seconds"], source)
    if fallback is not None:
        share = round(fallback, 3)
        yield Evidence("watch_cache_fallback", share, "ratio", limits["fallback"], source)
    if wait_p99 is not None:
        yield Evidence(
            "watch_cache_wait_p99", round(wait_p99, 3), "s", SLOW_CACHE_WAIT_SECONDS, source
        )
    if failed_checks:
        yield Evidence("watch_cache_checks_failed", failed_checks, "count", 0.0, source)


def _cache_lag_seconds(window: Window, endpoint: str) -> float | None:
    """Return the age of the newest cached revision, as the minimum over the last two scrapes."""
    ages = [
        _revision_age_seconds(window, point)
        for scrapes_ago in (0, 1)
        if (point := cached_revision(window, endpoint, scrapes_ago))
    ]
    known_ages = [age for age in ages if age is not None]
    return min(known_ages) if len(known_ages) == 2 else None


def _revision_age_seconds(window: Window, cached: Sample) -> float | None:
    """Return how long etcd had been past the cached revision when the cache was scraped."""
    max_age: float | None = None
    for member in window.voters:
        superseded_at: float | None = None
        for point in reversed(window.samples(member.id, REVISION)):
            if point.at > cached.at:
                continue
            if point.value <= cached.value:
                break
            superseded_at = point.at
        age = cached.at - superseded_at if superseded_at is not None else 0.0
        max_age = age if max_age is None else max(max_age, age)
    return max_age


def _fallback_ratio(window: Window, endpoint: str) -> float | None:
    bypassed, cached = (
        Measurements(window, endpoint).increase(
            APISERVER_CACHE_READS, key, over=APISERVER_LOOKBACK_SECONDS
        )
        or 0.0
        for key in ("true", "false")
    )
    return bypassed / (bypassed + cached) if bypassed + cached >= _MIN_READS else None
