"""Detects failing and oversized client requests from etcd's gRPC counters.

etcd's metrics do not identify the client. Its log does, in the ``remote`` field of "request stats".
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from etcdscope.core.detect.causality import on_any_subject
from etcdscope.core.detect.detector import RATE_PERIOD_SECONDS, detector
from etcdscope.core.detect.facts.answers import (
    Failures,
    etcd_may_fail_requests,
    failures,
    few_denied_reads,
    named_failures,
    requests_may_fail,
)
from etcdscope.core.detect.facts.lease_expiry import mass_expiry
from etcdscope.core.detect.facts.refusals import (
    failing_calls,
    failing_calls_evidence,
    failing_calls_summary,
    likely_error,
    rejected_by_authentication,
    rejected_poll_evidence,
    severity_of_calls,
)
from etcdscope.core.detect.facts.scrapes import scraped_members
from etcdscope.core.detect.inquiry import Inquiry
from etcdscope.core.detect.observed import observed
from etcdscope.core.detect.traits import Trait
from etcdscope.model.disruption import MOST, Requests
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
from etcdscope.model.incident import Step, needing_attention
from etcdscope.model.knowledge.behaviours import COUNTS_REFUSED_BYTES
from etcdscope.model.knowledge.grpc_codes import BY_METRIC_NAME, code_of_counter
from etcdscope.model.remedy import restart_each
from etcdscope.model.signal import (
    CLIENT_RECEIVED_BYTES,
    GRPC_ERRORS,
    GRPC_HANDLED,
    PUT_BYTES,
    Unit,
)
from etcdscope.model.timeseries.window import Window

_KV_SERVICE = "etcdserverpb.KV"
# The default of --max-request-bytes (DefaultMaxRequestBytes in server/embed/config.go).
DEFAULT_MAX_REQUEST_BYTES = 1.5 * 2**20
_OLD_TOKENS, _LOST_LEASES, _OLD_REVISIONS = "old tokens", "lost leases", "old revisions"
_REGISTER_AGAIN = (
    Step(
        "Restart the failing clients, so that they take new leases and write their keys again. etcd"
        " has deleted the keys of the expired leases."
    ),
    Step("Make the clients take a new lease when a renewal or a write says that theirs is gone."),
)
_START_AFRESH = (
    Step(
        "Restart the failing clients, so that they read the present state and continue from its"
        " revision."
    ),
    Step("If that happens after each compaction, keep more history, or make the clients faster."),
)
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


def _awaits_failures(inquiry: Inquiry) -> Iterator[float]:
    window, faults = inquiry.window, needing_attention(inquiry.incidents)
    if inquiry.has_critical or any(errors_rising.id in (i.cause, *i.effects) for i in faults):
        return
    if requests_may_fail(window, unless_known=True) or (
        not faults and etcd_may_fail_requests(window)
    ):
        yield inquiry.after(25.0)  # ten requests must fail, also on a quiet cluster


@detector(
    "errors-rising",
    undecided=_awaits_failures,
    vital_sign="writes",
    traits=Trait.SYMPTOM | Trait.SPREADS,
    needs=(GRPC_HANDLED,),
    # A client that retries once a second stays below these rates. The etcd-mixin alerts at 5 %.
    limits={
        "most": MOST,  # share of one kind of request above which any code counts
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
    impact="If a retry fails too, the client sees the named error.",
    runbook=(
        Step(
            "See which method returns which code.",
            "curl -s {endpoint}/metrics | grep grpc_server_handled_total | grep -v ' 0$'",
        ),
        Step("Look up the error.", "etcdscope explain 'the error or the code'"),
        Step('Find the client: etcd\'s log has its address in "request stats".'),
    ),
    runbook_variants={
        _OLD_TOKENS: _LOG_IN_AGAIN,
        _LOST_LEASES: _REGISTER_AGAIN,
        _OLD_REVISIONS: _START_AFRESH,
    },
)
def errors_rising(window: Window, limits: Limits) -> Iterator[Finding]:
    """Calls fail steadily, and more often than usual.

    Signal:  calls per second by method and code in every scrape of the last seven seconds or more,
             and their share of the method's calls; errors that etcdscope's own calls get. Server
             errors (Unavailable, Internal, DataLoss, ResourceExhausted) count from 5 %.
             DeadlineExceeded and Unknown count from 20 %, since impatient clients cause them.
             So does Canceled, which most timeouts get: those of reads from etcd 3.6 on, and
             those of writes, logins and new leases from 3.7 on.
             Client errors (InvalidArgument, PermissionDenied, …) count from 20 % as info, and only
             if there are three times as many as before. Each kind of request is also
             checked by itself, however quiet the cluster is: ten failures in seven seconds or more
             count if they are over half of their kind. That is critical for reads or writes, and
             a warning for logins, new leases and watches. Here NotFound and OutOfRange count too.
             It is a warning if the reads that succeed are so few that they may be those of other
             monitors, and most of the remaining ones fail.
             etcdscope's own calls never count, and neither do fewer than ten denied reads a second
             through a member, which health checks without a role cause.
    Source:  grpc_server_handled_total, grpc_server_started_total; for watches, the messages on
             their streams.
    Means:   etcd refuses clients; the summary explains the code in etcd's words. Other cancelled
             calls are normal traffic, and so are all errors of streams (Watch, LeaseKeepAlive),
             because etcd 3.4 and 3.5 also count streams that merely ended. A cause such as a
             missing leader, a full quota or a slow disk takes this finding into its incident. If
             authentication rejects most requests, or their leases have expired, the summary says
             so.
    Next:    etcdscope does not see calls that still hang, and messages over 2 MiB, which gRPC
             refuses before it counts them.
    """
    failing = [calls for m in scraped_members(window) for calls in failing_calls(window, m)]
    severities = {c: s for c in failing if (s := severity_of_calls(window, limits, c))}
    worst = sorted(severities, key=lambda calls: (severities[calls], calls.rate), reverse=True)
    probe_errors = list(rejected_poll_evidence(window, limits))
    evidence = (*(failing_calls_evidence(window, calls) for calls in worst[:6]), *probe_errors)
    severity = max([*severities.values(), *(Severity.WARNING for _ in probe_errors)], default=None)
    if most := [one for one in failures(window) if one.is_lasting and one.share > limits["most"]]:
        yield _most_fail(window, limits, most, evidence)
    elif unclear := [one for one in failures(window) if _may_hide_behind_monitors(one)]:
        yield _most_may_fail(window, unclear[0], evidence)
    elif severity:
        summary = failing_calls_summary(window, worst) if worst else probe_errors[0].says
        variant = _OLD_TOKENS if worst and worst[0].code.name == "UNAUTHENTICATED" else ""
        yield Finding(CLUSTER, severity, summary, evidence, confidence=0.7, variant=variant)


def _most_fail(
    window: Window, limits: Limits, most: Sequence[Failures], evidence: tuple[Evidence, ...]
) -> Finding:
    """Only reads and writes are critical: clients that have a token or a lease can still work."""
    of_keys = [one for one in most if one.requests in (Requests.READS, Requests.WRITES)]
    worst = max(of_keys or most, key=lambda one: one.failed)
    reason = _reason(window, worst)
    effect = f"Most {named_failures(window, of_keys or most)} fail"
    shares = tuple(
        Evidence(
            "failed_share",
            round(one.stated_share, 3),
            Unit.RATIO.value,
            limits["most"],
            GRPC_ERRORS.source,
            says=f"of the {one.requests}; {one.failed:.0f} calls, mostly {one.method} {one.code}",
        )
        for one in most
    )
    return Finding(
        CLUSTER,
        Severity.CRITICAL if of_keys else Severity.WARNING,
        f"{effect} ({worst.stated_share:.0%}): {reason.text}",
        (*evidence, *shares),
        confidence=0.95,
        next_test=reason.next_test,
        variant=reason.variant,
        clients_get=effect,
    )


def _may_hide_behind_monitors(one: Failures) -> bool:
    return one.requests is Requests.READS and one.is_lasting and one.may_be_most


def _most_may_fail(window: Window, reads: Failures, evidence: tuple[Evidence, ...]) -> Finding:
    reason = _reason(window, reads)
    share = Evidence(
        "failed_share",
        round(reads.stated_share, 3),
        Unit.RATIO.value,
        source=GRPC_ERRORS.source,
        says=f"of the reads; {reads.failed:.0f} calls, mostly {reads.method} {reads.code}",
    )
    return Finding(
        CLUSTER,
        Severity.WARNING,
        f"{reads.stated_share:.0%} of the reads fail, and the others may be those of monitors:"
        f" {reason.text}",
        (*evidence, share),
        confidence=0.8,
        next_test=reason.next_test,
        variant=reason.variant,
    )


class _Reason(NamedTuple):
    text: str
    variant: str = ""
    next_test: str = ""


def _reason(window: Window, worst: Failures) -> _Reason:
    if worst.requests is Requests.WATCHES:
        text = "etcd cancels them again and again, probably for a compacted revision"
        return _Reason(text, _OLD_REVISIONS)
    code = code_of_counter(worst.key) or BY_METRIC_NAME[worst.code]
    if (worst.requests, code.name) == (Requests.WRITES, "NOT_FOUND"):
        text = 'clients use leases that are gone ("requested lease not found")'
        if expiry := mass_expiry(window):
            text += f", after {expiry.leases:.0f} leases expired together"
        return _Reason(text, _LOST_LEASES)
    if (worst.requests, code.name) == (Requests.READS, "OUT_OF_RANGE"):
        text = "clients ask for revisions that are compacted, or do not exist yet"
        return _Reason(text, _OLD_REVISIONS)
    if worst.requests is not Requests.LOGINS and (why := rejected_by_authentication(window, code)):
        if code.name == "UNAUTHENTICATED":
            return _Reason(why, _OLD_TOKENS)
        return _Reason(why, next_test=_AFTER_AUTH_ENABLE)
    error = likely_error(window, code, worst.method)
    return _Reason(f"{worst.method} calls get {code.metric}{f': {error}' if error else ''}")


@detector(
    "denied-reads-unclear",
    impact="A client that reads rarely can be locked out without a message.",
    runbook=(Step('Find the client: etcd\'s log has its address in "request stats".'),),
)
def denied_reads_unclear(window: Window, limits: Limits) -> Iterator[BlindSpot]:
    """etcd keeps denying a few reads, and etcdscope cannot tell whose they are (a blind spot).

    Signal:  ten or more reads that end with PermissionDenied, at less than ten a second through a
             member. etcdscope's own are not counted.
    Source:  grpc_server_handled_total.
    Means:   Health checks without a role are denied on purpose. A client that lacks a permission
             looks the same.
    Not:     more denied reads, or denied writes, which errors-rising reports.
    """
    if members := [m for m in scraped_members(window) if few_denied_reads(window, m)]:
        yield BlindSpot(
            "denied-reads",
            CLUSTER,
            f"reads through {window.labels(members)} are denied; etcdscope cannot tell whether they"
            " are health checks, or those of a client that lacks a permission",
            "give the users of health checks a role that may read their key",
        )


@detector(
    "request-too-large",
    relies_on=(COUNTS_REFUSED_BYTES,),
    period=RATE_PERIOD_SECONDS,
    needs=(GRPC_HANDLED, CLIENT_RECEIVED_BYTES),
    limits={
        "times": 3.0,  # minimum number of refusals
    },
    opens_after=0.5,
    closes_after=6.0,
    explains=(on_any_subject("errors-rising", within=20),),
    kubernetes="overload",
    impact="This object can no longer be written, however often its client tries.",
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
