"""Time zones as people type them."""

import pytest

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.zones import parse_zone


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("europe/berlin", "Europe/Berlin"),
        (" Europe/Berlin\u200e", "Europe/Berlin"),
        ("AMERICA/NEW YORK", "America/New_York"),
        ("utc", "UTC"),
    ],
)
def test_a_zone_is_read_like_its_clean_form(text, name):
    assert str(parse_zone(text, "--timezone")) == name


@pytest.mark.parametrize(
    ("text", "advice"),
    [("tokyo", "Asia/Tokyo"), ("Europe/Viena", "Europe/Vienna"), ("GMT+2", "UTC or a name")],
)
def test_an_unknown_zone_gets_a_suggestion(text, advice):
    with pytest.raises(SettingsError, match=f"is unknown; write {advice}"):
        parse_zone(text, "--timezone")
