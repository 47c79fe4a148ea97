"""Rates and bursts have a value, or a reason why there is none."""

import pytest
from tests.core.detect.scrapes import scraped, seen
from tests.core.detect.windows import ago, window

from etcdscope.model.signal import (
    GRPC_ERRORS,
    METRICS_SECONDS,
    PUTS,
    SCRAPE_INTERVAL,
)
from etcdscope.model.timeseries.measurements import (
    MISSING,
    STALE,
    TOO_FEW_SCRAPES,
    Measurements,
    or_none,
)


def m1(seen_in):
    return Measurements(seen_in, "m1")


@pytest.mark.parametrize(
    ("times", "covers"),
    [
        pytest.param((11, 6, 1), 10, id="two intervals of five seconds"),
        pytest.param((6, 1), 0, id="one alone is too little"),
        pytest.param((4, 3, 2, 1), 0, id="zoomed, too short yet"),
        pytest.param((12, 11, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1), 8, id="zoomed"),
        pytest.param((21, 16, 11, 6, 5, 1), 10, id="a zoomed one between"),
        pytest.param((28, 23, 18), 0, id="nothing of late"),
    ],
)
def test_growth_needs_enough_scrapes(times: tuple[int, ...], covers: int) -> None:
    reported = window(
        {"m1": {METRICS_SECONDS: ago(*((t, 0.01) for t in times)),
                PUTS: ago(*((t, -100.0 * t) for t in times))}}
    )  # fmt: skip

    assert sum(step.seconds for step in m1(reported).recent_steps(PUTS) or ()) == covers
    assert or_none(m1(reported).sustained_rate(PUTS)) == (100.0 if covers else None)


def test_a_burst_is_not_steady() -> None:
    reported = seen({PUTS: scraped(0.0, 0.0, 0.0, 0.0, 5_000.0)})

    assert m1(reported).sustained_rate(PUTS) == 0.0
    assert m1(reported).mean_rate(PUTS) == 500.0


def test_growth_after_a_counter_reset_counts() -> None:
    assert m1(seen({PUTS: scraped(9_000.0, 9_100.0, 50.0)})).sustained_rate(PUTS) == 10.0


def test_sparse_series_starts_at_zero() -> None:
    key = "etcdserverpb.KV/Put/Unavailable"

    assert (
        m1(seen({GRPC_ERRORS: {key: scraped(20.0, 50.0)}})).sustained_rate(GRPC_ERRORS, key) == 4.0
    )
    assert m1(seen({PUTS: scraped(20.0, 50.0)})).sustained_rate(PUTS) == TOO_FEW_SCRAPES


def test_a_missing_series_has_no_rate_unless_it_is_absent_while_zero():
    assert m1(seen()).sustained_rate(PUTS) == MISSING
    assert m1(seen()).sustained_rate(GRPC_ERRORS, "x") == 0.0
    assert m1(window()).sustained_rate(GRPC_ERRORS, "x") == STALE


@pytest.mark.parametrize(
    ("points", "rate"),
    [
        pytest.param(ago((598, 100.0), (20, 389.0), (1, 900.0)), 0.5, id="all along"),
        pytest.param(ago((16, 50.0), (1, 900.0)), 10.0, id="came later"),
        pytest.param(ago((11, 50.0), (1, 900.0)), 0.0, id="just now"),
    ],
)
def test_earlier_rate(points, rate):
    assert m1(seen({GRPC_ERRORS: {"x": points}})).earlier_rate(GRPC_ERRORS, "x", ago=14) == rate


def test_a_new_agent_knows_no_earlier_rate():
    new = window({"m1": {GRPC_ERRORS: {"x": ago((10, 50.0), (1, 900.0))}}}, began=15)

    assert m1(new).earlier_rate(GRPC_ERRORS, "x", ago=14) == TOO_FEW_SCRAPES


def test_a_reset_gives_no_negative_value_in_any_form():
    reset = m1(seen({PUTS: scraped(8_000.0, 8_050.0, 8_100.0, 8_150.0, 50.0)}))

    assert [step.increase for step in reset.steps(PUTS)] == [50.0] * 4
    assert reset.rate(PUTS, over=20) == reset.latest_rate(PUTS) == reset.mean_rate(PUTS) == 10.0
    assert reset.earlier_rate(PUTS, ago=0, cover=10) == reset.burst(PUTS).peak_rate == 10.0


@pytest.mark.parametrize("interval", [5.0, 15.0, 30.0, 60.0])
def test_the_peak_rate_of_a_burst_does_not_depend_on_the_scrape_interval(interval):
    def peak_rate(*values):
        counter = ago(*((interval * (2 - i), value) for i, value in enumerate(values)))
        return m1(window({"m1": {PUTS: counter, SCRAPE_INTERVAL: interval}})).burst(PUTS).peak_rate

    assert peak_rate(0.0, 0.0, 1_200.0) == 240.0
    assert peak_rate(0.0, 20 * interval, 40 * interval) == 20.0
