"""Precision is judged row by row, against the same rows of the committed figures."""

from pathlib import Path

import pytest
from bench.faults.facts import Notice, Trial
from bench.faults.precision import COMMITTED, Precision, calm, load, measured, save, worse
from bench.faults.report import results
from bench.faults.table import FAULTS
from bench.faults.works import WORKS
from tests.bench.test_book import OURS, TRIAL

from etcdscope.model.records import replace


def told(*more: Notice, kind: str = "fault", name: str = "leader-killed") -> Trial:
    seen = replace(OURS, notices=(*OURS.notices, *more))
    return replace(TRIAL, id=name, kind=kind, observers={"etcdscope": seen})


def precision(*trials: Trial) -> dict[str, Precision]:
    return measured(results(FAULTS, trials), trials)


def test_a_page_after_the_healing_counts_although_its_name_is_an_effect() -> None:
    late = Notice(125.0, "opened", "k2", "leader-flapping", "warning")

    assert precision(told(late)) == {
        "leader-killed": Precision(trials=1, extra=1, wrong_first=0, unrelated=0, after=1)
    }


def test_silence_is_not_precise() -> None:
    silent = replace(TRIAL, observers={"etcdscope": replace(OURS, notices=())})

    assert precision(silent)["leader-killed"] == Precision(trials=1, wrong_first=1)


def test_every_page_in_planned_work_is_false() -> None:
    assert precision(told(kind="work", name="compaction"))["compaction"].false == 1


def test_figures_of_a_starved_machine_are_not_committed() -> None:
    starved = Notice(110.0, "opened", "k2", "monitor-starved", "info")

    assert calm([told(), told(starved)]) == [told()]


@pytest.mark.parametrize(
    ("now", "sentences"),
    [
        pytest.param({"a": Precision(1, extra=1)}, [], id="the same"),
        pytest.param({"a": Precision(1), "b": Precision(1, extra=2)}, [], id="one for another"),
        pytest.param({"new": Precision(1, extra=9)}, [], id="a row without committed figures"),
        pytest.param(
            {"a": Precision(1, extra=2), "b": Precision(1, extra=1)},
            ["pages beyond one a fault: 3, committed 2 in the same 2 rows (a)"],
            id="worse",
        ),
    ],
)
def test_a_run_is_compared_with_the_rows_that_it_has(
    now: dict[str, Precision], sentences: list[str]
) -> None:
    committed = {name: Precision(1, extra=1) for name in ("a", "b", "c")}

    assert worse(now, committed) == sentences


def test_accepted_figures_keep_those_of_other_rows(tmp_path: Path) -> None:
    file = tmp_path / "precision.json"

    save({"a": Precision(1, extra=1), "b": Precision(1)}, file)
    save({"a": Precision(2, extra=3)}, file)

    assert load(file) == {"a": Precision(2, extra=3), "b": Precision(1)}


def test_committed_figures_are_of_rows_that_exist() -> None:
    known = {row.id for row in FAULTS} | {work.id for work in WORKS} | {"healthy"}

    assert load(COMMITTED)
    assert set(load(COMMITTED)) <= known
