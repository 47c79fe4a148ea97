import time
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from etcdscope.cli.commands.report import report, report_span
from etcdscope.cli.configuration.prometheus import span
from etcdscope.inputs.durations import parse_duration
from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.moments import parse_moment

AT = 1769826600  # 2026-01-31T02:30Z
BERLIN = ZoneInfo("Europe/Berlin")


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("500ms", 0.5), ("1m30s", 90), ("1.5h", 5400), ("1d12h", 129600), (" 1w", 604800)],
)
def test_durations_of_go_and_prometheus(text, seconds):
    assert parse_duration(text, "--last") == seconds


@pytest.mark.parametrize(
    "text", ["", "90", "5 months", "1,5h", "1h30", "-1h", "1M", "0s", "9" * 400 + "s"]
)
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


@pytest.mark.parametrize("text", ["90min", "90 Minutes", "1h 30m", "1.5H", "1 hr 30 mins"])
def test_durations_in_words(text):
    assert parse_duration(text, "--for") == 5400


@pytest.mark.parametrize(
    ("text", "ahead", "meant"),
    [
        ("18:00", True, "2026-01-31T18:00"),
        ("18:00", False, "2026-01-30T18:00"),
        ("2:00", True, "2026-02-01T02:00"),
        ("6pm", True, "2026-01-31T18:00"),
        ("18:00 UTC", True, "2026-01-31T19:00"),
        ("2h", True, "2026-01-31T05:30"),
        ("2 hours ago", True, "2026-01-31T01:30"),
        ("tomorrow 6:00", True, "2026-02-01T06:00"),
        ("Yesterday", False, "2026-01-30T00:00"),
        ("2025-12", False, "2025-12-01T00:00"),
        ("2025-7-4 9:05", False, "2025-07-04T09:05"),
    ],
)
def test_times_as_people_type_them(text, ahead, meant):
    at = parse_moment(text, "--end", AT, zone=BERLIN, ahead=ahead)

    assert at == datetime.fromisoformat(meant).replace(tzinfo=BERLIN).timestamp()


@pytest.fixture
def in_berlin():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "Europe/Berlin")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("in_berlin")
@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("2026-03-29 02:30", "2026-03-29T01:30Z"),
        ("2026-03-29 02:30 CET", "2026-03-29T01:30Z"),
        ("2026-03-29 02:30 CEST", "2026-03-29T00:30Z"),
        ("2026-10-25 02:30", "2026-10-25T00:30Z"),
        ("2026-10-25 02:30 CET", "2026-10-25T01:30Z"),
    ],
)
def test_a_skipped_or_repeated_time_is_the_same_in_the_local_and_in_a_named_zone(text, meant):
    found = {parse_moment(text, "--since", AT, zone=zone) for zone in (None, BERLIN)}

    assert found == {datetime.fromisoformat(meant).timestamp()}


def test_a_report_reads_times_in_its_zone_and_says_that_the_last_day_is_left_out(capsys):
    begin, _ = report_span("2025-01-31 03:30", "2025-02-28", BERLIN)

    assert begin == AT - 365 * 86_400
    assert "the period ends before 2025-02-28" in capsys.readouterr().err


def test_a_report_is_not_written_as_markdown_into_a_pdf(tmp_path):
    with pytest.raises(SettingsError, match=r"\.md, \.html and \.json"):
        report(data_dir=tmp_path, output=tmp_path / "r.pdf")
