"""Detects failing and oversized client requests from etcd's gRPC counters.

etcd's metrics do not identify the client. Its log does, in the ``remote`` field of "request stats".
"""

from collections.abc import Iterator

from etcdscope.detect.causality import on_any_subject
from etcdscope.detect.detector import detector
from etcdscope.detect.facts.refusals import (
    MOST_REQUESTS,
    failed_share,
    failing_calls,
    failing_calls_evidence,
    failing_calls_summary,
    rejected_by_authentication,
    rejected_poll_evidence,
    scraped_members,
    severity_of_calls,
)
from etcdscope.detect.observed import observed
from etcdscope.detect.traits import Trait
from etcdscope.model.finding import CLUSTER, Finding, Limits, RuledOut, Severity, Subject
from etcdscope.model.incident import Step
from etcdscope.model.remedy import restart_each
from etcdscope.model.signal import (
    CLIENT_RECEIVED_BYTES,
    GRPC_ERRORS,
    GRPC_HANDLED,
    PUT_BYTES,
)
from etcdscope.model.timeseries.window import Window

_KV_SERVICE = "etcdserverpb.KV"
# The default of --max-request-bytes (DefaultMaxRequestBytes in server/embed/config.go).
DEFAULT_MAX_REQUEST_BYTES = 1.5 * 2**20
_OLD_TOKENS = "old tokens"
_LOG_IN_AGAIN = (
    Step(
        "Restart the failing clients, so that they log in again. etcd forgets its simple tokens"
        " when it restarts, and after five idle minutes."
    ),
    restart_each(
        "To keep tokens valid across restarts, give all members the same --auth-token=jwt,… with a"
        " key pair, one member at a time."
    ),
)
_AFTER_AUTH_ENABLE = (
    "Check the user and the roles of a failing client. If authentication was enabled before the"
    " clients had users, `etcdctl --user root auth disable` lets everybody in again."
)


@detector(
    "errors-rising",
    vital_sign="writes",
    traits=Trait.SYMPTOM | Trait.SPREADS,
    needs=(GRPC_HANDLED,),
    # A client that retries once a second stays below these rates. The etcd-mixin alerts at 5 %.
    limits={
        "most": MOST_REQUESTS,  # share of all reads and writes above which any code is critical
        "server_rate": 1.0,
        "server_share": 0.05,
        "impatient": 0.2,  # replaces "server_share" for codes that client timeouts cause
        "client_rate": 3.0,
        "client_share": 0.2,
        "times_before": 3.0,  # rate of client errors, relative to its baseline
        "refused": 5.0,  # seconds for which etcdscope's own calls have been rejected
    },
    # Persistent errors raise the baseline, which must not end the finding.
    hysteresis={"times_before": 0.2},
    opens_after=2.0,
    closes_after=6.0,
    # The rate is averaged over seconds and outlasts its cause, so it must not keep an incident
    # open.
    momentary=True,
    kubernetes="overload",
    impact="These requests fail; clients see the named error.",
    runbook=(
        Step(
            "See which method returns which code.",
            "curl -s {endpoint}/metrics | grep grpc_server_handled_total | grep -v ' 0$'",
        ),
        Step("Look up the error.", "etcdscope explain 'the error or the code'"),
        Step('Find the client: etcd\'s log has its address in "request stats".'),
    ),
    runbook_variants={_OLD_TOKENS: _LOG_IN_AGAIN},
)
def errors_rising(window: Window, limits: Limits) -> Iterator[Finding]:
    """Calls fail steadily, and more often than usual.

    Signal:  calls per second by method and code in every scrape of the last seven seconds or more,
             and their share of the method's calls; errors that etcdscope's own calls get. Server
             errors (Unavailable, Internal, DataLoss, ResourceExhausted) count from 5 %.
             DeadlineExceeded and Unknown count from 20 %, since impatient clients cause them.
             Client errors (InvalidArgument, PermissionDenied, …) count from 20 % as info, and only
             if there are three times as many as before. Calls that may be etcdscope's own are left
             out. It is critical if over half of all reads and writes fail, with any of these codes.
    Source:  grpc_server_handled_total, grpc_server_started_total.
    Means:   etcd refuses clients; the summary explains the code in etcd's words. Canceled, NotFound
             and OutOfRange are normal traffic, and so are all errors of streams (Watch,
             LeaseKeepAlive), because etcd 3.4 and 3.5 also count streams that merely ended. A cause
             such as a missing leader, a full quota or a slow disk takes this finding into its
             incident. If authentication rejects most requests, the summary says so.
    Next:    etcdscope does not see calls that still hang, and messages over 2 MiB, which gRPC
             refuses before it counts them.
    """
    failing = [calls for m in scraped_members(window) for calls in failing_calls(window, m)]
    share = failed_share(window, failing)
    severities = {c: s for c in failing if (s := severity_of_calls(window, limits, c))}
    if share > limits["most"]:
        severities = dict.fromkeys(failing, Severity.CRITICAL)
    probe_errors = list(rejected_poll_evidence(window, limits))
    if not severities and not probe_errors:
        return
    failures = sorted(severities, key=lambda calls: (severities[calls], calls.rate), reverse=True)
    summary = failing_calls_summary(window, failures) if failures else probe_errors[0].says
    rejected = rejected_by_authentication(window, failures[0]) if share > limits["most"] else None
    summary = rejected or summary
    has_old_tokens = bool(failures) and failures[0].code.name == "UNAUTHENTICATED"
    yield Finding(
        CLUSTER,
        max([*severities.values(), *(Severity.WARNING for _ in probe_errors)]),
        f"Most requests fail ({share:.0%}): {summary}" if share > limits["most"] else summary,
        (*(failing_calls_evidence(window, failure) for failure in failures[:6]), *probe_errors),
        confidence=0.95 if share > limits["most"] else 0.7,
        next_test=_AFTER_AUTH_ENABLE if rejected and not has_old_tokens else "",
        variant=_OLD_TOKENS if has_old_tokens else "",
    )


@detector(
    "request-too-large",
    needs=(GRPC_HANDLED, CLIENT_RECEIVED_BYTES),
    limits={
        "times": 3.0,  # minimum number of refusals
    },
    opens_after=0.5,
    closes_after=6.0,
    explains=(on_any_subject("errors-rising", within=20),),
    kubernetes="overload",
    impact="This object can no longer be written, however often its client tries. Others are fine.",
    runbook=(
        Step("Find the client: its own log names the object."),
        Step("Shrink the object: prune Helm histories, move data out of ConfigMaps and status."),
        restart_each("To gain time, raise --max-request-bytes on all members."),
    ),
)
def request_too_large(window: Window, limits: Limits) -> Iterator[Finding]:
    """A client repeatedly sends requests over etcd's limit of 1.5 MiB.

    Signal:  Put and Txn calls that end with InvalidArgument in every scrape of the last seven
             seconds or more, while the member receives at least 1.5 MiB for each of them beyond all
             stored data.
    Source:  grpc_server_handled_total, etcd_network_client_grpc_received_bytes_total.
    Means:   The client gets "etcdserver: request is too large". etcd refuses the same request every
             time.
    Not:     other invalid requests, which are small.
    Next:    etcdscope does not see the object, nor requests over 2 MiB, which gRPC refuses before
             it counts them. It may miss a few large requests while other members store much data,
             because stored data is counted for the whole cluster. With a custom --max-request-bytes
             it recognises only requests over 1.5 MiB.
    """
    for member in window.evaluable_members:
        view = observed(window, member)
        refused = [
            steps
            for method in ("Put", "Txn")
            if (steps := view.recent_steps(GRPC_ERRORS, f"{_KV_SERVICE}/{method}/InvalidArgument"))
            and all(step.increase for step in steps)
        ]
        refused_count = sum(step.increase for steps in refused for step in steps)
        if not refused or refused_count < limits["times"]:
            continue
        received, stored = (
            sum(step.increase for step in view.recent_steps(signal) or ())
            for signal in (CLIENT_RECEIVED_BYTES, PUT_BYTES)
        )
        request_bytes = (received - stored) / refused_count
        if request_bytes < DEFAULT_MAX_REQUEST_BYTES:
            continue
        seconds = sum(step.seconds for step in refused[0])
        yield Finding(
            Subject.member(member),
            Severity.WARNING,
            f"{window.label(member)} refused {refused_count:.0f} requests in {seconds:.0f} s:"
            " they are"
            f" about {request_bytes / 2**20:.1f} MiB, over etcd's limit of 1.5 MiB",
            (
                window.evidence(member, GRPC_ERRORS, refused_count, says=f"in {seconds:.0f} s"),
                window.evidence(
                    member,
                    CLIENT_RECEIVED_BYTES,
                    round(request_bytes),
                    limit=DEFAULT_MAX_REQUEST_BYTES,
                    name="bytes_a_refusal",
                ),
            ),
            ruled_out=(RuledOut("quota-exhausted", "the error is InvalidArgument"),),
            confidence=0.9,
        )
