"""What fills the database, by counts of its keys: events, orphans, large objects, growth."""

from collections.abc import Iterator
from itertools import pairwise
from statistics import median

from etcdscope.detect.causality import EVER, same
from etcdscope.detect.detector import detector, present
from etcdscope.detect.facts.keyspace import HOUR, NEARLY, Digest, digest
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.formatting import mib, roughly
from etcdscope.model.incident import Step
from etcdscope.model.keyspace import EVENTS, REQUEST_LIMIT, Cell, KeyspaceCount
from etcdscope.model.remedy import Procedure, remedy
from etcdscope.model.signal import DB_BYTES, QUOTA_BYTES, REGISTRY
from etcdscope.model.window import Window

MIB = 2.0**20
# Keys are counted once an hour, so seconds do not matter.
CLOSES_AFTER = 1.0


def _counted(name: str, value: float, unit: str, limit: float | None, says: str = "") -> Evidence:
    return Evidence(name, value, unit, limit, REGISTRY.source, says=says)


# --- events --------------------------------------------------------------------------------------


@detector(
    "events-flood",
    needs=(REGISTRY,),
    # Events expire after an hour. A cluster of a thousand nodes has some ten thousand, a CI cluster
    # always has more: so their usual number counts, unless events are half of the database.
    limits={"keys": 20_000, "share": 0.5, "share_unusual": 0.2, "times_usual": 3.0},
    eases={"keys": 0.9, "share": 0.9, "share_unusual": 0.9, "times_usual": 0.9},
    closes_after=CLOSES_AFTER,
    explains=(same("registry-growing", before=EVER),),
    impact="Events use up space, writes and watch traffic. Listing them is slow.",
    runbook=(
        Step("Find the source.", "kubectl get events -A --sort-by=.lastTimestamp | tail -50"),
        Step("Fix the source: a crash loop, failing probes, a noisy controller."),
        Step("Give events a separate etcd.", "kube-apiserver --etcd-servers-overrides=…"),
    ),
)
def events_flood(window: Window, limits: Limits) -> Iterator[Finding]:
    """Kubernetes events fill the database.

    Signal:  the number and size of events compared with all keys and with their usual number.
    Source:  registry (a key-space count every hour).
    Means:   Events expire after an hour, so the flood is recent or still goes on.
    Not:     a busy cluster, which always has as many events.
    """
    seen = digest(window)
    events = seen.rows.get(EVENTS) if seen else None
    if seen is None or events is None or not seen.kubernetes or events.keys < limits["keys"]:
        return
    share, usual = events.bytes / (seen.total.bytes or 1), _usual(seen)
    unusual = usual is not None and events.keys >= limits["times_usual"] * usual
    half = share >= limits["share"]
    if not half and not (unusual and share >= limits["share_unusual"]):
        return
    times = f", {events.keys / usual:.0f} times the usual number" if unusual and usual else ""
    yield Finding(
        Subject("resource", EVENTS),
        Severity.WARNING if half else Severity.INFO,
        f"{events.keys} events take {share:.0%} of the live data ({mib(events.bytes)}){times}"
        f"{_mostly_in(seen.last, EVENTS)}",
        present(
            _counted("event_keys", events.keys, "count", limits["keys"]),
            _counted("event_share", round(share, 3), "ratio", limits["share"]),
            _counted("usual_event_keys", usual, "count", None) if usual is not None else None,
        ),
        ruled_out=(RuledOut("leases-piling", "the keys exist, not only their leases"),),
        confidence=0.95 if unusual or usual is None else 0.85,
    )


def _usual(seen: Digest) -> float | None:
    """Return the median number of events in earlier counts, None if there are fewer than three."""
    before = [rows[EVENTS].keys if EVENTS in rows else 0 for _, rows in seen.before]
    return median(before) if len(before) >= 3 else None


def _mostly_in(last: KeyspaceCount, resource: str) -> str:
    """Return the namespace that holds at least half of a resource."""
    cells = [c for c in last.cells if c.resource == resource and c.namespace]
    most = max(cells, key=lambda c: c.bytes, default=None)
    whole = sum(c.bytes for c in cells)
    if most is None or most.bytes < 0.5 * whole:
        return ""
    return f", {most.bytes / whole:.0%} in namespace {most.namespace}"


# --- orphans -------------------------------------------------------------------------------------


@detector(
    "keys-orphaned",
    needs=(REGISTRY,),
    limits={"keys": 10_000, "bytes": 100 * MIB},
    closes_after=CLOSES_AFTER,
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
    Source:  registry (a key-space count every hour).
    Means:   Somebody removed the definition's finalizer by hand, or restored the objects without
             their definition.
    Not:     objects of an aggregated API server, whose group is served and has no definitions at
             all.
    """
    seen = digest(window)
    for orphan in (seen.last.orphans if seen and seen.kubernetes else None) or ():
        many = orphan.keys >= limits["keys"] or orphan.bytes >= limits["bytes"]
        yield Finding(
            Subject("resource", orphan.resource),
            Severity.WARNING if many else Severity.INFO,
            f"{orphan.keys} keys of {orphan.resource} ({mib(orphan.bytes)}) have no"
            " CustomResourceDefinition",
            (
                _counted("orphaned_keys", orphan.keys, "count", limits["keys"]),
                _counted("orphaned_bytes", orphan.bytes, "B", limits["bytes"]),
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
        "warning": round(0.9 * REQUEST_LIMIT),
        "info": 2**20,
        "share": 0.5,
        "share_from": 100 * MIB,
    },
    closes_after=CLOSES_AFTER,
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
    Source:  registry (a key-space count every hour).
    Means:   etcd may refuse the next change of such an object. etcdscope does not see whether
             --max-request-bytes changes the limit.
    """
    seen = digest(window)
    if seen is None or not seen.last.largest:
        return
    last, total = seen.last, seen.total.bytes
    first = last.largest[0]
    near = [key for key in last.largest if key.value_bytes > limits["info"]]
    share = sum(key.value_bytes for key in last.largest) / total if total else 0.0
    heavy = share >= limits["share"] and total >= limits["share_from"]
    if not near and not heavy:
        return
    named = ", ".join(f"{k.key} ({k.value_bytes / MIB:.2f} MiB)" for k in last.largest[:3])
    what = (
        f"{len(near)} object{'s are' if len(near) > 1 else ' is'} larger than 1 MiB"
        if near
        else f"{len(last.largest)} objects hold {share:.0%} of the live data"
    )
    yield Finding(
        CLUSTER,
        Severity.WARNING if first.value_bytes > limits["warning"] else Severity.INFO,
        f"{what}: {named}",
        (
            _counted("largest_value", first.value_bytes, "B", limits["warning"], first.key),
            _counted("share_of_largest", round(share, 3), "ratio", limits["share"]),
        ),
        confidence=0.95,
    )


# --- growth --------------------------------------------------------------------------------------


@detector(
    "registry-growing",
    needs=(REGISTRY,),
    # Six hours separate growth from a roll-out. A fifth more and 32 MiB are info; a resource that
    # will fill the quota within three days must not wait until after the weekend.
    limits={"hours": 6.0, "share": 0.2, "bytes": 32 * MIB, "days": 3.0},
    closes_after=CLOSES_AFTER,
    impact="The database grows. When the quota is full, the cluster refuses every write.",
    runbook=(
        Step("See what grows.", "etcdscope registry diff 24h now --data-dir DIR"),
        Step("Find out who creates these objects and never deletes them."),
    ),
)
def registry_growing(window: Window, limits: Limits) -> Iterator[Finding]:
    """One kind of object grows steadily.

    Signal:  live bytes of each resource over six hours and more, with an increase at every count.
    Source:  registry (a key-space count every hour), etcd_server_quota_backend_bytes.
    Means:   Something creates objects, and nothing deletes them.
    """
    seen = digest(window)
    span = seen.earlier(limits["hours"] * HOUR * NEARLY) if seen else ()
    if seen is None or not span:
        return
    (began, before), least = span[0], limits["bytes"]
    for resource, after in seen.rows.items():
        if after.bytes < least:
            continue
        row = before.get(resource, Cell(after.prefix, resource))
        gained = after.bytes - row.bytes
        if gained < least or gained < limits["share"] * row.bytes:
            continue
        sizes = [rows[resource].bytes if resource in rows else 0 for _, rows in span]
        if len(sizes) >= 3 and all(b > a for a, b in pairwise([*sizes, after.bytes])):
            yield _growing(window, seen.last, row, after, seen.last.at - began, limits)


def _growing(
    window: Window, last: KeyspaceCount, before: Cell, after: Cell, seconds: float, limits: Limits
) -> Finding:
    gained = after.bytes - before.bytes
    rate = gained / seconds
    left = _quota_left(window)
    days = left / rate / 86400.0 if left is not None else None
    soon = days is not None and days < limits["days"]
    fills = f"; the quota is full in {days:.1f} days at this rate" if days and soon else ""
    return Finding(
        Subject("resource", after.resource),
        Severity.WARNING if soon else Severity.INFO,
        f"{after.resource} grew by {mib(gained)} and {after.keys - before.keys} keys in"
        f" {roughly(seconds)}, to {mib(after.bytes)}{_mostly_in(last, after.resource)}{fills}",
        present(
            _counted("resource_grew", gained, "B", limits["bytes"], after.resource),
            _counted("resource_bytes", after.bytes, "B", None),
            _counted("quota_left", left, "B", None) if left is not None else None,
        ),
        confidence=0.85,
    )


def _quota_left(window: Window) -> float | None:
    """Return the free quota of the fullest member."""
    left = [
        quota - size
        for m in window.members
        if (quota := window.number(m.id, QUOTA_BYTES)) and (size := window.number(m.id, DB_BYTES))
    ]
    return min(left, default=None)
