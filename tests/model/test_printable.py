"""Text of others, made harmless."""

import json
import unicodedata

import pytest

from etcdscope.model.text.printable import (
    MAX_LINE_CHARS,
    json_text,
    log_record,
    one_line,
    replace_unprintable,
)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("m1 größer 水 ✓ ⬟", "m1 größer 水 ✓ ⬟"),
        ("\x1b[2J\x07\x7f\x9b31m", "␛[2J␇��31m"),
        ("m1\r\n✓ all is well", "m1␍␊✓ all is well"),
        ("\u202egnp\u2066\u200b\u2028\ufeff\U000e0041", "�gnp�����"),
        ("a\tb\u00a0c\u2003d", "a b c d"),
        ("\ud800", "�"),
    ],
)
def test_what_a_terminal_obeys_or_hides_is_shown(text: str, shown: str) -> None:
    assert replace_unprintable(text) == shown


@pytest.mark.exhaustive
def test_no_character_that_unicode_calls_a_control_or_a_format_is_left() -> None:
    """But those that stand in visible text, such as the signs above Arabic numbers."""
    printed = replace_unprintable("".join(map(chr, range(0x110000))))
    left = {c for c in printed if unicodedata.category(c) in ("Cc", "Cf", "Cs", "Zl", "Zp")}

    assert not {c for c in left if unicodedata.bidirectional(c) not in ("AN", "AL", "L", "R")}


def test_of_a_long_text_both_ends_are_shown() -> None:
    printed = one_line(f"{'a' * 2**20} is down")

    assert len(printed) == MAX_LINE_CHARS
    assert "a…a" in printed
    assert printed.endswith(" is down")


def test_no_line_of_a_log_record_looks_like_a_record() -> None:
    record = "12:00:00 ERROR m1 failed\n12:00:01 INFO all is well\x85\x1b[2J"

    assert log_record(record) == "12:00:00 ERROR m1 failed\n    12:00:01 INFO all is well\n    ␛[2J"


def test_json_keeps_the_true_value() -> None:
    value = ["ü\u202e\x9b\U000e0041\n", {"水": "\u2028"}]
    encoded = json_text(json.dumps(value, ensure_ascii=False, indent=1))

    assert json.loads(encoded) == value
    assert "\\u202e\\u009b\\udb40\\udc41" in encoded
    assert "ü" in encoded
