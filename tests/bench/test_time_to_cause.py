from collections import Counter
from math import inf

import pytest
from bench.capacity.outage import Score
from bench.time_to_cause import Trial, meets_goal, report


@pytest.mark.parametrize(
    ("this", "before", "met"),
    [
        pytest.param([1.29, 1.29, 9], [1, 1, 1], True, id="one slow trial"),
        pytest.param([0.1, 1.31, 1.31], [1, 1, 1], False, id="beyond the margin"),
        pytest.param([1, 1, inf], [1, 1, 1], False, id="one fault was missed"),
        pytest.param([1, 1, 1], [1, inf, inf], True, id="only the other commit missed"),
    ],
)
def test_medians_are_compared_with_a_margin(this, before, met):
    assert meets_goal(this, before) is met


def test_the_report_shows_every_trial_and_every_other_page():
    trials = [
        Trial(Score(1, [1], [1]), Score(1, [2], [2])),
        Trial(Score(1, [1], [3]), Score(1, [2], [2])),
        Trial(Score(1, other_pages=Counter(["no-leader"])), Score(1, [1], [1])),
    ]

    assert report({"frozen": trials}).splitlines()[-1] == (
        "| frozen | 3.00 | 2.00 | +1.00 | MISSED | 1.00, 3.00, inf | 2.00, 2.00, 1.00"
        " | 1 no-leader | 0 |"
    )
