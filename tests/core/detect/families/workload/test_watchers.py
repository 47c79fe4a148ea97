"""Watchers that keep growing."""

import pytest
from tests.core.detect.windows import ago, found, window

from etcdscope.core.detect.families.workload.watchers import watchers_leaking
from etcdscope.model.signal import WATCHERS, WATCHERS_LONG


def watchers(at_age):
    """Return two minutes of scrapes and seven hours of minutes, from a function of their age."""
    return {
        WATCHERS: ago(*((age, float(at_age(age))) for age in range(120, -1, -5))),
        WATCHERS_LONG: ago(*((age, float(at_age(age))) for age in range(7 * 3600, -1, -60))),
    }


def leak(rate, began, ended=0):
    return lambda age: 300 + rate * max(began - max(age, ended), 0)


@pytest.mark.parametrize(
    ("at_age", "severity"),
    [
        pytest.param(lambda _: 80_000, None, id="many, but stable"),
        pytest.param(lambda age: 300 if age > 12 else 30_000, None, id="clients reconnect"),
        pytest.param(
            lambda age: 20_000 * ((age < 150) + (age < 50)), None, id="a rolling restart of peers"
        ),
        pytest.param(leak(200, began=30), "info", id="a leak has begun"),
        pytest.param(leak(200, began=300), "warning", id="it goes on"),
        pytest.param(leak(1, began=3600), "info", id="a slow leak"),
        pytest.param(leak(1, began=6 * 3600), "warning", id="it goes on for hours"),
        pytest.param(leak(200, began=3600, ended=400), None, id="it has stopped"),
    ],
)
def test_steady_growth_is_a_note_and_then_a_warning(at_age, severity):
    expected = [("m1", severity)] if severity else []

    assert found(watchers_leaking, window({"m1": watchers(at_age)})) == expected
