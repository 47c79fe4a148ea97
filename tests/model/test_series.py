"""Columns give back what they were given."""

from array import array

import pytest

from etcdscope.model.reading import Value
from etcdscope.model.timeseries.series import NO_POINTS, Columns, Point, SeriesCache


@pytest.mark.parametrize(
    ("values", "compact"),
    [
        pytest.param([1.5, 2.0], True, id="floats"),
        pytest.param([7, 2**53 + 1], True, id="indexes that no float can hold"),
        pytest.param([7, 2**64 - 1], False, id="the largest index"),
        pytest.param([7, 1.5, 8], False, id="both"),
        pytest.param([True, "a1"], False, id="no numbers"),
    ],
)
def test_values_keep_their_type(values: list[Value], compact: bool) -> None:
    series = Columns.of(Point(float(at), value) for at, value in enumerate(values))

    assert [(p.value, type(p.value)) for p in series] == [(v, type(v)) for v in values]
    assert isinstance(series.values, array) is compact


def test_series_of_the_same_readings_share_their_times() -> None:
    shared: SeriesCache = {}
    one, other = (NO_POINTS.extended([1.0, 2.0], [v, v], 0.0, shared) for v in (7.0, "a1"))

    later: SeriesCache = {}
    longer, shorter = (
        one.extended([3.0], [8.0], 0.0, later),
        other.extended([3.0], [""], 2.5, later),
    )

    assert one.times is other.times
    assert [*one] == [(1.0, 7.0), (2.0, 7.0)]
    assert [*longer] == [(1.0, 7.0), (2.0, 7.0), (3.0, 8.0)]
    assert [*shorter] == [(2.0, "a1"), (3.0, "")]


def test_series_are_one_object_until_their_numbers_differ() -> None:
    shared: SeriesCache = {}
    one, same, whole = (NO_POINTS.extended([1.0], [v], 0.0, shared) for v in (0.0, 0.0, 0))

    later: SeriesCache = {}
    rose, stayed = one.extended([2.0], [1.0], 0.0, later), same.extended([2.0], [0.0], 0.0, later)

    assert one is same
    assert type(whole.newest.value) is int
    assert ([*rose.values], [*stayed.values]) == ([0.0, 1.0], [0.0, 0.0])
