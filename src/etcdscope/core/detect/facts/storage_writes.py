"""Whether API servers can write to etcd. Their /readyz only shows that they can read."""

from itertools import pairwise

from msgspec import Struct

from etcdscope.core.detect.facts.apiservers import APISERVER_SCRAPE_INTERVAL_SECONDS
from etcdscope.core.detect.facts.nodes import apiservers
from etcdscope.model.signal import Signal
from etcdscope.model.signal_kubernetes import (
    APISERVER_ETCD_ERRORS,
    APISERVER_ETCD_REQUESTS,
    APISERVER_REQUESTS,
    APISERVER_START,
    KUBE_RENEWALS,
    KUBERNETES,
)
from etcdscope.model.timeseries.window import Window, cached_per_window

# A write is evidence for this long, which allows for one lost scrape. No cluster is idle for so
# long: every kubelet and every API server renews a lease every 10 s.
WRITE_MAX_AGE_SECONDS = 2 * APISERVER_SCRAPE_INTERVAL_SECONDS + 5.0
# etcd accepts deletions even when its quota is exhausted.
_OPERATIONS = ("create", "update")


class StorageWrites(Struct, frozen=True):
    """The writes of an API server to etcd between two scrapes."""

    start: float
    end: float
    succeeded: float
    failed: float


@cached_per_window
def storage_writes(window: Window) -> tuple[StorageWrites, ...]:
    """Return the recent writes of all API servers, newest first."""
    intervals = (
        writes
        for endpoint in apiservers(window)
        for writes in writes_between_scrapes(window, endpoint)
    )
    return tuple(sorted(intervals, key=lambda writes: -writes.end))


@cached_per_window
def last_write(window: Window) -> float:
    """Return when etcdscope last saw that writes succeed; 0 if it has not."""
    renewals = pairwise(window.samples(KUBERNETES, KUBE_RENEWALS, over=2 * WRITE_MAX_AGE_SECONDS))
    renewed = [after.at for before, after in renewals if after.value > before.value]
    counted = [writes for writes in storage_writes(window) if writes.succeeded > writes.failed]
    # A single success may be a failure whose request the scrape has counted without its error.
    confirmed = counted if sum(writes.succeeded for writes in counted) > 1 else ()
    return max((*renewed, *(writes.end for writes in confirmed)), default=0.0)


def any_apiserver_writes(window: Window) -> bool:
    """Return whether the last scrape of any API server counted mostly successful writes."""
    newest = (
        writes for e in apiservers(window) for writes in writes_between_scrapes(window, e)[-1:]
    )
    return any(
        writes.succeeded > writes.failed and writes.end > window.now - WRITE_MAX_AGE_SECONDS
        for writes in newest
    )


def writes_since_success(window: Window) -> StorageWrites | None:
    """Return the sum of the writes that were counted after ``last_write``."""
    since = last_write(window)
    later = [writes for writes in storage_writes(window) if writes.end > since]
    if not later or later[0].end < window.now - WRITE_MAX_AGE_SECONDS:
        return None
    return StorageWrites(
        max(since, min(writes.start for writes in later)),
        later[0].end,
        sum(writes.succeeded for writes in later),
        sum(writes.failed for writes in later),
    )


@cached_per_window
def writes_between_scrapes(window: Window, endpoint: str) -> tuple[StorageWrites, ...]:
    """Compare scrapes of the same process only: a load balancer may alternate between several."""
    previous: dict[float, tuple[float, float, float]] = {}
    writes = []
    for at, process in window.samples(endpoint, APISERVER_START, over=2 * WRITE_MAX_AGE_SECONDS):
        succeeded, failed = _counters(window, endpoint, at)
        if before := previous.get(process):
            writes.append(StorageWrites(before[0], at, succeeded - before[1], failed - before[2]))
        previous[process] = at, succeeded, failed
    return tuple(writes)


def _counters(window: Window, endpoint: str, at: float) -> tuple[float, float]:
    """Return how many writes had succeeded and failed at the time of a scrape."""

    def total(signal: Signal, *keys: str) -> float:
        all_series = (window.columns(endpoint, signal, key) for key in keys)
        values = (value for series in all_series for value in series.values_at(at))
        return sum(value for value in values if isinstance(value, (int, float)))

    if window.keys(endpoint, APISERVER_ETCD_REQUESTS):
        failed = total(APISERVER_ETCD_ERRORS, *_OPERATIONS)
        return total(APISERVER_ETCD_REQUESTS, *_OPERATIONS) - failed, failed
    # Older releases count only their own requests. A POST may be a review, which is not stored.
    return total(APISERVER_REQUESTS, "PUT/200"), total(APISERVER_REQUESTS, "PUT/500", "PUT/504")
