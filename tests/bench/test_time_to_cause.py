from collections import Counter

from bench.capacity.outage import Score
from bench.time_to_cause import Trial, report


def test_the_report_shows_every_trial_and_every_other_page():
    trials = [
        Trial(Score(1, [1], [1]), Score(1, [2], [2])),
        Trial(Score(1, [1], [3]), Score(1, [2], [2])),
        Trial(Score(1, other_pages=Counter(["no-leader"])), Score(1, [1], [1])),
    ]

    assert report({"frozen": trials}).splitlines()[-1] == (
        "| frozen | 3.00 | 2.00 | +1.00 | 1.50 | 1.00, 3.00, inf | 2.00, 2.00, 1.00"
        " | 1 no-leader | 0 |"
    )
