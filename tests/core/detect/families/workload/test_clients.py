"""Errors that clients get; in a busy healthy cluster none of them is a trouble."""

from typing import Any

import pytest
from tests.core.detect.scrapes import growing, scraped, seen
from tests.core.detect.windows import Ago, ago, found, look, window

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.families.workload.clients import errors_rising, request_too_large
from etcdscope.core.detect.families.workload.leases import lease_expiry_storm, leases_piling
from etcdscope.core.detect.families.workload.reads import list_storm, watchers_slow
from etcdscope.core.detect.families.workload.writes import (
    transaction_huge,
    txn_conflicts,
    write_hotspot,
)
from etcdscope.model.finding import Severity
from etcdscope.model.reading import Failure
from etcdscope.model.signal import (
    APPLIED_INDEX,
    CLIENT_RECEIVED_BYTES,
    CLIENT_SENT_BYTES,
    COMMITTED_INDEX,
    EVENTS_PENDING,
    EVENTS_SENT,
    GRPC_ERRORS,
    GRPC_STARTED,
    KEYS,
    LEADER,
    LEASES_EXPIRED,
    LEASES_GRANTED,
    LEASES_REVOKED,
    PUT_BYTES,
    PUTS,
    REVISION,
    SLOW_APPLIES,
    SLOW_WATCHERS,
    SNAPSHOT_MESSAGES,
    STATUS_ERRORS,
    VERSION,
)

MIB = 2.0**20


def calls(method: str, code: str, rate: float, of: float = 20.0) -> dict[Any, Any]:
    return {
        GRPC_ERRORS: {f"etcdserverpb.KV/{method}/{code}": growing(rate)},
        GRPC_STARTED: {f"etcdserverpb.KV/{method}": growing(of)},
    }


@pytest.mark.parametrize(
    ("told", "expected"),
    [
        pytest.param({}, [], id="none"),
        pytest.param(calls("Put", "Unavailable", 5), "warning", id="no leader"),
        pytest.param(calls("Put", "Unavailable", 0.5), [], id="a client that retries slowly"),
        pytest.param(calls("Put", "Unavailable", 5, of=200), [], id="few of many"),
        pytest.param(calls("Put", "DeadlineExceeded", 3), [], id="one impatient client"),
        pytest.param(calls("Put", "DeadlineExceeded", 10), "warning", id="many"),
        pytest.param(calls("Put", "ResourceExhausted", 20), "critical", id="all refused"),
        pytest.param(calls("Range", "NotFound", 20), [], id="normal: not found"),
        pytest.param(calls("Range", "OutOfRange", 5), [], id="normal: some lists expire"),
        pytest.param(calls("Range", "OutOfRange", 20), "critical", id="no revision is left"),
        pytest.param(calls("Put", "NotFound", 20), "critical", id="the leases are gone"),
        pytest.param(calls("Range", "Canceled", 3), [], id="normal: some are cancelled"),
        pytest.param(calls("Range", "Unavailable", 1, of=2), "warning", id="beside a monitor"),
        pytest.param(calls("Put", "NoSuchCode", 20), [], id="a code of the future"),
    ],
)
def test_errors_rise(told: dict[Any, Any], expected: str | list[str]) -> None:
    assert found(errors_rising, seen(told)) == ([("cluster", expected)] if expected else [])


@pytest.mark.parametrize(
    ("version", "method", "cancelled", "timed_out", "expected"),
    [
        pytest.param("3.6.14", "Range", 14, 6, "critical", id="all reads time out"),
        pytest.param("3.7.1", "RangeStream", 20, 0, "critical", id="all lists are cancelled"),
        pytest.param("3.6.14", "Range", 6, 0, "warning", id="many reads"),
        pytest.param("3.6.14", "Range", 3, 0, None, id="one impatient client"),
        pytest.param("3.7.5", "Put", 18, 2, "critical", id="all writes time out"),
        pytest.param("3.7.5", "Txn", 6, 0, "warning", id="many writes"),
        pytest.param("3.7.5", "Txn", 3, 0, None, id="one impatient writer"),
        pytest.param("", "Range", 20, 0, "critical", id="the version is not shown"),
    ],
)
def test_a_cancelled_request_has_failed(version, method, cancelled, timed_out, expected):
    told = calls(method, "Canceled", cancelled) | {VERSION: version}
    told[GRPC_ERRORS] |= calls(method, "DeadlineExceeded", timed_out)[GRPC_ERRORS]

    assert found(errors_rising, seen(told)) == ([("cluster", expected)] if expected else [])


@pytest.mark.parametrize(
    ("points", "expected"),
    [
        pytest.param(scraped(50.0, 100.0, 150.0), "info", id="begun just now"),
        pytest.param(scraped(150.0, 150.0, 150.0), None, id="over"),
        pytest.param(
            ago(*((900.0 - 5 * i, 50.0 * i) for i in range(180)), (1, 50.0 * 180)), None, id="habit"
        ),
        pytest.param(
            ago((590, 0.0), (16, 150.0), (11, 200.0), (6, 250.0), (1, 300.0)),
            "info",
            id="far more than before",
        ),
        pytest.param(scraped(5.0, 10.0, 15.0), None, id="too few"),
    ],
)
def test_a_clients_mistakes_are_a_note_where_they_are_new(
    points: Ago, expected: str | None
) -> None:
    reported = {
        GRPC_ERRORS: {"etcdserverpb.KV/Put/InvalidArgument": points},
        GRPC_STARTED: {"etcdserverpb.KV/Put": growing(20.0)},
    }

    assert found(errors_rising, seen(m1=reported)) == ([("cluster", expected)] if expected else [])


@pytest.mark.parametrize(
    ("told", "words"),
    [
        pytest.param(
            calls("Put", "ResourceExhausted", 9) | {STATUS_ERRORS: ("memberID:1 alarm:NOSPACE ",)},
            "database space exceeded",
            id="quota",
        ),
        pytest.param(
            calls("Put", "ResourceExhausted", 9)
            | {COMMITTED_INDEX: [9_000, 9_100], APPLIED_INDEX: [100, 150]},
            "too many requests",
            id="backlog",
        ),
        pytest.param(
            calls("Put", "ResourceExhausted", 9) | {STATUS_ERRORS: ()},
            "a message is too large",
            id="message",
        ),
        pytest.param(
            calls("Put", "ResourceExhausted", 9) | {STATUS_ERRORS: [("alarm:NOSPACE",), ()]},
            "the NOSPACE alarm that has just ended",
            id="disarmed",
        ),
        pytest.param(calls("Put", "ResourceExhausted", 9), "a NOSPACE alarm", id="no status"),
        pytest.param(
            calls("Put", "Unavailable", 9), "no leader, timed out, or is shutting down", id="any"
        ),
        pytest.param(calls("MoveLeader", "DataLoss", 9), "hold different data", id="data"),
        pytest.param(
            calls("Compact", "Internal", 9), "RPC itself failed", id="no text of etcd has it"
        ),
    ],
)
def test_a_code_is_reported_in_words(told: dict[Any, Any], words: str) -> None:
    (finding,) = errors_rising(seen(told))

    assert words in finding.summary
    assert "(also m2 and m3)" in finding.summary
    assert finding.evidence[0].value == 9


@pytest.mark.parametrize(
    ("code", "auth_calls", "named"),
    [
        pytest.param("InvalidArgument", ["AuthEnable"], True, id="switched on"),
        pytest.param("InvalidArgument", ["Authenticate"], True, id="on since before a restart"),
        pytest.param("InvalidArgument", [], False, id="no sign of it"),
        pytest.param("InvalidArgument", ["AuthEnable/FailedPrecondition"], False, id="no root"),
        pytest.param("InvalidArgument", ["Authenticate/FailedPrecondition"], False, id="off"),
        pytest.param(
            "InvalidArgument", ["AuthEnable", "Authenticate", "AuthDisable"], False, id="off again"
        ),
        pytest.param("PermissionDenied", [], True, id="certificates without a role"),
        pytest.param("Unavailable", ["AuthEnable"], False, id="another fault"),
    ],
)
def test_authentication_is_named_if_it_rejects_most_requests(code, auth_calls, named):
    counters = calls("Put", code, 20)
    for call in auth_calls:
        method, _, error = call.partition("/")
        counters[GRPC_STARTED][f"etcdserverpb.Auth/{method}"] = scraped(1.0, 1.0, 1.0)
        if error:
            counters[GRPC_ERRORS][f"etcdserverpb.Auth/{call}"] = scraped(1.0, 1.0, 1.0)

    (finding,) = errors_rising(seen(counters))

    assert ("authentication is enabled" in finding.summary) is named


def test_clients_with_forgotten_tokens_are_restarted_and_authentication_stays_on():
    (finding,) = errors_rising(seen(calls("Put", "Unauthenticated", 20)))

    assert errors_rising.runbook_variants[finding.variant][0].say.startswith("Restart the failing")
    assert "auth disable" not in finding.next_test


@pytest.mark.parametrize(
    ("failure", "detail", "since", "expected"),
    [
        (Failure.REJECTED, "m1:2379 said no: etcdserver: too many requests.", 8, True),
        (Failure.REJECTED, "m1:2379 said no: etcdserver: too many requests.", 2, False),
        (Failure.REJECTED, "m1:2379 said no: etcdserver: rpc not supported for learner.", 8, False),
        (Failure.REJECTED, "m1:2379 said no: something new.", 8, False),
        (Failure.TIMEOUT, "m1:2379 gave no answer in time.", 8, False),
    ],
)
def test_what_we_receive_ourselves_counts(
    failure: Failure, detail: str, since: float, expected: bool
) -> None:
    ours = look("probe", "m1", failure, since=since, detail=detail)

    reported = list(errors_rising(window({}, targets=[ours])))

    assert [f.severity for f in reported] == ([Severity.WARNING] if expected else [])
    assert all("too many requests" in f.summary for f in reported)


def test_one_refusal_that_is_not_repeated_yet_is_no_trouble() -> None:
    """A hash that was under way as the member stopped in order; the next is due in a minute."""
    words = "m1:2379 said no: etcdserver: server stopped."
    ours = look("hashes", "m1", Failure.REJECTED, at=8, since=8, failures=1, detail=words)

    assert list(errors_rising(window({}, targets=[ours]))) == []


@pytest.mark.parametrize(
    ("refused", "read", "stored", "expected"),
    [
        pytest.param(5.0, 8 * MIB, 1e4, [("m1", "warning")], id="1.6 MiB each"),
        pytest.param(5.0, 1e6, 1e4, [], id="small ones are wrong in another way"),
        pytest.param(5.0, 60 * MIB, 55 * MIB, [], id="much is written beside them"),
        pytest.param(0.2, 0.4 * MIB, 1e4, [], id="a few"),
    ],
)
def test_requests_are_too_large(
    refused: float, read: float, stored: float, expected: list[tuple[str, str]]
) -> None:
    reported = calls("Put", "InvalidArgument", refused) | {
        CLIENT_RECEIVED_BYTES: growing(read),
        PUT_BYTES: growing(stored),
    }

    assert (
        found(request_too_large, seen({CLIENT_RECEIVED_BYTES: growing(1.0)}, m1=reported))
        == expected
    )


ALL = (errors_rising, request_too_large, transaction_huge, write_hotspot, txn_conflicts,
       watchers_slow, list_storm, leases_piling, lease_expiry_storm)  # fmt: skip


@pytest.mark.parametrize("detector", [pytest.param(d, id=d.id) for d in ALL])
def test_a_busy_healthy_cluster_is_quiet(detector: Detector) -> None:
    """As measured on three members under 50 writes a second, with a Kubernetes' watches."""
    reported = {
        GRPC_STARTED: {
            "etcdserverpb.KV/Range": growing(60.0),
            "etcdserverpb.KV/Put": growing(17.0),
            "etcdserverpb.KV/Txn": growing(40.0),
            "etcdserverpb.Maintenance/Status": growing(2.0),
        },
        GRPC_ERRORS: {
            "etcdserverpb.KV/Range/OutOfRange": growing(0.3),
            "etcdserverpb.KV/Range/Canceled": growing(1.0),
            "etcdserverpb.Lease/LeaseRevoke/NotFound": growing(1.0),
        },
        PUTS: growing(170.0),
        PUT_BYTES: growing(170.0 * 1_500),
        KEYS: growing(0.2, 20_000.0),
        CLIENT_RECEIVED_BYTES: growing(3e5),
        CLIENT_SENT_BYTES: growing(2e6),
        EVENTS_SENT: growing(700.0),
        EVENTS_PENDING: scraped(0.0, 3.0, 0.0, 1.0, 0.0),
        SLOW_WATCHERS: scraped(0.0, 1.0, 0.0, 0.0, 1.0),
        SNAPSHOT_MESSAGES: growing(0.0),
        LEASES_GRANTED: growing(2.0, 4_000.0),
        LEASES_REVOKED: growing(2.0, 3_900.0),
        LEASES_EXPIRED: growing(2.0),
        SLOW_APPLIES: growing(0.1),
        APPLIED_INDEX: [1_000 + 88 * i for i in range(28)],
        REVISION: [500 + 85 * i for i in range(28)],
        LEADER: "m1",
    }

    assert found(detector, seen(reported)) == []
