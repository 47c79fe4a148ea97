"""The rules give each page a generous deadline. The usual page must be much faster."""

from statistics import median

import pytest
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse

HARD_FAULTS = (
    "m1 killed",
    "m2 killed",
    "m1 frozen",
    "m2 frozen",
    "m2 host-lost",
    "m1 isolated",
    "m2,m3 killed",
)
MEDIAN_SECONDS = 1.5


def seconds_to_page(fault, at):
    run = run_scenario(parse(f"cluster m1 m2 m3 leader=m1\n{at}s {fault}\n22s end"))
    paged_at, _ = run.notifications[0]
    return paged_at - at


@pytest.mark.replay
def test_the_median_hard_fault_pages_within_its_budget():
    # The faults begin at different moments between two heartbeats.
    moments = (round(15 + number / len(HARD_FAULTS), 2) for number in range(len(HARD_FAULTS)))

    delays = list(map(seconds_to_page, HARD_FAULTS, moments))

    assert 0 < median(delays) <= MEDIAN_SECONDS, delays
