"""The errors that etcd returns to clients and to etcdscope.

``Code.whose`` classifies a gRPC code as a "server" error, a "client" error, or "usual" in normal
operation. The thresholds are documented on the errors-rising detector.
"""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from etcdscope.model import thresholds
from etcdscope.model.finding import Evidence, Limits, Severity
from etcdscope.model.grpc_codes import BY_METRIC_NAME, Code
from etcdscope.model.measurements import SUSTAINED_GROWTH_SECONDS, Measurements, Unknown
from etcdscope.model.reading import Failure
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    APPLIED_INDEX,
    COMMITTED_INDEX,
    GRPC_ERRORS,
    GRPC_STARTED,
    STATUS_ERRORS,
)
from etcdscope.model.window import Window

REFUSAL_GAP_ENTRIES = thresholds.APPLY_REFUSAL_ENTRIES
# The agent's own calls can fail too, and always do on a learner. It calls these methods at no more
# than this rate.
AGENT_CALLS_PER_SECOND = 2.5
AGENT_METHODS = frozenset({"Range", "Status", "MemberList", "Authenticate", "HashKV"})
# A client with a short timeout causes the first; etcd 3.4 returns the second for cancelled calls.
_CLIENT_TIMEOUT_CODES = frozenset({"DEADLINE_EXCEEDED", "UNKNOWN"})

# Errors of api/v3rpc/rpctypes/error.go that indicate a fault on the member itself.
# reference/errors/ explains them, and a test keeps the two in sync.
MEMBER_FAULT_ERRORS = (
    "etcdserver: mvcc: database space exceeded",
    "etcdserver: too many requests",
    "etcdserver: no leader",
    "etcdserver: leader changed",
    "etcdserver: server stopped",
    "etcdserver: request timed out",
    "etcdserver: request timed out, possibly due to previous leader failure",
    "etcdserver: request timed out, possibly due to connection lost",
    "etcdserver: request timed out, waiting for the applied index took too long",
    "etcdserver: unhealthy cluster",
    "etcdserver: corrupt cluster",
    "etcdserver: context deadline exceeded",
    "etcdserver: no space",
    "raft: stopped",
)
# The few errors that a gRPC code may mean, by method.
ERRORS_BY_CODE_AND_METHOD = {
    ("INVALID_ARGUMENT", "Range"): ("key is not provided", "invalid sort option"),
    ("INVALID_ARGUMENT", "Put"): (
        "key is not provided",
        "key not found",
        "value is provided",
        "lease is provided",
        "request is too large",
    ),
    ("INVALID_ARGUMENT", "DeleteRange"): ("key is not provided",),
    ("FAILED_PRECONDITION", "LeaseGrant"): ("lease already exists",),
    ("FAILED_PRECONDITION", "MemberAdd"): (
        "member ID already exist",
        "Peer URLs already exists",
        "re-configuration failed due to not enough started members",
        "too many learner members in cluster",
    ),
    ("FAILED_PRECONDITION", "MemberUpdate"): ("Peer URLs already exists",),
    ("FAILED_PRECONDITION", "MemberRemove"): (
        "re-configuration failed due to not enough started members",
    ),
    ("FAILED_PRECONDITION", "MemberPromote"): (
        "re-configuration failed due to not enough started members",
        "can only promote a learner member",
        "can only promote a learner member which is in sync with leader",
    ),
    ("INVALID_ARGUMENT", "MemberAdd"): ("given member URLs are invalid",),
    ("INVALID_ARGUMENT", "MemberUpdate"): ("given member URLs are invalid",),
    ("FAILED_PRECONDITION", "MoveLeader"): ("not leader", "bad leader transferee"),
    ("FAILED_PRECONDITION", "AuthEnable"): (
        "root user does not exist",
        "root user does not have root role",
    ),
    ("FAILED_PRECONDITION", "UserAdd"): ("user name already exists",),
    ("FAILED_PRECONDITION", "RoleAdd"): ("role name already exists",),
    ("INVALID_ARGUMENT", "RoleAdd"): ("role name is empty",),
    ("INVALID_ARGUMENT", "Authenticate"): ("authentication failed, invalid user ID or password",),
    ("INVALID_ARGUMENT", "RoleGrantPermission"): ("permission not given",),
    ("FAILED_PRECONDITION", "UserRevokeRole"): ("role is not granted to the user",),
    ("FAILED_PRECONDITION", "RoleRevokePermission"): ("permission is not granted to the role",),
    ("FAILED_PRECONDITION", "Authenticate"): ("authentication is not enabled",),
    ("FAILED_PRECONDITION", "AuthStatus"): ("authentication is not enabled",),
    ("FAILED_PRECONDITION", "Downgrade"): (
        "cluster version not found during downgrade",
        "cluster has a downgrade job in progress",
        "no inflight downgrade job",
    ),
    ("INVALID_ARGUMENT", "Downgrade"): (
        "wrong downgrade target version format",
        "invalid downgrade target version",
    ),
}


class FailingCalls(Struct, frozen=True):
    """Failing calls of one method through one member; ``rate``: per second."""

    member: str
    method: str
    code: Code
    rate: float
    share: float
    severity: Severity


def failing_calls(window: Window, limits: Limits, member: str) -> Iterator[FailingCalls]:
    """Yield the member's failing calls that exceed the thresholds."""
    for key in window.keys(member, GRPC_ERRORS):
        service, method, name = (*key.split("/"), "", "", "")[:3]
        code = BY_METRIC_NAME.get(name)
        if code is None or code.at_fault == "usual":
            continue
        rate = Measurements(window, member).sustained_rate(GRPC_ERRORS, key)
        agent_rate = AGENT_CALLS_PER_SECOND if method in AGENT_METHODS else 0.0
        if not rate or rate < max(limits[f"{code.at_fault}_rate"], agent_rate):
            continue
        calls = Measurements(window, member).mean_rate(GRPC_STARTED, f"{service}/{method}") or rate
        failing = FailingCalls(member, method, code, rate, min(rate / calls, 1.0), Severity.WARNING)
        if reportable := _apply_thresholds(window, limits, failing, key):
            yield reportable


def _apply_thresholds(
    window: Window, limits: Limits, failing: FailingCalls, key: str
) -> FailingCalls | None:
    if failing.code.at_fault == "server":
        client_timeout = failing.code.name in _CLIENT_TIMEOUT_CODES
        return (
            failing
            if failing.share >= limits["impatient" if client_timeout else "server_share"]
            else None
        )
    if failing.share < limits["client_share"]:
        return None
    baseline = Measurements(window, failing.member).earlier_rate(
        GRPC_ERRORS, key, ago=2 * SUSTAINED_GROWTH_SECONDS
    )
    if isinstance(baseline, Unknown) or failing.rate < limits["times_before"] * baseline:
        return None
    return replace(failing, severity=Severity.INFO)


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


def failing_calls_summary(window: Window, failures: Sequence[FailingCalls]) -> str:
    """Return the headline: the worst errors, and the other members with errors."""
    worst = failures[0]
    others = {calls.member for calls in failures if calls.member != worst.member}
    also = f" (also {window.labels(others)})" if others else ""
    return (
        f"{worst.share:.0%} of {worst.method} calls through {window.label(worst.member)} fail with"
        f" {worst.code.metric}: {_likely_error(window, worst.code, worst.method)}{also}"
    )


def _likely_error(window: Window, code: Code, method: str) -> str:
    """Return the likely error message behind the code."""
    if code.name == "RESOURCE_EXHAUSTED":
        return _explain_resource_exhausted(window)
    texts = [f'"{text}"' for text in ERRORS_BY_CODE_AND_METHOD.get((code.name, method), ())]
    if texts:
        return texts[0] if len(texts) == 1 else f"one of {', '.join(texts)}"
    return code.brief


def _explain_resource_exhausted(window: Window) -> str:
    for member in window.members:
        alarms = window.last(member.id, STATUS_ERRORS)
        if alarms and isinstance(alarms.value, tuple) and "NOSPACE" in str(alarms.value):
            return '"database space exceeded", NOSPACE alarm is raised'
        gaps = [
            committed - applied
            for committed, applied in window.paired(
                member.id, COMMITTED_INDEX, APPLIED_INDEX, over=5
            )
        ]
        if gaps and max(gaps) > REFUSAL_GAP_ENTRIES / 2:
            return '"too many requests", the member applies entries too slowly'
    return "a message is too large (neither quota nor apply backlog is full)"


def failing_calls_evidence(window: Window, failing: FailingCalls) -> Evidence:
    return window.evidence(
        failing.member,
        GRPC_ERRORS,
        round(failing.rate, 2),
        name="errors_a_second",
        says=f"{failing.method} {failing.code.metric}, {failing.share:.0%} of its calls",
    )
