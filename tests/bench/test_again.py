"""Recorded trials are scored as the present code judges them."""

from pathlib import Path

from bench.faults.again import judged_again
from tests.bench.test_book import TRIAL

from etcdscope.model.records import replace

RECORDED = Path(__file__).parents[1] / "recorded" / "incidents"


def test_notices_come_from_the_recording() -> None:
    again = judged_again(replace(TRIAL, recording="two-freeze-far-away.recording"), RECORDED)

    assert {n.name for n in again.observers["etcdscope"].notices if n.pages} == {"quorum-lost"}


def test_trial_without_recording_stays_as_it_is() -> None:
    assert judged_again(TRIAL, RECORDED) == TRIAL
