"""A line says what failed and why: the answer is for whoever failed."""

import json

import pytest
from tests.tools.explain.paste.test_cases import answer, steps

COMPACTED = "mvcc: required revision has been compacted"


def line(message: str, error: str) -> str:
    return json.dumps({"level": "warn", "caller": "etcd/a.go:1", "msg": message, "error": error})


@pytest.mark.parametrize(
    ("message", "error", "name"),
    [
        ("failed to get hashKV", COMPACTED, "hash-check-failed"),
        ("failed to apply request", COMPACTED, f"etcdserver: {COMPACTED}"),
        ("failed to revoke lease", "lease not found", "lease-not-revoked"),
        ("failed to revoke lease", "etcdserver: request timed out", "lease-not-revoked"),
        ("failed to revoke lease", "etcdserver: corrupt cluster", "members-differ"),
    ],
)
def test_a_task_of_etcd_gets_no_advice_for_clients(message: str, error: str, name: str) -> None:
    assert answer(line(message, error)).name == name


def test_a_failed_task_hides_no_cause() -> None:
    task = line("failed to revoke lease", "etcdserver: request timed out")
    cause = line("prober detected unhealthy status", "dial tcp 10.0.0.2:2380: i/o timeout")

    assert answer(f"{task}\n{cause}").name == answer(cause).name


def test_a_compacted_revision_amid_other_words_has_steps() -> None:
    assert answer(f"starting\nwatch ended (etcdserver: {COMPACTED}), retry\ndone").runbook


@pytest.mark.parametrize(
    "why", ["permission denied", "no space left on device", "cannot allocate memory"]
)
@pytest.mark.parametrize(
    "line",
    [
        '{"level":"panic","msg":"failed to recover v3 backend from snapshot","error":"%s"}',
        '{"level":"fatal","msg":"failed to open WAL","error":"%s"}',
        "2024-01-01 10:00:00.000001 C | snap: cannot read file 1.snap: %s",
    ],
)
def test_a_file_that_the_system_refuses_is_not_called_damaged(line: str, why: str) -> None:
    advice = steps(answer(line % f"open /var/lib/etcd/member/snap/db: {why}"))

    assert "member remove" not in advice
    assert "--initial-cluster" not in advice
