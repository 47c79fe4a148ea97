"""Numbers with units that people read."""

from datetime import UTC

import pytest

from etcdscope.model.finding import CLUSTER, SELF, Evidence, Subject
from etcdscope.model.text import formatting


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (0.0, "0 ms"), (0.0004, "0.4 ms"), (0.0021, "2 ms"), (0.412, "412 ms"), (0.9999, "1.0 s"),
        (1.44, "1.4 s"), (9.96, "10 s"), (38.2, "38 s"), (119.9, "2 min"), (540, "9 min"),
        (7_199, "2.0 h"), (86_400 * 12, "12 d"), (float("inf"), "forever"), (-0.412, "-412 ms"),
        (0.00004, "< 0.1 ms"), (0.00005, "0.1 ms"), (-0.00004, "0 ms"),
    ],
)  # fmt: skip
def test_a_span_has_the_unit_that_people_would_take(seconds: float, expected: str) -> None:
    assert formatting.duration(seconds) == expected


@pytest.mark.parametrize(
    ("octets", "expected"),
    [
        (0, "0 B"),
        (1023, "1023 B"),
        (20_480, "20 KiB"),
        (2**20 - 1, "1 MiB"),
        (1.5 * 2**20, "1.5 MiB"),
        (2**24, "16 MiB"),
        (2**31, "2.0 GiB"),
        (-(2**31), "-2.0 GiB"),
    ],
)
def test_sizes_are_binary_like_the_quota(octets: float, expected: str) -> None:
    assert formatting.size(octets) == formatting.mib(octets) == expected
    assert formatting.value(octets, "B") == expected


def test_sizes_from_a_pasted_text_read_as_etcdctl_printed_them():
    sizes = [formatting.etcdctl_size(octets) for octets in (999, 20_480, 999_999, 2**31)]

    assert sizes == ["999 B", "20 kB", "1.0 MB", "2.1 GB"]


@pytest.mark.parametrize(
    ("value", "unit", "expected"),
    [
        (0.412, "s", "412 ms"), (1.2e9, "B", "1.1 GiB"), (0.61, "ratio", "61 %"), (2, "count", "2"),
        (88_120.0, "entries", "88 120 entries"), (0.25, "", "0.25"), ("refused", "", "refused"),
        ("", "", "none"), (1795330169.0, "unix s", "2026-11-22 06:49"), (0.001, "ratio", "< 1 %"),
        (17_030.7, "entries", "17 031 entries"),
    ],
)  # fmt: skip
def test_a_value_is_printed_in_its_unit(value: float | str, unit: str, expected: str) -> None:
    assert formatting.value(value, unit, UTC) == expected


@pytest.mark.parametrize(
    ("confidence", "expected"),
    [
        (0.9, "almost certain"),
        (0.89, "likely"),
        (0.7, "likely"),
        (0.69, "one of several possible causes"),
    ],
)
def test_confidence_is_printed_in_words(confidence: float, expected: str) -> None:
    assert formatting.certainty(confidence) == expected


@pytest.mark.parametrize(
    ("subject", "expected"),
    [
        (CLUSTER, "the cluster"), (SELF, "etcdscope"), (Subject.member("a"), "m1"),
        (Subject.member("c"), "c"), (Subject.link("a", "b"), "m1 → m2"),
        (Subject.endpoint("http://x:1"), "http://x:1"), (Subject("node", "n1"), "node n1"),
    ],
)  # fmt: skip
def test_a_subject_is_called_by_its_name(subject: Subject, expected: str) -> None:
    assert formatting.subject_label(subject, {"a": "m1", "b": "m2"}) == expected


@pytest.mark.parametrize(
    ("evidence", "expected"),
    [
        (Evidence("db_bytes", 15 * 2**20, "B", 2**24), "database size 15 MiB (limit 16 MiB)"),
        (Evidence("grpc_started", 12, "count", member="a", says="per second"), "m1: 12 requests/s"),
        (Evidence("grpc_started", 7, "count", says="Txn calls per second"), "7 Txn requests/s"),
        (
            Evidence("client_sent_bytes", 2**21, "B", says="per second, without watch events"),
            "sends 2 MiB/s to clients, without watch events",
        ),
        (
            Evidence("errors_a_second", 2.79, "count", says="Range Unknown, 23% of its calls"),
            "23 % of Range requests fail (Unknown), 2.79/s",
        ),
        (
            Evidence("commit_write_share", 1.0, "ratio", says="of the commit time is write"),
            "100 % of the commit time is write",
        ),
        (
            Evidence("wal_fsync_p90", 0.412, "s", 0.1, says="of 312 fsyncs"),
            "WAL fsync p90 412 ms (limit 100 ms), of 312 fsyncs",
        ),
    ],
)
def test_evidence_reads_as_words(evidence, expected):
    assert formatting.format_evidence(evidence, {"a": "m1"}) == expected
