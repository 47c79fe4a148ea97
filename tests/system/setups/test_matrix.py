"""The matrix is complete, and the documentation shows it."""

from dataclasses import astuple
from itertools import combinations, product

import pytest
from scripts.platforms_page import PAGE, page
from tests.system.setups.matrix import DIMENSIONS, SETUPS


@pytest.mark.parametrize(("a", "b"), list(combinations(range(len(DIMENSIONS)), 2)))
def test_every_pair_of_values_is_in_a_setup(a, b):
    covered = {(values[a], values[b]) for values in map(astuple, SETUPS)}

    assert covered == set(product(DIMENSIONS[a], DIMENSIONS[b]))


def test_the_table_of_platforms_is_current():
    assert PAGE.read_text() == page(), "run `make docs`"
