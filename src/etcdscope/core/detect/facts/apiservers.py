"""The readiness and the request counters that Kubernetes API servers report."""

from collections.abc import Iterable
from math import inf

from msgspec import Struct

from etcdscope.core.detect.facts.leader import leader_changes
from etcdscope.core.detect.facts.member_pods import last_seen_pods
from etcdscope.core.detect.facts.nodes import apiserver_name, apiservers, nodes, pods
from etcdscope.model.finding import Subject
from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.signal import Signal
from etcdscope.model.signal_kubernetes import (
    APISERVER_ETCD_ERRORS,
    APISERVER_ETCD_REQUESTS,
    APISERVER_HEALTH,
    APISERVER_REQUESTS,
    APISERVER_START,
    KUBERNETES,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import join_with_and
from etcdscope.model.timeseries.measurements import Measurements
from etcdscope.model.timeseries.window import Window, cached_per_window
from etcdscope.model.values.kubernetes import APISERVER, Health, StaticPod

APISERVER_SCRAPE_INTERVAL_SECONDS = 15.0
# An election causes slow and failed requests in one scrape. A persistent fault shows in two.
PERSISTENT_FAULT_SECONDS = APISERVER_SCRAPE_INTERVAL_SECONDS + 5.0
APISERVER_LOOKBACK_SECONDS = 4 * APISERVER_SCRAPE_INTERVAL_SECONDS
# A p99 over fewer requests than this is meaningless.
MIN_APISERVER_REQUESTS = 20.0
WRITE_VERBS = frozenset({"POST", "PUT", "PATCH", "DELETE", "APPLY"})
# Requests for single objects; the latency of a list depends on its size.
SINGLE_OBJECT_OPERATIONS = ("create", "update", "delete", "get")


def apiserver_subject(window: Window, endpoint: str) -> Subject:
    """Return an API server as the subject of a finding."""
    return Subject("apiserver", apiserver_name(window, endpoint))


def describe_other_affected(window: Window, endpoint: str, affected: Iterable[str]) -> str:
    others = sorted(apiserver_name(window, other) for other in affected if other != endpoint)
    return f", also on {join_with_and(others)}" if others else ""


def apiserver_pod(window: Window, endpoint: str) -> StaticPod | None:
    """Return an API server's pod as it was last seen, because an outage hides the pods too."""
    node = apiserver_name(window, endpoint)
    return next((pod for pod in last_seen_pods(window, APISERVER) if pod.node == node), None)


def apiserver_url(window: Window, endpoint: str) -> str:
    """Return the URL of one API server. One without a pod is named by its address."""
    pod = apiserver_pod(window, endpoint)
    return pod.apiserver_url if pod else f"https://{apiserver_name(window, endpoint)}"


@cached_per_window
def is_single_process(
    window: Window, endpoint: str, over: float = APISERVER_LOOKBACK_SECONDS
) -> bool:
    """Return whether all scrapes reached the same process, which a load balancer may prevent."""
    return len(set(window.numbers(endpoint, APISERVER_START, over=over))) == 1


def request_rate(window: Window, endpoint: str, signal: Signal, *keys: str) -> float:
    """Return the last minute's rate under these keys, or under all. Absent series had no calls."""
    counters = Measurements(window, endpoint)
    keys = keys or window.keys(endpoint, signal)
    return sum(counters.rate(signal, key, over=APISERVER_LOOKBACK_SECONDS) or 0.0 for key in keys)


def health(window: Window, endpoint: str) -> Health | None:
    """Return the API server's latest health report."""
    return window.typed_value(endpoint, APISERVER_HEALTH, Health)


def fails_etcd_check(state: Health) -> bool:
    return any(check.startswith("etcd") and not _is_of_override(check) for check in state.failing)


def fails_only_overrides(state: Health | None) -> bool:
    """Return whether only an etcd in --etcd-servers-overrides makes the API server unready."""
    return state is not None and bool(state.failing) and all(map(_is_of_override, state.failing))


def _is_of_override(check: str) -> bool:
    return check.startswith("etcd-override")


def apiserver_on_node(window: Window, node: str) -> TargetHealth | None:
    """Return the poll of the API server that runs on a node."""
    endpoint = next((e for e in apiservers(window) if apiserver_name(window, e) == node), None)
    return window.targets[SourceName.APISERVER, endpoint] if endpoint else None


def seconds_since_etcd_failure(window: Window, endpoint: str) -> float:
    """Return the seconds since the API server last failed its etcd check, or inf if never."""
    for at, report in reversed(window.points(endpoint, APISERVER_HEALTH)):
        if isinstance(report, Health) and fails_etcd_check(report):
            return window.now - at
    return float("inf")


def scraped_since_etcd_failure(window: Window, endpoint: str) -> float:
    """Return the longest span of metrics that has no scrape from before the last etcd failure."""
    return seconds_since_etcd_failure(window, endpoint) - APISERVER_SCRAPE_INTERVAL_SECONDS


@cached_per_window
def scraped_since_election(window: Window) -> float:
    """Return the longest span of metrics that has no scrape from before the last new leader."""
    changes = leader_changes(window, APISERVER_LOOKBACK_SECONDS + 2 * PERSISTENT_FAULT_SECONDS)
    return window.now - changes[-1][0] - APISERVER_SCRAPE_INTERVAL_SECONDS if changes else inf


def kubernetes_only_reasons(window: Window) -> tuple[str, ...] | None:
    """Return why no member can be polled if only Kubernetes is visible, and None otherwise.

    The result is empty if no etcd endpoint is known, as in a managed control plane.
    """
    polls = [t for (source, _), t in window.targets.items() if source is SourceName.STATUS]
    kubernetes = nodes(window) is not None or any(health(window, e) for e in apiservers(window))
    if window.members or not kubernetes or any(t.last_ok or not t.failure for t in polls):
        return None
    return tuple(dict.fromkeys(t.detail or str(t.failure) for t in polls))


def any_apiserver_ready(window: Window) -> bool:
    """Return whether any API server is ready, which implies that it can read from etcd."""
    reports = (health(window, e) for e in apiservers(window))
    return any(report is not None and report.ready for report in reports)


def all_apiservers_lost_etcd(window: Window) -> bool:
    """Return whether all API servers are polled, and all that respond fail their etcd check."""
    polled = apiservers(window)
    reports = [report for e in polled if (report := health(window, e))]
    all_polled = len(polled) >= len(pods(window, APISERVER))
    return bool(reports) and all_polled and all(map(fails_etcd_check, reports))


def apiserver_never_responded(window: Window, endpoint: str) -> bool:
    """Return whether the API server has never responded at this endpoint."""
    target = window.targets[SourceName.APISERVER, endpoint]
    return target.last_ok is None and not window.points(endpoint, APISERVER_HEALTH)


def pod_readiness(window: Window, endpoint: str) -> bool | None:
    """Return what Kubernetes shows of an API server that etcdscope cannot ask.

    The status of a pod means nothing while its kubelet is silent. Such an API server is down only
    if the others do answer at their own addresses. If the address in the kubeconfig refuses
    connections too, no API server is left to say anything.
    """
    polls = (SourceName.KUBERNETES, KUBERNETES), (SourceName.APISERVER, endpoint)
    if all((poll := window.targets.get(key)) and poll.failure is Failure.REFUSED for key in polls):
        return False
    name, known = apiserver_name(window, endpoint), nodes(window)
    if known and (node := known.node(name)) and node.ready == "Unknown":
        others_answer = any(
            health(window, e) and apiserver_pod(window, e) for e in apiservers(window)
        )
        return False if others_answer else None
    return next((pod.ready for pod in pods(window, APISERVER) if pod.node == name), None)


class WriteFailureRates(Struct, frozen=True):
    """The failed writes of an API server.

    ``share`` is the ratio of failed writes in the last minute, and ``now`` the same ratio between
    the last two scrapes. ``per_second`` is the current number of failures per second.
    ``etcd_error_ratio`` is the ratio of failed requests to etcd.
    """

    share: float
    now: float
    per_second: float
    etcd_error_ratio: float | None


@cached_per_window
def write_failure_rates(window: Window, endpoint: str) -> WriteFailureRates | None:
    """Return the failing writes; None with too few writes."""
    if not is_single_process(window, endpoint):
        return None
    total = failed = total_now = failed_now = 0.0
    for key in window.keys(endpoint, APISERVER_REQUESTS):
        verb, _, code = key.partition("/")
        if verb in WRITE_VERBS:
            average = request_rate(window, endpoint, APISERVER_REQUESTS, key)
            current = Measurements(window, endpoint).latest_rate(APISERVER_REQUESTS, key) or 0.0
            total, total_now = total + average, total_now + current
            if code.startswith("5"):
                failed, failed_now = failed + average, failed_now + current
    if total * APISERVER_LOOKBACK_SECONDS < MIN_APISERVER_REQUESTS or not total_now:
        return None
    etcd_requests = request_rate(window, endpoint, APISERVER_ETCD_REQUESTS)
    etcd_errors = request_rate(window, endpoint, APISERVER_ETCD_ERRORS)
    etcd_error_ratio = etcd_errors / etcd_requests if etcd_requests else None
    return WriteFailureRates(failed / total, failed_now / total_now, failed_now, etcd_error_ratio)
