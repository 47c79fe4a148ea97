"""etcd's errors: found by what people paste, and the same as in etcd's own programs."""

import re
from pathlib import Path

import pytest

from etcdscope.core.reference import errors
from etcdscope.core.reference.tables import files, parsed
from etcdscope.tools.explain.errors import code_called, error_in, errors_with
from etcdscope_lab import programs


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

# etcd's list for clients, api/v3rpc/rpctypes/error.go.
V3 = [
    text
    for file in files("errors")
    if file.stem not in {"internal", "v2"}
    for text, error in parsed(file).items()
    if "said_by" not in error
]

# Texts that this release does not have yet, as read from its program.
ABSENT = {
    "3.5": {"invalid client api version", "invalid sort option"},
    "3.4": {
        "invalid client api version",
        "invalid sort option",
        "cluster ID mismatch",
        "permission not given",
        "request canceled",
        "context deadline exceeded",
        "cluster version not found during downgrade",
        "wrong downgrade target version format",
        "invalid downgrade target version",
        "cluster has a downgrade job in progress",
        "no inflight downgrade job",
    },
}


@pytest.mark.etcd
@pytest.mark.parametrize("version", ["3.4", "3.5"])
def test_every_error_exists_in_the_etcd_binary(version: str) -> None:
    program = _program(version)
    v2 = [text for text, e in errors().items() if e.number in {100, 101, 110, 300, 301, 401}]

    missing = {text for text in V3 if text.encode() not in program}

    assert missing == {f"etcdserver: {text}" for text in ABSENT[version]}
    assert all(text.encode() in program for text in v2)


@pytest.mark.etcd
@pytest.mark.parametrize("version", ["3.4", "3.5"])
def test_no_error_of_the_etcd_binary_is_missing(version: str) -> None:
    """Go's strings stand side by side, so each must begin with one of ours."""
    program = _program(version)
    known = [text.encode() for text in errors() if text.startswith("etcdserver: ")]
    said = {
        program[m.start() : m.start() + 80]
        for m in re.finditer(rb"etcdserver: (?=[a-zA-Z])", program)
    }

    assert len(said) > 50
    assert [text for text in said if not text.startswith(tuple(known))] == []


def _program(version: str) -> bytes:
    return Path(programs.find("etcd", version).path).read_bytes()
