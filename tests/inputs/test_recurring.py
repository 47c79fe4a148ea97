"""Daily and weekly times."""

from datetime import datetime

import pytest

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.recurring import recurring_time

SATURDAY_NOON = datetime.fromisoformat("2026-01-31T12:00Z").timestamp()


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("23:59", "2026-01-31T23:59Z"),
        ("12:00", "2026-02-01T12:00Z"),
        ("Sun 03:00", "2026-02-01T03:00Z"),
        (" sat  3:30 ", "2026-02-07T03:30Z"),
    ],
)
def test_the_next_time_is_in_utc(text, expected):
    found = recurring_time(text, "--at").next_after(SATURDAY_NOON)

    assert found == datetime.fromisoformat(expected).timestamp()


@pytest.mark.parametrize("text", ["", "24:00", "3", "03:60", "Sun", "03:00 CET", "0 3 * * *"])
def test_other_forms_are_refused_with_an_example(text):
    with pytest.raises(SettingsError, match=r"--at .* as 03:00"):
        recurring_time(text, "--at")
