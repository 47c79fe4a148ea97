"""Detects event floods, orphaned keys, large objects and growth from the keyspace counts."""

from collections.abc import Iterator
from itertools import pairwise
from statistics import median

from etcdscope.core.detect.causality import UNLIMITED_SECONDS, on_same_subject
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts.keyspace import (
    HOUR_SECONDS,
    MIN_SPAN_RATIO,
    Digest,
    counted_at,
    keyspace_digest,
)
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import DB_BYTES, QUOTA_BYTES, REGISTRY
from etcdscope.model.text.formatting import mib, rough_duration
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import EVENTS, MAX_REQUEST_BYTES, OTHER, Cell, KeyspaceCount

MIB = 2.0**20
# Keys are usually counted once an hour, so a finding cannot flap and may close at once.
CLOSE_AFTER_SECONDS = 1.0


def _count_evidence(
    name: str, value: float, unit: str, limit: float | None, description: str = ""
) -> Evidence:
    return Evidence(name, value, unit, limit, REGISTRY.source, says=description)


# --- events --------------------------------------------------------------------------------------


@detector(
    "events-flood",
    needs=(REGISTRY,),
    # Events expire after an hour. A cluster of a thousand nodes has tens of thousands, and a CI
    # cluster always has more. The count is therefore compared with the cluster's own baseline,
    # unless events make up half of the data.
    limits={
        "keys": 20_000,
        "share": 0.5,
        "share_unusual": 0.2,  # share of the data that suffices if the count is unusually high
        "times_usual": 3.0,  # multiple of the baseline from which the count is unusually high
    },
    hysteresis={"keys": 0.9, "share": 0.9, "share_unusual": 0.9, "times_usual": 0.9},
    closes_after=CLOSE_AFTER_SECONDS,
    explains=(on_same_subject("registry-growing", before=UNLIMITED_SECONDS),),
    impact="Events can use up space, writes and watch traffic. Listing them can be slow.",
    runbook=(
        Step("Find the source.", "kubectl get events -A --sort-by=.lastTimestamp | tail -50"),
        Step("Fix the source: a crash loop, failing probes, a noisy controller."),
        Step("Give events a separate etcd.", "kube-apiserver --etcd-servers-overrides=…"),
    ),
)
def events_flood(window: Window, limits: Limits) -> Iterator[Finding]:
    """Kubernetes events fill the database.

    Signal:  the number and size of events compared with all keys and with their usual number.
    Source:  registry (keys are counted every hour, and their values read once a day).
    Means:   Events expire after an hour, so the flood is recent or still goes on.
    Not:     a busy cluster, which always has as many events.
    """
    counts = keyspace_digest(window)
    events = counts.rows.get(EVENTS) if counts else None
    if counts is None or events is None or not counts.kubernetes or events.keys < limits["keys"]:
        return
    share, baseline = events.bytes / (counts.total.bytes or 1), _baseline_event_count(counts)
    unusual = baseline is not None and events.keys >= limits["times_usual"] * baseline
    dominates = share >= limits["share"]
    if not dominates and not (unusual and share >= limits["share_unusual"]):
        return
    comparison = (
        f", {events.keys / baseline:.0f} times the usual number" if unusual and baseline else ""
    )
    yield Finding(
        Subject("resource", EVENTS),
        Severity.WARNING if dominates else Severity.INFO,
        f"{events.keys} events take {share:.0%} of the live data ({mib(events.bytes)}){comparison}"
        f"{_namespace_suffix(counts.last, EVENTS)} ({counted_at(window, counts.last)})",
        without_none(
            _count_evidence("event_keys", events.keys, "count", limits["keys"]),
            _count_evidence("event_share", round(share, 3), "ratio", limits["share"]),
            _count_evidence("usual_event_keys", baseline, "count", None)
            if baseline is not None
            else None,
        ),
        ruled_out=(RuledOut("leases-piling", "the keys exist, not only their leases"),),
        confidence=0.95 if unusual or baseline is None else 0.85,
    )


def _baseline_event_count(counts: Digest) -> float | None:
    """Return the median number of events in earlier counts, None if there are fewer than three."""
    before = [rows[EVENTS].keys if EVENTS in rows else 0 for _, rows in counts.before]
    return median(before) if len(before) >= 3 else None


def _namespace_suffix(last: KeyspaceCount, resource: str) -> str:
    """Return a summary suffix that names the namespace with at least half of a resource's bytes."""
    cells = [c for c in last.cells if c.resource == resource and c.namespace]
    largest = max(cells, key=lambda c: c.bytes, default=None)
    total_bytes = sum(c.bytes for c in cells)
    if largest is None or largest.namespace == OTHER or largest.bytes < 0.5 * total_bytes:
        return ""
    return f", {largest.bytes / total_bytes:.0%} in namespace {largest.namespace}"


# --- orphans -------------------------------------------------------------------------------------


@detector(
    "keys-orphaned",
    needs=(REGISTRY,),
    limits={"keys": 10_000, "bytes": 100 * MIB},
    closes_after=CLOSE_AFTER_SECONDS,
    impact="They use up space for ever, since no API shows or deletes them. If somebody creates the"
    " definition again, they reappear.",
    runbook=(
        remedy(Procedure.SAVE_SNAPSHOT, "Save a snapshot first."),
        Step(
            "Create the CustomResourceDefinition again, delete the objects through the API, then"
            " the definition."
        ),
        Step("Delete raw keys only as a last resort: controllers do not notice."),
    ),
)
def keys_orphaned(window: Window, limits: Limits) -> Iterator[Finding]:
    """Custom resources are left in etcd whose definition was deleted.

    Signal:  keys under /registry/GROUP/PLURAL without PLURAL.GROUP among the
             CustomResourceDefinitions, at one revision.
    Source:  registry (keys are counted every hour, and their values read once a day).
    Means:   Somebody removed the definition's finalizer by hand, or restored the objects without
             their definition.
    Not:     objects of an aggregated API server, whose group is served and has no definitions at
             all.
    """
    counts = keyspace_digest(window)
    if counts is None or not counts.kubernetes:
        return
    for orphan in counts.last.orphans or ():
        is_large = orphan.keys >= limits["keys"] or orphan.bytes >= limits["bytes"]
        yield Finding(
            Subject("resource", orphan.resource),
            Severity.WARNING if is_large else Severity.INFO,
            f"{orphan.keys} keys of {orphan.resource} ({mib(orphan.bytes)}) have no"
            f" CustomResourceDefinition ({counted_at(window, counts.last, of_objects=True)})",
            (
                _count_evidence("orphaned_keys", orphan.keys, "count", limits["keys"]),
                _count_evidence("orphaned_bytes", orphan.bytes, "B", limits["bytes"]),
            ),
            confidence=0.9,
        )


# --- large objects -------------------------------------------------------------------------------


@detector(
    "objects-giant",
    needs=(REGISTRY,),
    # etcd refuses requests over 1.5 MiB by default. From 90 % of it, the next change may be
    # refused. 1 MiB is Kubernetes' own limit for Secrets and ConfigMaps.
    limits={
        "warning": round(0.9 * MAX_REQUEST_BYTES),
        "info": 2**20,
        "share": 0.5,
        "share_from": 100 * MIB,  # minimum total bytes for "share" to apply
    },
    closes_after=CLOSE_AFTER_SECONDS,
    impact="etcd may refuse the next change of such an object (etcdserver: request is too large)."
    " Every list and watch transfers it whole.",
    runbook=(
        Step("List the largest objects.", "etcdscope registry --endpoints {endpoints}"),
        Step("Split the object, or keep less in it; for Helm: --history-max."),
    ),
)
def objects_giant(window: Window, limits: Limits) -> Iterator[Finding]:
    """A few objects are very large: near etcd's limit, or most of the database.

    Signal:  the size of the largest values; the share of the twenty largest.
    Source:  registry (keys are counted every hour, and their values read once a day).
    Means:   etcd may refuse the next change of such an object. etcdscope does not see whether
             --max-request-bytes changes the limit.
    """
    counts = keyspace_digest(window)
    if counts is None or not counts.kubernetes or not counts.last.largest:
        return
    last, total = counts.last, counts.total.bytes
    largest = last.largest[0]
    oversized = [key for key in last.largest if key.value_bytes > limits["info"]]
    share = sum(key.value_bytes for key in last.largest) / total if total else 0.0
    dominates = share >= limits["share"] and total >= limits["share_from"]
    if not oversized and not dominates:
        return
    examples = ", ".join(f"{k.key} ({k.value_bytes / MIB:.2f} MiB)" for k in last.largest[:3])
    summary = (
        f"{len(oversized)} object{'s are' if len(oversized) > 1 else ' is'} larger than 1 MiB"
        if oversized
        else f"{len(last.largest)} objects hold {share:.0%} of the live data"
    )
    yield Finding(
        CLUSTER,
        Severity.WARNING if largest.value_bytes > limits["warning"] else Severity.INFO,
        f"{summary} ({counted_at(window, last, of_objects=True)}): {examples}",
        (
            _count_evidence(
                "largest_value", largest.value_bytes, "B", limits["warning"], largest.key
            ),
            _count_evidence("share_of_largest", round(share, 3), "ratio", limits["share"]),
        ),
        confidence=0.95,
    )


# --- growth --------------------------------------------------------------------------------------


@detector(
    "registry-growing",
    needs=(REGISTRY,),
    # Six hours distinguish steady growth from a rollout. Growth of 20 % and 32 MiB is
    # informational. It is a warning if it fills the quota within three days, which could be over a
    # weekend.
    limits={"hours": 6.0, "share": 0.2, "bytes": 32 * MIB, "days": 3.0},
    closes_after=CLOSE_AFTER_SECONDS,
    impact="The database grows. When the quota is full, the cluster refuses every write.",
    runbook=(
        Step("See what grows, on the agent's host.", "etcdscope registry diff 24h now"),
        Step("Find out who creates these objects and never deletes them."),
    ),
)
def registry_growing(window: Window, limits: Limits) -> Iterator[Finding]:
    """One kind of object grows steadily.

    Signal:  live bytes of each resource over six hours and more, with an increase at every count.
    Source:  registry (a key-space count every hour), etcd_server_quota_backend_bytes.
    Means:   Something creates objects, and nothing deletes them.
    """
    counts = keyspace_digest(window)
    earlier_counts = (
        counts.earlier(limits["hours"] * HOUR_SECONDS * MIN_SPAN_RATIO) if counts else ()
    )
    if counts is None or not counts.kubernetes or not earlier_counts:
        return
    (first_count_at, before), min_bytes = earlier_counts[0], limits["bytes"]
    for resource, after in counts.rows.items():
        if after.bytes < min_bytes:
            continue
        row = before.get(resource, Cell(after.prefix, resource))
        gained = after.bytes - row.bytes
        if gained < min_bytes or gained < limits["share"] * row.bytes:
            continue
        sizes = [rows[resource].bytes if resource in rows else 0 for _, rows in earlier_counts]
        if len(sizes) >= 3 and all(b > a for a, b in pairwise([*sizes, after.bytes])):
            yield _growth_finding(
                window, counts.last, row, after, counts.last.at - first_count_at, limits
            )


def _growth_finding(
    window: Window, last: KeyspaceCount, before: Cell, after: Cell, seconds: float, limits: Limits
) -> Finding:
    gained = after.bytes - before.bytes
    rate = gained / seconds
    free_bytes = _free_quota_bytes(window)
    days = free_bytes / rate / 86400.0 if free_bytes is not None else None
    is_urgent = days is not None and days < limits["days"]
    suffix = f"; the quota is full in {days:.1f} days at this rate" if days and is_urgent else ""
    return Finding(
        Subject("resource", after.resource),
        Severity.WARNING if is_urgent else Severity.INFO,
        f"{after.resource} grew by {mib(gained)} and {after.keys - before.keys} keys in"
        f" {rough_duration(seconds)}, to"
        f" {mib(after.bytes)}{_namespace_suffix(last, after.resource)}"
        f" ({counted_at(window, last)}){suffix}",
        without_none(
            _count_evidence("resource_grew", gained, "B", limits["bytes"], after.resource),
            _count_evidence("resource_bytes", after.bytes, "B", None),
            _count_evidence("quota_left", free_bytes, "B", None)
            if free_bytes is not None
            else None,
        ),
        confidence=0.85,
    )


def _free_quota_bytes(window: Window) -> float | None:
    """Return the free quota of the fullest member."""
    free_bytes = [
        quota - size
        for m in window.members
        if (quota := window.number(m.id, QUOTA_BYTES)) and (size := window.number(m.id, DB_BYTES))
    ]
    return min(free_bytes, default=None)
