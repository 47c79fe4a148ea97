"""etcd's errors: found by what people paste, and the same as in etcd's own programs."""

import pytest

from etcdscope.core.reference import errors
from etcdscope.tools.explain.errors import code_called, error_in, errors_with


@pytest.mark.parametrize("text", [pytest.param(text, id=text[:60]) for text in errors()])
def test_error_is_found_by_its_text(text: str) -> None:
    assert error_in(text) == text


@pytest.mark.parametrize(
    ("said", "text"),
    [
        pytest.param(
            "mvcc: database space exceeded", "etcdserver: mvcc: database space exceeded", id="short"
        ),
        pytest.param(
            "DATABASE SPACE EXCEEDED", "etcdserver: mvcc: database space exceeded", id="capitals"
        ),
        pytest.param(
            "rpc error: code = Unavailable desc = etcdserver: no leader",
            "etcdserver: no leader",
            id="from gRPC",
        ),
        pytest.param(
            '{"level":"warn","msg":"apply failed","error":"etcdserver: leader changed"}',
            "etcdserver: leader changed",
            id="in a log line",
        ),
        pytest.param(
            "Error: etcdserver: request timed out, possibly due to connection lost",
            "etcdserver: request timed out, possibly due to connection lost",
            id="the longest wins",
        ),
        pytest.param(
            "Error from server: etcdserver: request timed out",
            "etcdserver: request timed out",
            id="through kubectl",
        ),
        pytest.param("100: Key not found (/foo) [12]", "Key not found", id="etcdctl of v2"),
        pytest.param(
            '{"errorCode":300,"message":"Raft Internal Error","index":7}',
            "Raft Internal Error",
            id="JSON of v2",
        ),
        pytest.param(
            "x509: certificate signed by unknown authority (possibly because …)",
            "certificate signed by unknown authority",
            id="TLS",
        ),
        pytest.param(
            "error execution phase check-etcd: etcd cluster is not healthy: failed to dial endpoint"
            " https://10.0.0.3:2379 with maintenance client: context deadline exceeded",
            "error execution phase check-etcd",
            id="what failed says more than a timeout",
        ),
        pytest.param(
            "error execution phase check-etcd: error syncing endpoints with etcd: x509:"
            " certificate has expired or is not yet valid",
            "certificate has expired",
            id="the cause says more than what failed",
        ),
        pytest.param(
            "StorageError: key not found, Code: 1, Key: /registry/leases/default/a",
            "StorageError: key not found, Code: 1",
            id="the API server's words are not etcd's",
        ),
        pytest.param(
            "The resourceVersion for the provided watch is too old.",
            "The provided continue parameter is too old",
            id="another text of the same",
        ),
        pytest.param(
            "grpc: received message larger than max (1683628 vs. 1572864)",
            "received message larger than max",
            id="gRPC's own",
        ),
    ],
)
def test_an_error_is_found_in_what_people_paste(said: str, text: str) -> None:
    assert error_in(said) == text


@pytest.mark.parametrize("said", ["", "all is well", "the key of this house", "leader", "300 ms"])
def test_other_words_are_no_error(said: str) -> None:
    assert error_in(said) is None


@pytest.mark.parametrize(
    ("word", "number"),
    [("RESOURCE_EXHAUSTED", 8), ("ResourceExhausted", 8), ("codes.Unavailable", 14), ("14", 14),
     ("Canceled", 1), ("deadline exceeded", 4), ("OK", 0)],
)  # fmt: skip
def test_a_code_is_found_by_name_and_number(word: str, number: int) -> None:
    found = code_called(word)

    assert found is not None
    assert found.number == number


@pytest.mark.parametrize("word", ["", "17", "300", "EXHAUSTED", "v2", "²", "9" * 5_000])
def test_other_words_are_no_code(word: str) -> None:
    assert code_called(word) is None


def test_a_code_has_etcds_own_errors() -> None:
    exhausted = errors_with("RESOURCE_EXHAUSTED")

    assert "etcdserver: too many requests" in exhausted
    assert "received message larger than max" not in exhausted


# --- against the programs themselves ---------------------------------------------------------
