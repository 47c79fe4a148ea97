"""A member that was slow and falls silent may only have become slower."""

import pytest
from tests.core.detect.windows import ago, timed_late, timing_out, window

from etcdscope.core.detect.families.members.member import member_frozen
from etcdscope.model.signal import PORT_STATE, PROC_STATE, STATUS_SECONDS


def answered_in(seconds):
    return {STATUS_SECONDS: ago((5.0, seconds), (4.0, seconds), (3.0, seconds))}


@pytest.mark.parametrize(
    ("before", "condition"),
    [
        pytest.param(answered_in(0.002), "frozen", id="it was quick"),
        pytest.param(answered_in(0.4), "frozen or very slow", id="it was slow"),
        pytest.param(timed_late(0.6), "frozen or very slow", id="a late agent could not time it"),
        pytest.param(answered_in(0.4) | {PROC_STATE: "T"}, "frozen", id="its process is stopped"),
    ],
)
def test_a_silent_member_is_called_frozen_only_if_it_cannot_be_slow(before, condition):
    seen = window({"m2": {PORT_STATE: {"client": "open"}} | before}, away={"m2": timing_out(3.0)})

    (finding,) = member_frozen(seen)

    assert finding.summary.startswith(f"m2 is {condition}: ")
