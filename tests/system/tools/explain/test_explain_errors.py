import re
from pathlib import Path

import pytest

from etcdscope.core.reference import errors
from etcdscope.core.reference.tables import files, parsed
from etcdscope_lab import programs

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
