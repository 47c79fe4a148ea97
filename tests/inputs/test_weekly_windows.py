"""Windows that recur, also over midnight and when the clocks change."""

from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.weekly_windows import parse_days_and_times, parse_weekly_windows

BERLIN = "Europe/Berlin"


def unix(text):
    return datetime.fromisoformat(f"2027-{text}").timestamp()


@pytest.mark.parametrize(
    ("every", "zone", "now", "start", "end"),
    [
        ("Sun 22:00-06:00", BERLIN, "01-06T12:00+01", "01-10T22:00+01", "01-11T06:00+01"),
        ("Sun 22:00-06:00", BERLIN, "01-11T05:59+01", "01-10T22:00+01", "01-11T06:00+01"),
        ("Sun 22:00-06:00", BERLIN, "01-11T06:00+01", "01-17T22:00+01", "01-18T06:00+01"),
        ("Sun 22:00-06:00", BERLIN, "07-01T12:00+02", "07-04T22:00+02", "07-05T06:00+02"),
        # The clock skips 02:00 to 03:00.
        ("Sat 22:00-06:00", BERLIN, "03-27T12:00+01", "03-27T22:00+01", "03-28T06:00+02"),
        ("Sun 02:00-03:00", BERLIN, "03-27T12:00+01", "03-28T03:00+02", "03-28T04:00+02"),
        ("Sun 02:15-02:45", BERLIN, "03-27T12:00+01", "03-28T03:00+02", "03-28T03:45+02"),
        ("Sat 22:00-02:30", BERLIN, "03-27T12:00+01", "03-27T22:00+01", "03-28T03:30+02"),
        # The clock repeats 02:00 to 03:00.
        ("Sat 22:00-06:00", BERLIN, "10-30T12:00+02", "10-30T22:00+02", "10-31T06:00+01"),
        ("Sun 02:15-02:45", BERLIN, "10-31T02:05+01", "10-31T02:15+02", "10-31T02:45+01"),
        ("Sat 22:00-02:30", BERLIN, "10-30T12:00+02", "10-30T22:00+02", "10-31T02:30+01"),
        # Here midnight does not exist.
        ("Sun", "America/Havana", "03-13T12:00-05", "03-14T01:00-04", "03-15T01:00-04"),
    ],
)
def test_a_window_follows_the_clock_of_its_zone(every, zone, now, start, end):
    found = parse_weekly_windows(every, zone).current_or_next(unix(now))

    assert found == (unix(start), unix(end))


@pytest.mark.parametrize(
    "zone", [BERLIN, "Australia/Lord_Howe", "Pacific/Kiritimati", "Pacific/Pago_Pago"]
)
def test_through_a_year_the_windows_are_the_times_that_the_clock_shows(zone):
    windows, wrong = parse_weekly_windows("Sat 23:00-22:00", zone), []
    for hour in range(365 * 24):
        at = unix("01-01T00:10Z") + 3600 * hour
        shifted = datetime.fromtimestamp(at, ZoneInfo(zone)) + timedelta(hours=1)
        expected = shifted.weekday() == 6 and shifted.hour < 23
        if (windows.current_or_next(at).start <= at) != expected:
            wrong.append(at)

    assert wrong == []


@pytest.mark.parametrize(
    ("every", "days", "start", "end"),
    [
        ("Sundays 22:00 \u2013 6:00", {6}, 22, 30),
        (" sun,\u00a022:00 to 24:00 ", {6}, 22, 24),
        ("Fri-Mon 01:00-02:00", {4, 5, 6, 0}, 1, 2),
        ("Tues, THU", {1, 3}, 0, 24),
        ("day 23:00-00:00", {*range(7)}, 23, 24),
        ("01:00-02:00", {*range(7)}, 1, 2),
    ],
)
def test_days_and_times_are_read_as_people_write_them(every, days, start, end):
    assert parse_days_and_times(every) == (days, 60 * start, 60 * end)


@pytest.mark.parametrize(
    ("every", "zone", "complaint"),
    [
        ("Sun 22:00", BERLIN, "a start and an end"),
        ("0 22 * * 0", BERLIN, "is not a recurring window"),
        ("", BERLIN, "is not a recurring window"),
        (",", BERLIN, "is not a recurring window"),
        ("Sunday night", BERLIN, "'night' is not a day of the week"),
        ("Mon- 01:00-02:00", BERLIN, "is not a day of the week"),
        ("Sun 22:00-25:00", BERLIN, "25:00 is not a time of day"),
        ("Sun 22:60-23:00", BERLIN, "22:60 is not a time of day"),
        ("Sun 22:00-22:00", BERLIN, "leave the times out"),
        ("Sun", "", "needs a timezone"),
        ("Sun", "Berlin", "write Europe/Berlin"),
        ("Sun", "EST", "a name such as Europe/Berlin"),
        ("Sun", "localtime", "a name such as Europe/Berlin"),
        ("Sun", "Europe", "is unknown"),
    ],
)
def test_a_mistake_is_explained(every, zone, complaint):
    with pytest.raises(SettingsError, match=complaint):
        parse_weekly_windows(every, zone)
