"""A reader must be able to tell a query from a shell command."""

import promql_parser

from etcdscope.core.reference import alerts, situations, steps


def is_query(text):
    try:
        promql_parser.parse(text)
    except ValueError:
        return False
    return "_" in text  # `uptime` would be a valid query too


def test_every_step_with_a_query_names_prometheus():
    entries = (*alerts().values(), *situations().values())
    queries = [step for entry in entries for step in steps(entry.steps) if is_query(step.run)]

    assert len(queries) > 20
    assert [step.run for step in queries if "Prometheus" not in step.say] == []
