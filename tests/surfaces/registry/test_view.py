"""What the API is given."""

import json

import msgspec
import pytest
from jsonschema import Draft202012Validator
from tests.detect.windows import NOW, ago, window
from tests.surfaces.registry.states import LIVE

from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import REGISTRY
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT, CountHistory
from etcdscope.surfaces.registry.objects import schema
from etcdscope.surfaces.registry.view import NotCounted, compared, counts_of, latest, tree

HOUR = 3600.0


def counted(hours: int) -> CountHistory:
    count_history = CountHistory()
    for hour in range(hours):
        at = NOW - 60 - (hours - 1 - hour) * HOUR
        count_history = count_history.extended(replace(LIVE, at=at, revision=1000 + hour))
    return counts_of(window({REGISTRY_ENDPOINT: {REGISTRY: ago((60.0, count_history))}}))


def test_last_count_matches_the_schema() -> None:
    reported = json.loads(msgspec.json.encode(latest(counted(3))))
    Draft202012Validator(schema()["registry.schema.json"]).validate(reported)
    assert reported["revision"] == 1002


def test_treemap_of_the_last_count() -> None:
    assert tree(counted(3))["keys"] == LIVE.total.keys


@pytest.mark.parametrize(
    ("before", "after", "revisions"),
    [
        pytest.param(None, None, 24, id="a day"),
        pytest.param(NOW - 2 * HOUR, None, 2, id="two hours"),
        pytest.param(NOW - 3 * HOUR, NOW - HOUR, 2, id="between two moments"),
    ],
)
def test_counts_are_compared(before: float | None, after: float | None, revisions: int) -> None:
    assert compared(counted(26), before, after).revisions == revisions


@pytest.mark.parametrize(
    ("looked", "says"),
    [
        (window(), "There is no count yet"),
        (
            window(
                targets=[
                    TargetHealth(
                        SourceName.REGISTRY,
                        REGISTRY_ENDPOINT,
                        "",
                        NOW,
                        NOW,
                        Failure.TIMEOUT,
                        "m2 hung",
                    )
                ]
            ),
            "Counting the keys failed: m2 hung",
        ),
        (
            window(targets=[TargetHealth(SourceName.REGISTRY, REGISTRY_ENDPOINT, "", NOW, NOW)]),
            "stores no Kubernetes objects",
        ),
    ],
)
def test_missing_count_is_explained(looked: Window, says: str) -> None:
    with pytest.raises(NotCounted, match=says):
        counts_of(looked)


def test_count_before_the_first_is_explained() -> None:
    with pytest.raises(NotCounted, match="There is no count that old"):
        compared(counted(3), NOW - 99 * HOUR)
    with pytest.raises(NotCounted, match="only one count"):
        compared(counted(1))
