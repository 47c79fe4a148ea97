"""What the API is given."""

import json

import msgspec
import pytest
from jsonschema import Draft202012Validator
from tests.core.detect.windows import NOW, ago, window
from tests.tools.registry.states import LIVE

from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.records import replace
from etcdscope.model.signal import DB_IN_USE_BYTES, REGISTRY
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window
from etcdscope.model.values.keyspace import REGISTRY_ENDPOINT, Cell, CountHistory, KeyspaceCount
from etcdscope.tools.registry.objects import schema
from etcdscope.tools.registry.view import NotCounted, compared, counts_of, latest, present, tree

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


def viewed(counted_mib, *in_use_mib, **more):
    """The size in use is from before the count, and from now."""
    cell = Cell("/registry/pods", "pods", keys=100, value_bytes=counted_mib << 20)
    counts = CountHistory((KeyspaceCount(NOW - 60, "m2", 1000, (cell,), **more),))
    sizes = ago(*zip((70.0, 1.0), (float(one << 20) for one in in_use_mib), strict=True))
    seen = {REGISTRY_ENDPOINT: {REGISTRY: ago((60.0, counts))}, "m1": {DB_IN_USE_BYTES: sizes}}
    return present(counts, window(seen))


@pytest.mark.parametrize(
    ("shown", "headline", "note"),
    [
        (lambda: viewed(4, 5, 35), "has grown by 30 MiB since", "counts again now"),
        (lambda: viewed(40, 50, 5), "much data has been deleted", "counts again now"),
        (lambda: viewed(900, 1000, 1500), "has grown by 500 MiB", "counts again now"),
        (lambda: viewed(900, 1000, 1500, read_bytes=1 << 30), "grown by 500 MiB", "its budget"),
    ],
)
def test_an_outdated_count_says_so_first(shown, headline, note):
    assert headline in shown().headline
    assert note in shown().notes[0]
    assert shown().notes[1].startswith("At that time: Largest resource: pods")


def test_a_count_that_still_fits_has_its_own_headline():
    assert viewed(40, 50, 55).headline.startswith("Largest resource: pods")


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
