"""Cells in columns."""

import pytest

from etcdscope.output.terminal.columns import columns
from etcdscope.output.terminal.lines import fold


@pytest.mark.parametrize(
    ("rows", "options", "expected"),
    [
        pytest.param([], {}, [], id="no rows"),
        pytest.param([("a", "b", ""), ("ccc", "d")], {}, ["a    b", "ccc  d"], id="short rows"),
        pytest.param([("日本", "b"), ("c", "d")], {}, ["日本  b", "c     d"], id="wide characters"),
        pytest.param([("a", "1"), ("b", "100")], {"right": [1]}, ["a    1", "b  100"], id="right"),
        pytest.param([("a", "b")], {"min_widths": [3], "indent": 1}, [" a    b"], id="fixed"),
        pytest.param([("/registry/pods/web", "1")], {"fit": 12}, ["/reg…/web  1"], id="shortened"),
    ],
)
def test_cells_are_aligned(rows, options, expected):
    assert [line.plain for line in fold(columns(rows, **options), None)] == expected


def test_only_the_chosen_columns_wrap():
    rows = [("name", "word " * 9)]

    wrapped = [line.plain for line in fold(columns(rows, wrap_from=1), 36)]

    assert wrapped == ["name  word word word word word word", "      word word word"]
    assert len(fold(columns(rows), 36)) == 1


def test_a_control_character_does_not_shift_a_column():
    first, second = fold(columns([("a\x1b\n", "x"), ("abc", "x")]), None)

    assert first.plain.isprintable()
    assert first.cell_len == second.cell_len
