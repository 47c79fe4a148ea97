"""What the page of a metric advises, and what it says of a query."""

import pytest

from etcdscope.tools.explain.answers import answer_text

SIZE, QUOTA = "etcd_mvcc_db_total_size_in_bytes", "etcd_server_quota_backend_bytes"


@pytest.mark.parametrize(
    ("metric", "remedy"),
    [
        (SIZE, "Defragment"),
        ("etcd_server_proposals_pending", "fast disk"),
        ("process_open_fds", "LimitNOFILE"),
    ],
)
def test_a_metric_that_is_high_has_a_remedy(metric: str, remedy: str) -> None:
    page = answer_text(f"{metric} is high, what do I do?")

    assert page
    assert any(remedy in step.say for step in page.runbook)


@pytest.mark.parametrize(
    ("query", "others"),
    [
        (f"({SIZE} / {QUOTA}) * 100 > 80", [QUOTA]),
        (f'{SIZE}{{job="etcd"}} / {QUOTA} and {QUOTA}', [QUOTA]),
        (f"{SIZE} / etcd_moon", []),
        ('grpc_server_handled_total{grpc_code="OK"} / grpc_server_handled_total', []),
        ("grpc_server_handling_seconds_sum / grpc_server_handling_seconds_count", []),
    ],
)
def test_each_other_metric_of_a_query_gets_one_sentence(query: str, others: list[str]) -> None:
    page = answer_text(query)

    assert page
    assert page.kind == "metric"
    said = [fact for title, fact in page.facts.items() if title.startswith("Metric ")]
    assert [one.partition(": ")[0] for one in said] == others
