"""A namespace is named only if the counts prove that it has grown."""

import pytest

from etcdscope.core.detect.facts.grower import Grower, fastest_grower
from etcdscope.model.values.keyspace import OTHER, Cell, CountHistory, KeyspaceCount

DAY = 86_400
MANY = {f"team-{number}": 10 for number in range(30)}


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ({"large": 90, "b": 1}, {"b": 9}, Grower("secrets in b", 8)),
        ({"large": 90}, {"new": 9}, Grower("secrets in new", 9)),
        ({"a": 5, "b": 5}, {"a": 9, "b": 9}, Grower("secrets", 8)),
        ({"a": 5}, {OTHER: 9}, Grower("secrets", 9)),
        (MANY, {"small": 2}, Grower("secrets", 2)),
        ({"a": 5}, {"a": 4}, None),
    ],
)
def test_the_fastest_grower(before, after, expected):
    history = CountHistory()
    for day, sizes in enumerate((before, before | after)):
        cells = (Cell("/s", "secrets", name, 1, 0, size * DAY) for name, size in sizes.items())
        history = history.extended(KeyspaceCount(day * DAY, "", 1, tuple(cells)))

    assert fastest_grower(history) == expected
