"""The table of the lifecycle's rules follows from the rules."""

import pytest
from scripts.rules_page import LISTS, PAGE, decisions, page


def test_the_page_is_current():
    assert PAGE.read_text() == page(), "Run `make docs`."


@pytest.mark.parametrize("rule", [rule for *_, rules in LISTS for rule in rules])
def test_each_rule_has_a_row(rule):
    assert [*decisions(rule)]
