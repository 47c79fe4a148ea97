"""What the other members say of one that does not answer."""

import pytest
from tests.core.detect.windows import NOW, Seen, ago, refused, window

from etcdscope.core.detect.facts.member_lists import still_listed
from etcdscope.model.signal import PROGRESS_MATCH, RAFT_LEAD
from etcdscope.model.timeseries.window import Window


def progress(own: Seen, its: Seen) -> Window:
    """Return a leader m1 with the times of its own progress and of that of m2."""
    matched = {PROGRESS_MATCH: {"m1": own, "m2": its}, RAFT_LEAD: "m1"}
    return window({"m1": matched, "m3": {RAFT_LEAD: "m1"}}, away={"m2": refused(1)})


@pytest.mark.parametrize(
    ("own", "its", "listed"),
    [
        pytest.param(ago((0.5, 9)), ago((0.5, 9)), True, id="the leader still sends to it"),
        pytest.param(ago((0.5, 9)), ago((1.5, 8)), False, id="not any more"),
        pytest.param(ago((1.1, 9)), ago((1.6, 8)), False, id="not since before it closed its port"),
        pytest.param(ago((1.1, 9)), ago((1.1, 9)), None, id="the next poll of the leader shows it"),
    ],
)
def test_leader_shows_whether_a_member_was_removed(
    own: Seen, its: Seen, listed: bool | None
) -> None:
    assert still_listed(progress(own, its), "m2", since=NOW - 1.0) is listed
