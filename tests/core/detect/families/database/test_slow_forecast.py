"""The forecast with the past weeks. Sizes are in percent of the quota, by their age in days."""

from math import nan

import pytest
from tests.core.detect.families.database.test_forecast import growing
from tests.core.detect.windows import NOW, found, window

from etcdscope.agent.sources.past_weeks import baseline_of
from etcdscope.core.detect.families.database.forecast import quota_forecast
from etcdscope.core.diagnose.runner import run_detectors
from etcdscope.model.signal import BASELINE, DB_BYTES, DB_IN_USE_BYTES, QUOTA_BYTES
from etcdscope.model.timeseries.hourly import PastHours
from etcdscope.model.values.baseline import BASELINE_ENDPOINT, Baseline

PERCENT = 20.0 * 2**20


def after(size, days=28, present=None):
    lows = [PERCENT * size((hour + 1) / 24) for hour in range(days * 24)]
    highs = [max(low, PERCENT * size(hour / 24)) for hour, low in enumerate(lows)]
    steady = {DB_BYTES: highs[0], DB_IN_USE_BYTES: PERCENT * size(0), QUOTA_BYTES: 100 * PERCENT}
    past = {BASELINE: baseline_of(PastHours(NOW, lows, highs))}
    return window({"m1": present or steady, BASELINE_ENDPOINT: past})


def leak(days_left, began=6):
    return lambda age: 70 - min(age, began) * 30 / days_left


def nightly(age):
    return 0.9 < age % 1 < 0.99


@pytest.mark.parametrize(
    ("size", "days_left", "severity"),
    [
        pytest.param(leak(5), 5, "warning", id="five days"),
        pytest.param(leak(4, began=3), 4, "warning", id="on its third day"),
        pytest.param(leak(8), 8, "info", id="over a week"),
        pytest.param(leak(29, began=28), 29, "info", id="under a month"),
        pytest.param(lambda a: leak(10)(a) + 15 * nightly(a), 5, "warning", id="a batch on top"),
        pytest.param(lambda a: nan if 1 < a < 2 else leak(5, 9)(a), 5, "warning", id="a gap"),
        pytest.param(lambda a: leak(5)(a) if a else 40, 10, "info", id="just cleaned up"),
    ],
)
def test_a_leak_gets_its_date(size, days_left, severity):
    [finding] = quota_forecast(after(size))

    assert str(finding.severity) == severity
    assert f"in about {days_left} days" in finding.summary


@pytest.mark.parametrize(
    "size",
    [
        pytest.param(leak(31), id="over a month"),
        pytest.param(lambda age: 40 + 35 * nightly(age), id="a nightly batch"),
        pytest.param(lambda age: 75 - 8 * (age % 7), id="cleaned up each week"),
        pytest.param(lambda age: 75 - 5 * (age % 12), id="cleaned up every twelve days"),
        pytest.param(lambda age: 75 if age < 1.5 else 30, id="a bulk load"),
        pytest.param(lambda age: 78 if nightly(age) else leak(5)(age), id="below steady peaks"),
        pytest.param(lambda age: leak(5)(max(age - 3.5, 0)), id="a leak that was fixed"),
    ],
)
def test_other_growth_is_not_even_a_note(size):
    assert not quota_forecast(after(size))


@pytest.mark.parametrize(("days", "findings"), [(1, 0), (3, 0), (4, 1)])
def test_a_new_history_needs_four_days(days, findings):
    present = {DB_BYTES: 70 * PERCENT, QUOTA_BYTES: 100 * PERCENT}

    assert len(quota_forecast(after(leak(5), days, present))) == findings


@pytest.mark.parametrize(
    ("earlier_burst", "expected"),
    [(30, []), (20, [("m1", "info")]), (10, [("m1", "critical")]), (79, [("m1", "critical")])],
    ids=["as last night", "a little more", "far more", "last night nearly filled the quota"],
)
def test_a_batch_pages_only_beyond_the_peaks_of_earlier_days(earlier_burst, expected):
    seen = after(lambda age: 20 + earlier_burst * nightly(age), 1, growing(0.5, 1000))

    assert found(quota_forecast, seen) == expected


def test_a_warning_does_not_come_and_go_around_seven_days():
    findings, severities = (), []
    for days_left in (7.2, 6.9, 7.2, 9, 15, 9, 33):
        findings = run_detectors([quota_forecast], after(leak(days_left)), {}, findings).findings
        severities += [str(one.severity) for one in findings]

    assert severities == ["info", *["warning"] * 3, *["info"] * 3]


def test_an_unreadable_past_is_a_blind_spot():
    seen = window({BASELINE_ENDPOINT: {BASELINE: Baseline(problem="too many samples")}})

    [spot] = quota_forecast.evaluate(seen)

    assert spot.why.endswith("too many samples")
