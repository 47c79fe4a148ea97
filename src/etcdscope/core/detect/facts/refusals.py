"""The errors that etcd returns to clients and to etcdscope.

``Code.whose`` classifies a gRPC code as a "server" error, a "client" error, or "usual" in normal
operation. The thresholds are documented on the errors-rising detector.
"""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from etcdscope.core.detect.facts.answers import error_codes
from etcdscope.core.detect.facts.authentication import authentication_is_on
from etcdscope.core.detect.facts.replication import apply_gaps
from etcdscope.core.detect.facts.scrapes import scraped_members
from etcdscope.model.finding import Evidence, Limits, Severity
from etcdscope.model.knowledge import thresholds
from etcdscope.model.knowledge.grpc_codes import (
    ERRORS_BY_CODE_AND_METHOD,
    MEMBER_FAULT_ERRORS,
    Code,
)
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    GRPC_ERRORS,
    GRPC_STARTED,
    STATUS_ERRORS,
)
from etcdscope.model.timeseries.measurements import SUSTAINED_GROWTH_SECONDS, Measurements, Unknown
from etcdscope.model.timeseries.window import Window

REFUSAL_GAP_ENTRIES = thresholds.APPLY_REFUSAL_ENTRIES
# Other monitors call these methods too, and their calls always fail on a learner. One of them calls
# at no more than this rate.
MONITOR_CALLS_PER_SECOND = 2.5
MONITOR_METHODS = frozenset({"Range", "Status", "MemberList", "Authenticate", "HashKV"})
# A client with a short timeout causes these.
_CLIENT_TIMEOUT_CODES = frozenset({"DEADLINE_EXCEEDED", "UNKNOWN", "CANCELLED"})
# What the clients lack if authentication rejects them, and etcd's error, by code.
_MISSING_CREDENTIALS = {
    "INVALID_ARGUMENT": 'clients probably send no user ("user name is empty")',
    "PERMISSION_DENIED": 'their users lack a role ("permission denied")',
    "UNAUTHENTICATED": 'their tokens are invalid ("invalid auth token")',
}


class FailingCalls(Struct, frozen=True):
    """Failing calls of one method through one member; ``rate``: per second."""

    member: str
    key: str
    method: str
    code: Code
    rate: float
    share: float


def failing_calls(window: Window, member: str) -> Iterator[FailingCalls]:
    """Yield the calls that keep failing at a rate that no other monitor accounts for."""
    counters = Measurements(window, member)
    for key, code in _error_keys(window, member):
        service, method, _ = key.split("/")
        rate = counters.sustained_rate(GRPC_ERRORS, key)
        rate = rate or counters.batched_rate(GRPC_ERRORS, key)
        if rate and rate >= (MONITOR_CALLS_PER_SECOND if method in MONITOR_METHODS else 0.0):
            calls = counters.mean_rate(GRPC_STARTED, f"{service}/{method}") or rate
            yield FailingCalls(member, key, method, code, rate, min(rate / calls, 1.0))


def _error_keys(window: Window, member: str) -> Iterator[tuple[str, Code]]:
    for key, code in error_codes(window, member):
        if code.at_fault != "usual" and key.count("/") == 2:
            yield key, code


def severity_of_calls(window: Window, limits: Limits, failing: FailingCalls) -> Severity | None:
    if failing.rate < limits[f"{failing.code.at_fault}_rate"]:
        return None
    if failing.code.at_fault == "server":
        client_timeout = failing.code.name in _CLIENT_TIMEOUT_CODES
        threshold = limits["impatient" if client_timeout else "server_share"]
        return Severity.WARNING if failing.share >= threshold else None
    if failing.share < limits["client_share"]:
        return None
    counters = Measurements(window, failing.member)
    baseline = counters.earlier_rate(GRPC_ERRORS, failing.key, ago=2 * SUSTAINED_GROWTH_SECONDS)
    if isinstance(baseline, Unknown) or failing.rate < limits["times_before"] * baseline:
        return None
    return Severity.INFO


def rejected_poll_evidence(window: Window, limits: Limits) -> Iterator[Evidence]:
    """Yield persistent errors of the agent's own calls that indicate a fault on the member."""
    for target in window.targets.values():
        # Measure up to the last poll, because a source may be polled only once a minute.
        duration = target.at - target.since
        if target.failure is not Failure.REJECTED or duration < limits["refused"]:
            continue
        matching = [text for text in MEMBER_FAULT_ERRORS if text in target.detail]
        if not matching:
            continue
        error = max(matching, key=len)  # several begin with "request timed out"
        description = (
            f"{window.label(target.member)} rejects etcdscope's own {target.source}: {error}"
        )
        yield Evidence(
            "refused", error, source=target.source, member=target.member, says=description
        )


def rejected_by_authentication(window: Window, code: Code) -> str | None:
    """Return why authentication rejects the clients, given that most of their requests fail."""
    reason = _MISSING_CREDENTIALS.get(code.name)
    # InvalidArgument has other reasons too, but those hardly affect most requests.
    ambiguous = code.name == "INVALID_ARGUMENT"
    if reason is None or (ambiguous and not authentication_is_on(window, scraped_members(window))):
        return None
    return f"authentication is enabled, and {reason}"


def failing_calls_summary(window: Window, failures: Sequence[FailingCalls]) -> str:
    """Return the headline: the worst errors, and the other members with errors."""
    worst = failures[0]
    others = {calls.member for calls in failures if calls.member != worst.member}
    also = f" (also {window.labels(others)})" if others else ""
    return (
        f"{worst.share:.0%} of {worst.method} calls through {window.label(worst.member)} fail with"
        f" {worst.code.metric}: {likely_error(window, worst.code, worst.method)}{also}"
    )


def likely_error(window: Window, code: Code, method: str) -> str:
    """Return the likely error message behind the code."""
    if code.name == "RESOURCE_EXHAUSTED":
        return _explain_resource_exhausted(window)
    texts = [f'"{text}"' for text in ERRORS_BY_CODE_AND_METHOD.get((code.name, method), ())]
    may_lack_user = code.name == "INVALID_ARGUMENT" and method != "Authenticate"
    if texts and may_lack_user and authentication_is_on(window, scraped_members(window)):
        texts.insert(0, '"user name is empty"')
    if texts:
        return texts[0] if len(texts) == 1 else f"one of {', '.join(texts)}"
    return code.brief


def _explain_resource_exhausted(window: Window) -> str:
    for member in window.members:
        alarms = window.last(member.id, STATUS_ERRORS)
        if alarms and isinstance(alarms.value, tuple) and "NOSPACE" in str(alarms.value):
            return '"database space exceeded", NOSPACE alarm is raised'
        gaps = apply_gaps(window, member.id, 5)
        if gaps and max(gaps) > REFUSAL_GAP_ENTRIES / 2:
            return '"too many requests", the member applies entries too slowly'
    # The counters that a scrape shows now can be from before a disarm.
    earlier = (window.values(m.id, STATUS_ERRORS, over=STATUS_ERRORS.keep) for m in window.members)
    if any("NOSPACE" in str(errors) for errors in earlier):
        return "the NOSPACE alarm that has just ended, or a message that is too large"
    if not any(window.last(member.id, STATUS_ERRORS) for member in window.members):
        return "a NOSPACE alarm, which etcdscope cannot read, or a message that is too large"
    return "a message is too large (neither quota nor apply backlog is full)"


def failing_calls_evidence(window: Window, failing: FailingCalls) -> Evidence:
    return window.evidence(
        failing.member,
        GRPC_ERRORS,
        round(failing.rate, 2),
        name="errors_a_second",
        says=f"{failing.method} {failing.code.metric}, {failing.share:.0%} of its calls",
    )
