from datetime import datetime

import pytest

from etcdscope.cli.prometheus import span
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.moments import parse_moment

AT = 1769826600  # 2026-01-31T02:30Z


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("500ms", 0.5), ("1m30s", 90), ("1.5h", 5400), ("1d12h", 129600), (" 1w", 604800)],
)
def test_durations_of_go_and_prometheus(text, seconds):
    assert parse_duration(text, "--last") == seconds


@pytest.mark.parametrize("text", ["", "90", "5 min", "-1h", "1M", "0s", "9" * 400 + "s"])
def test_an_ambiguous_or_impossible_duration_is_refused(text):
    with pytest.raises(SettingsError, match="--last"):
        parse_duration(text, "--last")


@pytest.mark.parametrize(
    "text",
    [
        "1769826600", "@1769826600", "1769826600.000", "1769826600000", "1769826600000000000",
        "2026-01-31T02:30Z", "2026-01-31t02:30:00z", "20260131T023000Z",
        "2026-01-31 02:30:00 UTC", "2026/01/31 02:30 GMT", "2026-01-31 03:30 UTC+1",
        "2026-01-31 08:00 +05:30", "2026-01-30T16:30-10", "2026-01-31 03:30:00.000 +0100 CET",
        "Sat, 31 Jan 2026 02:30:00 GMT", "Sat Jan 31 02:30:00 UTC 2026",
        "Sat Jan 31 02:30:00 AM UTC 2026", "Sat 2026-01-31 02:30:00 UTC",
        "now-1w", "7d", "-7d", "7d ago",
    ],
)  # fmt: skip
def test_spellings_of_one_moment(text):
    assert parse_moment(text, "--from", now=AT + 604800) == AT


def test_a_time_without_a_zone_is_local():
    local = datetime(2026, 1, 31, 2, 30).astimezone()

    assert parse_moment("2026-01-31 02:30", "--from", AT) == local.timestamp()


@pytest.mark.parametrize(
    "text", ["", "0", "90", "01/02/2026", "2026-01-31 02:30 CST", "20260131023", "1769-01-01"]
)
def test_an_ambiguous_or_impossible_time_is_refused(text):
    with pytest.raises(SettingsError, match="is not a time"):
        parse_moment(text, "--from", AT)


def test_replay_takes_the_range_of_a_grafana_url():
    assert span(None, "1769010112000", "1769826600000") == (1769010112, AT)
    assert span("1w", None, "2026-01-31 02:30:00 UTC") == (AT - 604800, AT)
