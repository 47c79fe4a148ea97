"""The dated list of etcd's releases is consistent, and says nothing about later ones."""

import re

import pytest

from etcdscope.model.knowledge.releases import (
    LOSES_WRITES,
    PANICS_ON_WAL_OF_35,
    crashes_on_full_disk,
    defrag_defects,
    releases,
)

KNOWN = releases()
FLAWS = (*KNOWN.advisories, *KNOWN.defects)


def numbers(texts):
    return [int(re.findall(r"#(\d+)", text)[0]) for text in texts]


def test_the_series_have_no_gap_and_none_was_released_after_the_check():
    assert [*KNOWN.by_minor] == [(3, 4 + index) for index in range(len(KNOWN.series))]
    assert max(one.released for one in KNOWN.series) <= KNOWN.checked


def test_a_patch_that_must_come_first_exists_in_the_previous_series():
    for before, series in zip(KNOWN.series, KNOWN.series[1:], strict=False):
        assert bool(series.because) == any(series.requires)
        for patch in filter(any, (series.requires, series.advises)):
            assert (*before.newest[:2], 0) <= patch <= before.newest


@pytest.mark.parametrize("flaw", FLAWS, ids=lambda flaw: flaw.id)
def test_a_flaw_names_one_known_release_of_each_series_and_ends_with_it(flaw):
    assert [one.id for one in FLAWS].count(flaw.id) == 1
    for changes in (flaw.introduced, flaw.fixed):
        assert [one[:2] for one in changes] == sorted({one[:2] for one in changes})
        assert not any(map(KNOWN.is_older_than, changes))
    assert all(map(flaw.affects, flaw.introduced))
    for major, minor, patch in flaw.fixed:
        assert flaw.affects((major, minor, patch - 1))
        assert not flaw.affects((major, minor, patch))


@pytest.mark.parametrize(
    ("version", "defects"),
    [
        ((3, 5, 30), [22998, 22401, 22646, 22652, 21736]),
        ((3, 5, 37), []),
        ((3, 6, 0), [20653, 22998, 22401, 21417, 21378, 20286, 20615, 21736, 20387]),
        ((3, 6, 5), [22998, 22401, 22646, 21417, 21378, 21736]),
        ((3, 6, 8), [22998, 22401, 22646, 21417, 21378, 21736]),
        ((3, 6, 18), []),
        ((3, 7, 0), [22998, 22401, 22646, 22804]),
        ((3, 7, 5), []),
    ],
)
def test_the_defects_of_a_release_are_those_of_the_changelogs(version, defects):
    assert numbers(one.id for one in KNOWN.defects_of(version)) == defects


@pytest.mark.parametrize("version", [(3, 5, 30), (3, 6, 5), (3, 6, 8), (3, 7, 0)])
def test_no_defect_of_a_default_release_opens_an_incident(version):
    assert {one.level for one in KNOWN.defects_of(version)} == {"advice"}


def test_the_defects_with_a_check_of_their_own_are_listed():
    assert [n for n in range(9) if KNOWN.defect(LOSES_WRITES).affects((3, 5, n))] == [0, 1, 2]
    assert KNOWN.defect(PANICS_ON_WAL_OF_35).fixed == ((3, 7, 4),)


@pytest.mark.parametrize(
    ("version", "warned", "refused"),
    [
        ("3.5.5", [14733, 20653, 18810, 22998], [14733]),
        ("3.5.30", [22998], []),
        ("3.6.17", [22998], []),
        ("3.7.5", [], []),
    ],
)
def test_a_defragmentation_is_refused_only_for_the_worst_defects(version, warned, refused):
    assert numbers(defrag_defects(version)) == warned
    assert numbers(defrag_defects(version, only_refused=True)) == refused
    assert all(KNOWN.name in sentence for sentence in defrag_defects(version))


@pytest.mark.parametrize("version", ["3.5.99", "3.9.0", "4.0.0"])
def test_a_later_release_is_not_known_and_prevents_no_defragmentation(version):
    assert defrag_defects(version) == [
        f"The defects of etcd {version} are not known: it is newer than the {KNOWN.name}."
    ]
    assert defrag_defects(version, only_refused=True) == []
    assert not crashes_on_full_disk(version)
