"""What an incident's timeline says was done to the cluster."""

import numpy as np
import pytest
from tests.output.states import incident

from etcdscope.agent.views.actions import CHARTS, actions_of
from etcdscope.agent.views.chart_data import Drawn
from etcdscope.model.finding import CLUSTER, Severity

T0 = 1_700_000_000.0
AT = T0 + np.arange(0.0, 300.0, 5.0)
NAMES = {"a1": "m1", "a2": "m2", "a3": "m3"}
FAULT = incident("quota-near", CLUSTER, Severity.WARNING, "nearly full", since=T0, opened_at=T0)


def series(first, *changes):
    """Each change is its time in seconds and the new value."""
    values = np.full(AT.shape, float(first))
    for second, value in changes:
        values[T0 + second < AT] = value
    return values


def said(chart_id, **by_member):
    lines = tuple((member, "", values) for member, values in by_member.items())
    charts = [
        Drawn(one, AT, lines if one.id == chart_id else (), NAMES, "history") for one in CHARTS
    ]
    return [(action.at - T0, action.say) for action in actions_of(FAULT, charts, ())]


@pytest.mark.parametrize(
    ("starts", "expected"),
    [
        ((101, 109), [(101, "m1 started again."), (109, "m2 started again.")]),
        ((103, 101), [(101, "m2 started again."), (103, "m1 started again.")]),
        ((104.75, 105.25), [(104.75, "m1 and m2 started again.")]),
    ],
)
def test_restarts_share_a_time_only_if_they_happened_together(starts, expected):
    first, second = (series(T0 - 900, (second, T0 + second)) for second in starts)

    assert said("started", a1=first, a2=second) == expected


@pytest.mark.parametrize(
    ("keys", "falls"),
    [
        pytest.param(series(2, (100, 3), (110, 2)), [], id="the lock of fix"),
        pytest.param(series(0, (100, 1), (105, 0), (115, 1), (120, 0)), [], id="two locks"),
        pytest.param(series(2, (100, 1)), ["2 to 1"], id="one of two keys"),
        pytest.param(series(1, (10, 2), (200, 1)), ["2 to 1"], id="a key that stayed for minutes"),
        pytest.param(series(2, (100, 50), (110, 2)), ["50 to 2"], id="many short-lived keys"),
    ],
)
def test_a_lock_that_comes_and_goes_is_no_deletion(keys, falls):
    expected = [f"Keys were deleted: their number fell from {fall}." for fall in falls]

    assert [say for _, say in said("keys", a1=keys, a2=keys)] == expected
