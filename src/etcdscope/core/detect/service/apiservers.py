"""What the clients of each API server get now, and what that means for Kubernetes as a whole."""

from collections.abc import Iterator, Sequence
from functools import partial
from math import inf
from typing import Final

from etcdscope.core.detect.facts.answers import FAILING_SHARE, METHODS, PARTLY_FAILING_SHARE
from etcdscope.core.detect.facts.apiserver_storage import BACKOFF_SECONDS
from etcdscope.core.detect.facts.apiservers import (
    apiserver_never_responded,
    apiserver_pod,
    apiserver_subject,
    fails_etcd_check,
    is_single_process,
)
from etcdscope.core.detect.facts.kubernetes_use import holds_kubernetes, serves_kubernetes
from etcdscope.core.detect.facts.member_pods import last_seen_pods
from etcdscope.core.detect.facts.nodes import apiservers, kubernetes_fact, members_used_by
from etcdscope.core.detect.facts.storage_writes import writes_between_scrapes
from etcdscope.core.detect.service.members import together
from etcdscope.model.disruption import (
    KUBERNETES_API,
    Disruption,
    Harm,
    Requests,
    ServiceRecord,
    Witness,
)
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.reading import Failure, quantile
from etcdscope.model.records import replace
from etcdscope.model.signal import GRPC_HANDLED, GRPC_STARTED, PROCESS_START, WATCH_STREAMS
from etcdscope.model.signal_kubernetes import (
    APISERVER_ETCD_SECONDS,
    APISERVER_HEALTH,
    KUBE_LEASES,
    KUBERNETES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import APISERVER, Health, Leases

# Every API server and every kubelet renews a Lease every 10 s, so no pause in writes is longer.
LONGEST_PAUSE_SECONDS: Final = 12.0
# Below this median, the time that an API server measures is mostly its own and the network's.
SLOW_WRITE_SECONDS: Final = 0.25
MIN_WRITES: Final = 3
# An API server's counters are evidence for this long, which allows for one lost scrape.
MAX_SCRAPE_AGE_SECONDS: Final = 35.0
# An API server has a connection to etcd for each resource, with a watch on it.
MIN_WATCH_STREAMS: Final = 10
# The reason of an API server that refuses connections.
DOWN: Final = "down"


def of_apiservers(window: Window, record: ServiceRecord) -> Iterator[Disruption]:
    """``record``: it already has the present disruptions of etcd."""
    for endpoint in apiservers(window):
        subject = apiserver_subject(window, endpoint)
        found = (
            *_through_members(window, endpoint, record.ongoing),
            *filter(None, [_reconnecting(window, endpoint, record), _unready(window, endpoint)]),
            *_by_counters(window, endpoint),
        )
        yield from (replace(one, affected=subject, name=subject.name) for one in found)


def of_kubernetes(window: Window, ongoing: Sequence[Disruption]) -> Iterator[Disruption]:
    """``ongoing``: the present disruptions of etcd and of the API servers."""
    polled = [apiserver_subject(window, endpoint) for endpoint in apiservers(window)]
    # Where some API servers are not polled, those may serve for as long as etcd does.
    if polled and len(polled) >= len(last_seen_pods(window, APISERVER)):
        yield from together(KUBERNETES_API, Witness.API_SERVERS, polled, ongoing)
    elif (of_etcd := _of_all_etcd(ongoing)) and holds_kubernetes(window):
        yield from together(KUBERNETES_API, Witness.API_SERVERS, [CLUSTER], of_etcd)


def _of_all_etcd(ongoing: Sequence[Disruption]) -> list[Disruption]:
    """The requests that etcd refuses one by one may be those of other clients."""
    return [d for d in ongoing if d.affected == CLUSTER and d.witness is not Witness.COUNTERS]


def _members_of(window: Window, endpoint: str) -> tuple[str, ...]:
    """Return the members that an API server uses; none if they are unknown."""
    if len(window.voters) == 1:
        return (window.voters[0].id,)
    pod = apiserver_pod(window, endpoint)
    return (pod and members_used_by(window, pod)) or ()


def _watched_members(window: Window) -> tuple[str, ...]:
    """Return the members that may have the watches of an API server."""
    return tuple(
        voter.id
        for voter in window.voters
        if max((one.value for one in window.samples(voter.id, WATCH_STREAMS)), default=inf)
        >= MIN_WATCH_STREAMS
    )


def _members_it_failed_with(
    window: Window, endpoint: str, ongoing: Sequence[Disruption]
) -> tuple[str, ...]:
    """Return the members of an API server whose flags are unknown, if their failure shows them.

    They had all the watches, all have stopped, and it has been without etcd since. A proxy that
    leads it to another member lets it pass its check again.
    """
    stops = {one.affected.name: one.began for one in ongoing if one.blocks_writes}
    members = _watched_members(window)
    if not members or len(members) == len(window.voters) or not stops.keys() >= set(members):
        return ()
    stopped_at = max(stops[member] for member in members)
    poll = window.targets[SourceName.APISERVER, endpoint]
    reported_at = window.columns(endpoint, APISERVER_HEALTH).newest.at
    has_failed = reported_at > stopped_at + 1.0 or poll.failure is Failure.TIMEOUT
    return members if has_failed and _ready_at(window, endpoint) <= stopped_at + 1.0 else ()


def _through_members(
    window: Window, endpoint: str, ongoing: Sequence[Disruption]
) -> Iterator[Disruption]:
    if not (ongoing and serves_kubernetes(window)):
        return iter(())
    of_etcd = _of_all_etcd(ongoing)
    used = _members_of(window, endpoint) or _members_it_failed_with(window, endpoint, ongoing)
    members = [*map(Subject.member, used)]
    if not members:
        return together(CLUSTER, Witness.MEMBERS, [CLUSTER], of_etcd)
    stops = [one for one in of_etcd if one.blocks_writes]
    shared = (replace(one, affected=member) for one in stops for member in members)
    return together(CLUSTER, Witness.MEMBERS, members, [*ongoing, *shared])


def _reconnecting(window: Window, endpoint: str, record: ServiceRecord) -> Disruption | None:
    """After all its members have restarted, an API server connects one resource at a time."""
    series = apiserver_subject(window, endpoint), Requests.ALL, Witness.MEMBERS
    recent = record.during(window.now - BACKOFF_SECONDS)
    stops = [one for one in recent if one.series == series and one.stops_writes]
    if not stops:
        return None
    stop, members = stops[-1], _members_of(window, endpoint) or _watched_members(window)
    started_at = min((window.number(m, PROCESS_START) or 0.0 for m in members), default=0.0)
    # The start of a process is known only to a second or two.
    if started_at < stop.began - 2.0:
        return None
    streams = [window.samples(member, WATCH_STREAMS) for member in members]
    before = sum(next((n for at, n in reversed(own) if at <= stop.began), 0.0) for own in streams)
    after = sum(max((n for at, n in own if at > started_at), default=0.0) for own in streams)
    if (
        before < MIN_WATCH_STREAMS
        or after >= before / 2
        or _ready_at(window, endpoint) > started_at
    ):
        return None
    began = window.now if stop.ongoing else stop.until
    return Disruption(CLUSTER, Requests.ALL, Harm.FAILING, Witness.CONNECTIONS, began, window.now)


def _ready_at(window: Window, endpoint: str) -> float:
    """Return when the API server last passed its check of etcd."""
    for at, report in reversed(window.columns(endpoint, APISERVER_HEALTH)):
        if isinstance(report, Health) and not fails_etcd_check(report):
            return at
    return -inf


def _unready(window: Window, endpoint: str) -> Disruption | None:
    """A failed /readyz alone proves nothing: its check of etcd gives up after 2 s."""
    poll = window.targets[SourceName.APISERVER, endpoint]
    report = window.columns(endpoint, APISERVER_HEALTH).newest
    failing = partial(Disruption, CLUSTER, Requests.ALL, Harm.FAILING, Witness.READINESS)
    has_answered = report.at >= poll.at
    if apiserver_never_responded(window, endpoint):
        return None
    if poll.failure is Failure.REFUSED and not has_answered:
        return failing(poll.since, poll.at, reason=DOWN)
    lacks_etcd = isinstance(report.value, Health) and fails_etcd_check(report.value)
    if not (lacks_etcd if has_answered else poll.failure is Failure.TIMEOUT):
        return None
    pause = _pause_in_writes(window, endpoint)
    if pause is None or pause[1] - pause[0] < LONGEST_PAUSE_SECONDS:
        return None
    ready_at = _ready_at(window, endpoint)
    reports = (at for at, _ in window.columns(endpoint, APISERVER_HEALTH) if at > ready_at)
    began, until = max(pause[0], next(reports, poll.since)), min(pause[1], poll.at)
    return failing(began, until, reason="unready") if began <= until else None


def _pause_in_writes(window: Window, endpoint: str) -> tuple[float, float] | None:
    """Return from when until when no write has arrived at its members, or no node has written."""
    members = _members_of(window, endpoint)
    if members and all(window.fresh(member, GRPC_HANDLED) for member in members):
        steps = [
            step
            for member in members
            for method in METHODS[Requests.WRITES]
            for step in Measurements(window, member).steps(GRPC_STARTED, method)
        ]
        if steps:
            arrived = (step.end for step in steps if step.increase)
            since = max(arrived, default=min(step.start for step in steps))
            return since, max(step.end for step in steps)
    leases = kubernetes_fact(window, KUBE_LEASES, Leases)
    read_at = window.columns(KUBERNETES, KUBE_LEASES).newest.at
    return (leases.newest, read_at) if leases and leases.total else None


def _by_counters(window: Window, endpoint: str) -> Iterator[Disruption]:
    """Yield what the API server has counted of its own writes to etcd between its last scrapes."""
    latest = writes_between_scrapes(window, endpoint)[-1:]
    if not latest or window.now - (writes := latest[0]).end > MAX_SCRAPE_AGE_SECONDS:
        return
    counted = partial(
        Disruption,
        CLUSTER,
        Requests.WRITES,
        began=writes.start,
        until=writes.end,
        witness=Witness.COUNTERS,
    )
    share = writes.failed / max(writes.failed + max(writes.succeeded, 0.0), 1.0)
    if writes.failed >= MIN_WRITES and share > PARTLY_FAILING_SHARE:
        yield counted(Harm.FAILING if share >= FAILING_SHARE else Harm.PARTLY_FAILING, share=share)
    elif is_single_process(window, endpoint):
        over = window.now - writes.end + 0.001
        updates = Measurements(window, endpoint).histogram(
            APISERVER_ETCD_SECONDS, "update", over=over
        )
        if updates and updates.count >= MIN_WRITES:
            # A quantile is interpolated within its bucket, and may exceed what any write took.
            latency = min(quantile(updates, 0.5), updates.total / updates.count)
            if latency >= SLOW_WRITE_SECONDS:
                yield counted(Harm.SLOW, latency=latency)
