"""The metrics of several agents in one exposition, which Prometheus accepts."""

from prometheus_client.parser import text_string_to_metric_families

from etcdscope.ui.federation.metrics import merged

OF_ONE = b"""# HELP lag_seconds How late.
# TYPE lag_seconds gauge
lag_seconds 0.5
# HELP dropped_total Dropped.
# TYPE dropped_total counter
dropped_total{sink="a b"} 3.0
# HELP margin Voters.
# TYPE margin gauge
margin{cluster="prod"} 1.0
margin{cluster="default"} 2.0
"""


def test_each_series_comes_once_and_each_family_too() -> None:
    text = merged({"x:1": OF_ONE, "y:1": OF_ONE, "z:1": b""})

    families = list(text_string_to_metric_families(text))
    found = {
        (sample.name, *sample.labels.values()): sample.value
        for family in families
        for sample in family.samples
    }
    assert [family.name for family in families] == [
        "etcdscope_agent_up", "lag_seconds", "dropped", "margin",
    ]  # fmt: skip
    assert found == {
        ("etcdscope_agent_up", "x:1"): 1,
        ("etcdscope_agent_up", "y:1"): 1,
        ("etcdscope_agent_up", "z:1"): 0,
        ("lag_seconds", "x:1"): 0.5,
        ("lag_seconds", "y:1"): 0.5,
        ("dropped_total", "x:1", "a b"): 3,
        ("dropped_total", "y:1", "a b"): 3,
        ("margin", "prod"): 1,  # x and y are a pair
        ("margin", "x:1"): 2,  # two clusters without a name
        ("margin", "y:1"): 2,
    }
    assert len(found) == sum(len(family.samples) for family in families)
