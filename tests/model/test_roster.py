"""A member keeps its mark, whoever else comes and goes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdscope.model.cluster import Member
from etcdscope.model.roster import DISTINCT_MARKS, MAX_ENTRIES, updated_roster


def member(member_id, name, host=""):
    return Member(member_id, name, (f"https://{host or name}:2380",), ())


A, B, C = member("f1", "a"), member("72", "b"), member("03", "c")


def marks_after(*lists):
    roster = ()
    for members in lists:
        roster = updated_roster(roster, members)
    return {entry.id: (entry.name, entry.mark) for entry in roster}


FIRST = {"f1": ("a", 0), "72": ("b", 1), "03": ("c", 2)}


@pytest.mark.parametrize(
    ("later", "added"),
    [
        pytest.param([], {}, id="the first members are numbered by name"),
        pytest.param([[A, C]], {}, id="a removed member is remembered"),
        pytest.param(
            [[A, C], [A, member("9", "", "b"), C]], {"9": ("", 1)}, id="same host, not started"
        ),
        pytest.param(
            [[A, C], [A, member("9", "", "new"), C], [A, member("9", "b", "new"), C]],
            {"9": ("b", 1)},
            id="same name on another host",
        ),
        pytest.param([[A, C], [A, C, member("9", "0")]], {"9": ("0", 3)}, id="a stranger"),
        pytest.param(
            [[A, B, C, member("9", "b", "new")]], {"9": ("b", 3)}, id="beside its namesake"
        ),
        pytest.param(
            [[member("7", "c"), member("8", "b"), member("9", "a")]],
            {"9": ("a", 0), "8": ("b", 1), "7": ("c", 2)},
            id="a restore gives all new ids",
        ),
    ],
)
def test_marks_after_a_change_of_membership(later, added):
    assert marks_after([C, A, B], *later) == FIRST | added


@given(st.lists(st.tuples(st.integers(0, 6), st.sampled_from("abcdefghij")), max_size=100))
def test_present_members_keep_marks_that_differ(replacements):
    seats, roster = {}, ()
    for number, (seat, name) in enumerate(replacements):
        before = {entry.id: entry.mark for entry in roster}
        seats[seat] = member(f"{number:x}", name)

        roster = updated_roster(roster, list(seats.values()))

        marks = {entry.id: entry.mark for entry in roster}
        present = {marks[one.id] for one in seats.values()}
        assert len(present) == len(seats)
        assert max(present) < DISTINCT_MARKS
        assert all(before.get(one, mark) == mark for one, mark in marks.items())
        assert len(roster) <= MAX_ENTRIES
