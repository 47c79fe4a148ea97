"""Detects API servers that are not ready, fail writes, or wait too long for etcd.

If an API server measures a higher latency than etcd does, the network or the API server is slow.
"""

from collections.abc import Iterator
from functools import partial

from etcdscope.core.detect.causality import on_any_subject, on_contained_subject
from etcdscope.core.detect.detector import detector, without_none
from etcdscope.core.detect.facts.apiserver_storage import awaits_members, healthy_members_out_of_use
from etcdscope.core.detect.facts.apiservers import (
    APISERVER_LOOKBACK_SECONDS,
    MIN_APISERVER_REQUESTS,
    PERSISTENT_FAULT_SECONDS,
    SINGLE_OBJECT_OPERATIONS,
    apiserver_never_responded,
    apiserver_pod,
    apiserver_subject,
    describe_other_affected,
    fails_etcd_check,
    fails_only_overrides,
    health,
    is_single_process,
    pod_readiness,
    request_rate,
    scraped_since_election,
    scraped_since_etcd_failure,
    write_failure_rates,
)
from etcdscope.core.detect.facts.dependence import apiserver_depends_on
from etcdscope.core.detect.facts.nodes import (
    apiserver_name,
    apiservers,
    members_used_by,
    nodes,
    pods,
)
from etcdscope.core.detect.facts.sources import DENIED
from etcdscope.core.detect.facts.total_silence import outage_undecided_until
from etcdscope.core.detect.inquiry import DIAGNOSIS_SECONDS, Inquiry
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.service.apiservers import DOWN
from etcdscope.core.detect.service.controllers import controller_leases
from etcdscope.core.detect.traits import Trait
from etcdscope.model.disruption import Witness
from etcdscope.model.finding import CLUSTER, Evidence, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.reading import Failure
from etcdscope.model.signal import BACKEND_COMMIT, LINEARIZABLE_SECONDS, WAL_FSYNC
from etcdscope.model.signal_kubernetes import (
    APISERVER_DB_BYTES,
    APISERVER_ETCD_ERRORS,
    APISERVER_ETCD_SECONDS,
    APISERVER_EVENTS_ERRORS,
    APISERVER_EVENTS_REQUESTS,
    APISERVER_EVENTS_SECONDS,
    APISERVER_HEALTH,
    APISERVER_OTHERS_SECONDS,
    APISERVER_REQUESTS,
    APISERVER_START,
)
from etcdscope.model.source import SourceName
from etcdscope.model.text.formatting import duration, join_with_and
from etcdscope.model.timeseries.measurements import NO_SAMPLES, Measurements, Quantile
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.kubernetes import APISERVER, Health

RESTART_GRACE_SECONDS = 120.0
# An API server that has restarted has several containers. crictl lists the newest first.
_NEWEST_CONTAINER = "$(crictl ps -aq --name kube-apiserver | head -1)"
_ASK_READYZ = Step(
    "Ask this API server, not the load balancer, which check fails.",
    "kubectl --server {apiserver_url} get --raw '/readyz?verbose'",
)
_START_SECONDS = 45.0
_ETCD_IS_HEALTHY = "etcd is healthy"
_CHECK_THE_PATH = (
    _ASK_READYZ,
    Step(
        "On its node, read why it cannot connect. A timeout or a refusal means a firewall, a proxy"
        " or a wrong address in --etcd-servers. 'tls' or 'x509' means a certificate.",
        f"crictl logs {_NEWEST_CONTAINER} 2>&1 | grep -E 'grpc|etcd' | tail",
    ),
    Step(
        "There, look for connections that hang in SYN-SENT or have a queue.",
        "ss -tn dport = :{client_port}",
    ),
    Step("There, check the certificate in its --etcd-certfile.", "kubeadm certs check-expiration"),
)
_NOT_RUNNING = "it refuses connections"
_CHECK_THE_PROCESS = (
    Step("On its node, see whether it runs.", "crictl ps -a --name kube-apiserver"),
    Step("There, read why it exited.", f"crictl logs --tail 30 {_NEWEST_CONTAINER}"),
    Step(
        "If it has no container, read why the kubelet does not start it.",
        "journalctl -u kubelet -n 50",
    ),
)


def _awaits_members(inquiry: Inquiry) -> Iterator[float]:
    window = inquiry.window
    if any(awaits_members(window, endpoint, DIAGNOSIS_SECONDS) for endpoint in apiservers(window)):
        yield inquiry.after(DIAGNOSIS_SECONDS)


@detector(
    "apiserver-unready",
    undecided=_awaits_members,
    depends_on=(SourceName.APISERVER,),
    vital_sign="apiservers",
    traits=Trait.OUTAGE | Trait.EXPLAINS_SILENCE | Trait.SYMPTOM,
    # A restart takes 20 to 60 s, and up to 120 s are harmless while other API servers are ready. A
    # failing etcd check is not part of a restart, so it is reported sooner. It still gets a grace
    # period, because an API server that uses a single member fails the check while that member
    # restarts.
    limits={
        "one": RESTART_GRACE_SECONDS,  # seconds unready while another API server is ready
        "all": _START_SECONDS,  # seconds unready while no API server is ready
        "etcd": 30.0,  # seconds of a failing etcd check while another API server is ready
    },
    closes_after=20.0,
    one_incident_per_cluster=True,
    explains=(
        on_any_subject("node-leases-stale", within=60),
        # The other API servers take over the clients of the unready one, or wait for the same etcd.
        on_any_subject("apiserver-etcd-slow", before=60, within=60),
        # etcd cannot deliver events to an API server that is cut off.
        on_any_subject("watchers-slow", within=60),
        on_any_subject("node-not-ready", before=RESTART_GRACE_SECONDS, within=60),
        on_contained_subject("apiserver-writes-failing", "watch-cache-lagging", within=60),
    ),
    impact="Requests to this API server can fail, unless clients can move to another one. While"
    " none is ready, nothing can be deployed or rescheduled, but running pods go on.",
    runbook=(
        _ASK_READYZ,
        Step("If it is etcd, look at etcd from a control-plane node.", "sudo etcdscope check"),
        Step("Read its log on that node.", f"crictl logs {_NEWEST_CONTAINER}"),
    ),
    runbook_variants={_ETCD_IS_HEALTHY: _CHECK_THE_PATH, _NOT_RUNNING: _CHECK_THE_PROCESS},
)
def apiserver_unready(window: Window, limits: Limits) -> Iterator[Finding]:
    """An API server does not answer, or reports that it is not ready.

    Signal:  /readyz of every API server, with the failing checks.
    Source:  API server /readyz.
    Means:   If the etcd check fails, the API server cannot use etcd; this is reported early. If
             its members are healthy, the path to them or its certificates are at fault.
             Otherwise the API server starts, stops, or waits for something of its own. It is
             reported at once if it runs, and has stopped the writes of a leading controller.
    Not:     a restart, which may take two minutes, or 45 s for the only API server. In the first
             two minutes of a new node it is only a note, while another API server is ready. If an
             API server refuses the request, or has never answered at its own address while
             Kubernetes calls its pod ready, etcdscope reports a blind spot.
    """
    if outage_undecided_until(window):  # etcd itself is about to be reported
        return
    endpoints = [
        e
        for e in apiservers(window)
        if not apiserver_never_responded(window, e) or pod_readiness(window, e) is False
    ]
    unready = {e: status for e in endpoints if (status := _unready_status(window, e))}
    all_polled = len(apiservers(window)) >= len(pods(window, APISERVER))
    none_ready = bool(endpoints) and len(unready) == len(endpoints) and all_polled
    if (
        none_ready
        and len(unready) > 1
        and all(etcd_failed for _, _, etcd_failed in unready.values())
    ):
        yield _etcd_unavailable_finding(
            window, [*unready], window.now - max(since for since, _, _ in unready.values())
        )
        return
    timeout = limits["all"] if none_ready else limits["one"]
    for endpoint, (since, reason, etcd_failed) in unready.items():
        elapsed_seconds = window.now - since
        etcd_timeout = 0.0 if none_ready else limits["etcd"]
        threshold = min(etcd_timeout, timeout) if etcd_failed else timeout
        name = apiserver_name(window, endpoint)
        healthy = healthy_members_out_of_use(window, endpoint) if etcd_failed else ()
        may_be_etcd = etcd_failed and not healthy
        if elapsed_seconds < threshold:
            if may_be_etcd or not _ends_controllers(window, name):
                continue
            threshold = 0.0
        refuses = window.targets[SourceName.APISERVER, endpoint].failure is Failure.REFUSED
        severity, remark = _severity_of_unready(window, name, len(endpoints), none_ready=none_ready)
        if fails_only_overrides(health(window, endpoint)):
            severity = min(severity, Severity.WARNING)
            remark = "; only an etcd in its --etcd-servers-overrides fails"
        yield Finding(
            apiserver_subject(window, endpoint),
            severity,
            f"API server {name} {_describe_path(window, endpoint) if healthy else reason}{remark}",
            (
                Evidence(
                    "unready_for", round(elapsed_seconds), "s", threshold, APISERVER_HEALTH.source
                ),
            ),
            confidence=0.95,
            variant=_ETCD_IS_HEALTHY if healthy else _NOT_RUNNING if refuses else "",
            depends_on=() if may_be_etcd else apiserver_depends_on(window, endpoint),
        )


def _ends_controllers(window: Window, node: str) -> bool:
    """Return whether an API server runs, but has stopped the writes of a controller beside it."""
    stops = (one for one in window.persisted.record.ongoing if one.witness is Witness.READINESS)
    began = min((one.began for one in stops if one.name == node and one.reason != DOWN), default=0)
    return bool(began) and any(
        lease.node == node or (lease.former_node == node and lease.taken > began)
        for lease in controller_leases(window)
    )


def _severity_of_unready(
    window: Window, name: str, apiserver_count: int, *, none_ready: bool
) -> tuple[Severity, str]:
    """Return the severity, and the end of the summary that gives the reason for it."""
    if none_ready:
        return Severity.CRITICAL, ", and no other is ready" if apiserver_count > 1 else ""
    node = known.node(name) if (known := nodes(window)) else None
    if node and window.now - node.created < RESTART_GRACE_SECONDS:
        return Severity.INFO, "; its node has just joined"
    return Severity.WARNING, ""


def _describe_path(window: Window, endpoint: str) -> str:
    pod = apiserver_pod(window, endpoint)
    if pod is None or not (urls := pod.flag("etcd-servers")):
        return "cannot reach etcd, which is healthy"
    addresses = join_with_and([url.rpartition("://")[2] for url in urls.split(",")])
    if len(members_used_by(window, pod) or ()) == 1:
        return f"cannot reach its member at {addresses}, which is healthy"
    return f"cannot reach etcd at {addresses}, although the members are healthy"


def _etcd_unavailable_finding(
    window: Window, endpoints: list[str], elapsed_seconds: float
) -> Finding:
    healthy = all(healthy_members_out_of_use(window, endpoint) for endpoint in endpoints)
    reason = ", which is healthy" if healthy else ": no quorum, down or unreachable"
    return Finding(
        CLUSTER,
        Severity.CRITICAL,
        f"None of {len(endpoints)} API servers can use etcd{reason}",
        (Evidence("unready_for", round(elapsed_seconds), "s", 0.0, APISERVER_HEALTH.source),),
        confidence=0.95,
        variant=_ETCD_IS_HEALTHY if healthy else "",
    )


def _unready_status(window: Window, endpoint: str) -> tuple[float, str, bool] | None:
    """Return (start time, reason, whether the etcd check fails) for an unready API server."""
    target = window.targets[SourceName.APISERVER, endpoint]
    state = health(window, endpoint)
    last_health = window.last(endpoint, APISERVER_HEALTH)
    if (
        target.failure
        and target.failure not in DENIED
        and (not last_health or last_health.at < target.at)
    ):
        reason = str(target.detail or target.failure).rstrip(".")
        # A single timeout is enough, because it already takes many seconds.
        certain = target.failures > 1 or target.failure is Failure.TIMEOUT
        return (target.since, f"does not answer: {reason}", False) if certain else None
    if state is None or state.ready or awaits_members(window, endpoint):
        return None
    since, etcd_failed = target.at, fails_etcd_check(state)
    for at, past_state in reversed(window.points(endpoint, APISERVER_HEALTH)):
        # An upgrade restarts the etcd member first and then the API server. Time the two restarts
        # separately.
        if isinstance(past_state, Health) and (
            past_state.ready or (fails_etcd_check(past_state) and not etcd_failed)
        ):
            break
        since = at
    # An API server that has just started may not have connected to etcd yet.
    is_starting = any(check.startswith("poststarthook/") for check in state.failing)
    etcd_failed = etcd_failed and not (is_starting and window.now - since < _START_SECONDS)
    failing = ", ".join(state.failing[:4]) or "no check named"
    reason = f"is not ready: {failing} fail{'s' if len(state.failing) == 1 else ''}"
    return since, reason, etcd_failed


@detector(
    "apiserver-etcd-slow",
    depends_on=(SourceName.APISERVER,),
    traits=Trait.SYMPTOM,
    # The Kubernetes SLO for an entire single-object request is 1 s.
    limits={"warning": 1.0, "critical": 5.0},
    hysteresis={"warning": 0.5},
    opens_after=PERSISTENT_FAULT_SECONDS,
    closes_after=35.0,
    one_incident_per_cluster=True,
    explains=(on_any_subject("node-leases-stale", within=60),),
    impact="Every request through this API server can wait that long; at 10 s clients give up.",
    runbook=(
        Step("Check the CPU and the network of its node, unless etcd itself is as slow."),
        Step(
            "Measure the network from that node to etcd.",
            "ping -c 20 {client_host}; ss -ti dport = :{client_port}",
        ),
        Step(
            "Check the API server's CPU, and who sends it large lists.",
            "kubectl top pod -n kube-system",
        ),
    ),
)
def apiserver_etcd_slow(window: Window, limits: Limits) -> Iterator[Finding]:
    """An API server waits long for etcd.

    Signal:  the p99 latency of requests for single objects as the API server measures it, compared
             with etcd's own latencies: linearizable reads, WAL fsync, backend commit.
    Source:  API server /metrics; probes and /metrics of etcd.
    Means:   If etcd itself is quick, the network or the API server is slow. If etcd is slow as
             well, its own incident names the cause. Where etcd is not monitored, it may be either.
    Not:     lists, whose latency grows with their size; they are not counted. Requests that hung
             during an election, or while the API server was without etcd.
    """
    slowest = {
        endpoint: max(slow)
        for endpoint in apiservers(window)
        if (
            slow := [
                s
                for operation in SINGLE_OBJECT_OPERATIONS
                if (s := _check_operation_latency(window, endpoint, operation, limits))
            ]
        )
    }
    for endpoint, (wait_seconds, operation, severity) in slowest.items():
        etcd_seconds = _max_etcd_latency(window)
        yield Finding(
            apiserver_subject(window, endpoint),
            severity,
            f"API server {apiserver_name(window, endpoint)} waits"
            f" {duration(wait_seconds)} (p99) for"
            f" {operation} requests to etcd{describe_other_affected(window, endpoint, slowest)}"
            + _describe_etcd_latency(window, wait_seconds, etcd_seconds),
            (
                Evidence(
                    f"{APISERVER_ETCD_SECONDS.name}_p99_{operation}",
                    round(wait_seconds, 3),
                    "s",
                    limits["warning"],
                    APISERVER_ETCD_SECONDS.source,
                ),
                *_etcd_latency_evidence(window),
            ),
            confidence=0.85 if etcd_seconds else 0.75,
        )


def _check_operation_latency(
    window: Window, endpoint: str, operation: str, limits: Limits
) -> tuple[float, str, Severity] | None:
    """Return (p99 in seconds, operation, severity) if the operation is still slow."""
    if not is_single_process(window, endpoint):
        return None
    p99 = partial(Measurements(window, endpoint).quantile, APISERVER_ETCD_SECONDS, 0.99, operation)
    if not (latency := p99(over=APISERVER_LOOKBACK_SECONDS)):
        return None
    # A request is counted when it ends. Skip the scrapes that include requests which started while
    # etcd was unavailable. Writes that a former leader has dropped wait for etcd's timeout of 7 s:
    # they open no finding and raise none, but an election does not end one either.
    undisturbed = scraped_since_etcd_failure(window, endpoint)
    if not limits.hysteresis_applied:
        undisturbed = min(undisturbed, scraped_since_election(window))
    connected_seconds = undisturbed - latency.value
    if connected_seconds < APISERVER_LOOKBACK_SECONDS:
        latency = p99(over=connected_seconds) if connected_seconds > 0 else NO_SAMPLES
    if (
        not latency
        or latency.count < MIN_APISERVER_REQUESTS
        or not (severity := limits.severity_for(latency.value))
    ):
        return None
    last = window.last(endpoint, APISERVER_ETCD_SECONDS, operation)
    latest_latency = p99(over=window.now - last.at + 0.1) if last else None
    return (
        (latency.value, operation, severity)
        if latest_latency and limits.severity_for(latest_latency.value)
        else None
    )


def _max_etcd_latency(window: Window) -> float | None:
    """Return the highest latency measured on etcd itself in seconds, or None if there is none."""
    return max(
        (e.value for e in _etcd_latency_evidence(window) if isinstance(e.value, float)),
        default=None,
    )


def _etcd_latency_evidence(window: Window) -> tuple[Evidence, ...]:
    """Return etcd's fsync, commit and read latencies, each from the member where it is highest."""
    evidence: list[Evidence] = []
    for signal in (WAL_FSYNC, BACKEND_COMMIT):
        p99s = [
            (q.value, m.id)
            for m in window.members
            if (q := observed(window, m.id).quantile(signal, 0.99, over=APISERVER_LOOKBACK_SECONDS))
        ]
        if p99s:
            value, member = max(p99s)
            name = f"{signal.name}_p99"
            evidence.append(window.evidence(member, signal, round(value, 4), for_=False, name=name))
    reads = [
        (max(latencies), m.id)
        for m in window.members
        if (latencies := window.numbers(m.id, LINEARIZABLE_SECONDS, over=15.0))
    ]
    if reads:
        value, member = max(reads)
        evidence.append(window.evidence(member, LINEARIZABLE_SECONDS, round(value, 4), for_=False))
    return tuple(evidence)


def _describe_etcd_latency(window: Window, wait_seconds: float, etcd_seconds: float | None) -> str:
    if etcd_seconds is None:
        return ""
    # Require a factor of ten, because a request may wait for several commits, including those of
    # other requests. When etcd is polled through its pods, only disk latency is measured, so etcd
    # could still be slow for another reason.
    reads_measured = any(window.points(m.id, LINEARIZABLE_SECONDS) for m in window.members)
    conclusion = (
        ", so the network or the API server is slow"
        if reads_measured and etcd_seconds < wait_seconds / 10
        else ""
    )
    return f"; etcd itself takes {duration(etcd_seconds)}{conclusion}"


@detector(
    "apiserver-writes-failing",
    depends_on=(SourceName.APISERVER,),
    vital_sign="apiservers",
    traits=Trait.SYMPTOM,
    # Client retries hide failure rates of up to 5 %. A failure rate of 50 % is an outage.
    limits={"warning": 0.05, "critical": 0.5},
    hysteresis={"warning": 0.5},
    opens_after=PERSISTENT_FAULT_SECONDS,
    closes_after=35.0,
    one_incident_per_cluster=True,
    explains=(on_any_subject("node-leases-stale", "node-not-ready", within=60),),
    impact="Deployments, status updates and lease renewals through this API server can fail."
    " Controllers retry, so most changes may only be late.",
    runbook=(
        Step(
            "See which codes it returns.",
            "kubectl --server {apiserver_url} get --raw /metrics | grep request_total",
        ),
        Step(
            "Find etcd's errors in its log.",
            f"crictl logs {_NEWEST_CONTAINER} 2>&1 | grep etcdserver",
        ),
    ),
)
def apiserver_writes_failing(window: Window, limits: Limits) -> Iterator[Finding]:
    """Writes through an API server fail with server errors.

    Signal:  the share of POST, PUT, PATCH, APPLY and DELETE requests that ended with 5xx in the
             last minute, and still between the last two scrapes; the share of its requests to etcd
             that failed. Critical if no other API server accepts writes.
    Source:  API server /metrics.
    Means:   etcd usually refuses writes or does not answer: no quorum, no leader, or a full quota.
             Where etcd is not monitored, this is how its failure shows.
    Not:     conflicts (409), rejections by webhooks (4xx) and throttling (429); they are not
             counted. Writes that failed during an outage of etcd that is over.
    """
    endpoints = apiservers(window)
    with_writes = {e: failures for e in endpoints if (failures := write_failure_rates(window, e))}
    failing = {
        e: failures
        for e, failures in with_writes.items()
        if min(failures.share, failures.now) > limits["warning"]
        and not _counts_a_past_outage(window, e)
    }
    for endpoint, failures in failing.items():
        severity = limits.severity_for(failures.share)
        outage = severity is Severity.CRITICAL and len(failing) == len(with_writes)
        yield Finding(
            apiserver_subject(window, endpoint),
            Severity.CRITICAL if outage else Severity.WARNING,
            f"{failures.now:.0%} of writes through API server"
            f" {apiserver_name(window, endpoint)} fail"
            f" ({max(failures.per_second, 0.1):.1f}/s)"
            f"{describe_other_affected(window, endpoint, failing)}",
            without_none(
                Evidence(
                    "apiserver_write_errors",
                    round(failures.share, 3),
                    "ratio",
                    limits["warning"],
                    APISERVER_REQUESTS.source,
                    says="of writes in the last minute",
                ),
                Evidence(
                    "apiserver_etcd_errors",
                    round(failures.etcd_error_ratio, 3),
                    "ratio",
                    None,
                    APISERVER_ETCD_ERRORS.source,
                    says="of its requests to etcd",
                )
                if failures.etcd_error_ratio is not None
                else None,
            ),
            confidence=0.7,
        )


def _counts_a_past_outage(window: Window, endpoint: str) -> bool:
    """Return whether etcd, or its members, came back since the scrape before the last."""
    scrapes = window.samples(endpoint, APISERVER_START)[-2:]
    outages = [
        one
        for one in window.persisted.record.during(scrapes[0].at if scrapes else window.now)
        if one.stops_writes and one.witness is not Witness.COUNTERS
        if one.affected in (CLUSTER, apiserver_subject(window, endpoint))
    ]
    return bool(outages) and not any(one.ongoing for one in outages)


@detector(
    "storage-override-sick",
    depends_on=(SourceName.APISERVER,),
    limits={"warning": 1.0, "share": 0.1},
    closes_after=35.0,
    impact="Events can be slow or lost, so that kubectl describe and alerts on events miss them.",
    runbook=(
        Step("Run `etcdscope check` on the etcd that --etcd-servers-overrides names."),
        Step("In an emergency its data may be deleted: events live for only an hour."),
    ),
)
def storage_override_sick(window: Window, limits: Limits) -> Iterator[Finding]:
    """The separate etcd for events is failing, while the main etcd works.

    Signal:  p99 latency and errors of requests for events, compared with all other requests. Needs
             --etcd-servers-overrides, or two storages in the metrics.
    Source:  API server /metrics; static pods' flags.
    Means:   The etcd for events has one of the faults that etcdscope reports for the main one.
    Not:     a failing main etcd, which slows down other resources as well.
    """
    for endpoint in apiservers(window):
        if not _has_separate_events_etcd(window, endpoint) or not is_single_process(
            window, endpoint
        ):
            continue
        events = Measurements(window, endpoint).quantile(
            APISERVER_EVENTS_SECONDS, 0.99, over=APISERVER_LOOKBACK_SECONDS
        )
        others = Measurements(window, endpoint).quantile(
            APISERVER_OTHERS_SECONDS, 0.99, over=APISERVER_LOOKBACK_SECONDS
        )
        requests = request_rate(window, endpoint, APISERVER_EVENTS_REQUESTS)
        failed = request_rate(window, endpoint, APISERVER_EVENTS_ERRORS)
        slow = (
            isinstance(events, Quantile)
            and events.count >= MIN_APISERVER_REQUESTS
            and events.value > limits["warning"]
        )
        only_events = not others or (
            isinstance(events, Quantile) and others.value < events.value / 4
        )
        failing = (
            requests * APISERVER_LOOKBACK_SECONDS >= MIN_APISERVER_REQUESTS
            and failed / requests > limits["share"]
        )
        main_etcd_errors = request_rate(window, endpoint, APISERVER_ETCD_ERRORS) - failed
        if not ((slow and only_events) or (failing and main_etcd_errors < failed / 4)):
            continue
        latency = f"p99 {duration(events.value)}" if events else "no answer"
        yield Finding(
            Subject("resource", "events"),
            Severity.WARNING,
            f"The etcd for events is failing: {latency}"
            + (f", {failed / requests:.0%} of requests fail" if failing else "")
            + (f"; other resources take {duration(others.value)}" if others else ""),
            (
                Evidence(
                    "apiserver_events_p99",
                    round(events.value, 3) if events else 0.0,
                    "s",
                    limits["warning"],
                    APISERVER_EVENTS_SECONDS.source,
                ),
                Evidence(
                    "apiserver_others_p99",
                    round(others.value, 3) if others else 0.0,
                    "s",
                    None,
                    APISERVER_OTHERS_SECONDS.source,
                    for_=False,
                ),
            ),
            ruled_out=(RuledOut("the main etcd", "other resources are fast"),),
            confidence=0.9,
        )
        return


def _has_separate_events_etcd(window: Window, endpoint: str) -> bool:
    flags = (p.flag("etcd-servers-overrides") for p in pods(window, APISERVER))
    return any("events" in flag for flag in flags) or (
        len(window.keys(endpoint, APISERVER_DB_BYTES)) > 1
    )
