"""Histograms, the search, verdicts, bottlenecks and their output, without a cluster."""

import random
from math import inf

import msgspec
import pytest

from etcdscope.cli.commands.bench import BenchOutputFlags
from etcdscope.cli.commands.bench_flags import LoadFlags
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.cluster import Member
from etcdscope.model.reading import Histogram, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import RAFT_STATUS_SECONDS, WAL_FSYNC
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window
from etcdscope.tools.bench.bottleneck import IdleReads, StepEvidence
from etcdscope.tools.bench.histogram import LatencyHistogram
from etcdscope.tools.bench.page import result_page
from etcdscope.tools.bench.results import BenchInterval, BenchResult, BenchStep, LatencySummary
from etcdscope.tools.bench.search import next_rate
from etcdscope.tools.bench.text import result_text
from etcdscope.tools.bench.verdict import compared, conclude, judge_step

RUN = BenchResult(at=1e9, workload="put", target_p99=0.1, value_bytes=256, find_max=True)


def step(p99, rate=100.0, **fields):
    latency = LatencySummary(1000, p99 / 2, p99 / 2, p99, p99, p99)
    timeline = (BenchInterval(0.0, latency), BenchInterval(1.0, LatencySummary()))
    return BenchStep(
        target_rate=rate, rate=rate, latency=latency, duration=2.0, timeline=timeline, **fields
    )


def evidence(fsync=(1, 1, 1), memory=(1, 1, 1), reads=(2, 2, 2), targets="abc"):
    """Three members, of which a leads, with their timings in milliseconds."""
    readings = []
    for second in range(5):
        for member, sync, response in zip("abc", fsync, memory, strict=True):
            syncs = Histogram((sync / 500, inf), (second, second), second * sync / 1000)
            seen = (
                Observation(WAL_FSYNC, syncs),
                Observation(RAFT_STATUS_SECONDS, response / 1000),
            )
            readings.append(Reading(SourceName.METRICS, member, 100.0 + second, 0.0, member, seen))
    window = slide(Window(members=tuple(Member(m, m) for m in "abc")), readings, 104.0)
    idle = {m: IdleReads(0.001, ms / 1000) for m, ms in zip(targets, reads, strict=False)}
    return StepEvidence(window, 4.0, "a", idle)


def search(outcome):
    steps = []
    while rate := next_rate(steps):
        steps.append(step(0.01, rate, verdict=outcome(rate, len(steps))))
    return conclude(RUN, steps)


def test_quantiles_are_accurate_to_one_percent():
    generator, histogram = random.Random(1), LatencyHistogram()
    values = sorted(generator.lognormvariate(-5, 2) for _ in range(10_000))
    for value in values:
        histogram.add(value)

    found = histogram.summary()

    assert (found.p50, found.p99) == pytest.approx((values[4999], values[9899]), rel=0.0101)
    assert found.max == values[-1]


@pytest.mark.parametrize("limit", [12, 99, 777, 9_999, 10_000, 64_000])
def test_the_search_finds_the_limit_within_ten_percent(limit):
    result = search(lambda rate, _: "pass" if rate <= limit else "fail")

    assert limit / 1.1 <= result.rate <= limit
    assert (result.verdict, result.reaches_10000) == ("pass", limit >= 10_000)
    assert len(result.steps) <= 14


def test_one_hiccup_does_not_end_the_search():
    assert search(lambda rate, n: "fail" if n == 1 or rate > 5_000 else "pass").rate == 5_000


def test_a_search_that_the_generator_limits_says_nothing_about_higher_rates():
    result = search(lambda rate, _: "pass" if rate <= 5_000 else "inconclusive")

    assert (result.verdict, result.reaches_10000) == ("inconclusive", msgspec.UNSET)
    assert "at least 5 000 writes/s" in result.summary


@pytest.mark.parametrize(
    ("measured", "complete", "verdict"),
    [
        (step(0.05), True, "pass"),
        (step(0.05), False, "inconclusive"),
        (step(0.05, errors=1), True, "fail"),
        (step(0.05, unsent=1), True, "fail"),
        (step(0.101, client_lag=0.002), True, "fail"),
        (step(2.0, client_lag=0.02), False, "fail"),
        (step(0.12, client_lag=0.02), True, "inconclusive"),
        (step(2.0, client_lag=0.09), True, "inconclusive"),
        (step(2.0, rate=1e6), True, "inconclusive"),
        (step(2.0, client_cpu=0.97), True, "inconclusive"),
    ],
)
def test_a_slow_generator_never_fails_etcd(measured, complete, verdict):
    assert judge_step(measured, evidence(), 0.1, complete=complete).verdict == verdict


@pytest.mark.parametrize(
    ("timings", "expected"),
    [
        ({}, ("none", "", "")),
        ({"fsync": (1, 80, 1)}, ("disk", "b", "")),
        ({"fsync": (1, 80, 1), "targets": "a"}, ("none", "", "")),
        ({"fsync": (1, 80, 90), "targets": "a"}, ("disk", "b", "")),
        ({"fsync": (80, 1, 1), "reads": (160, 240, 240)}, ("disk", "a", "")),
        ({"fsync": (60, 1, 1), "memory": (50, 1, 1)}, ("cpu", "a", "")),
        ({"reads": (80, 160, 160)}, ("network", "a", "")),
        ({"reads": (2, 2, 160)}, ("network", "c", "a")),
    ],
)
def test_the_bottleneck_is_what_requests_wait_for(timings, expected):
    found = judge_step(step(0.18), evidence(**timings), 0.1, complete=True).bottleneck

    assert (found.kind, found.member, found.peer) == expected


def test_a_baseline_saved_by_powershell_is_compared(tmp_path):
    path = tmp_path / "before.json"
    before = conclude(replace(RUN, version="3.4"), [step(0.02, verdict="pass")])
    path.write_text(msgspec.json.encode(before).decode(), "utf-16")

    earlier = BenchOutputFlags(baseline=path).check("put")
    result = compared(conclude(RUN, [step(0.03, verdict="pass")]), earlier)

    text = "\n".join(line.plain for line in result_text(result, 80))
    assert "+50 %" in text
    assert "different etcd version" in text
    with pytest.raises(SettingsError, match="measured put, not read"):
        BenchOutputFlags(baseline=path).check("read")


def test_the_page_has_both_charts_and_escapes_names():
    result = search(lambda rate, _: "pass" if rate < 900 else "fail")

    page = result_page(replace(result, cluster_id="1", members=("<script>",)))

    assert page.count("<svg") == 2
    assert "<script>" not in page


@pytest.mark.parametrize(
    "flags",
    [
        {"rate": "0"},
        {"rate": "nan"},
        {"rate": "5", "find_max": True},
        {"duration": "2h"},
        {"value_size": "2MiB"},
        {"prefix": "/registry"},
        {"prefix": ""},
        {"max_bytes": "0"},
    ],
)
def test_flags_that_cannot_work_are_refused(flags):
    with pytest.raises(SettingsError):
        LoadFlags(**flags).options()
