"""For how long a member has not responded."""

import pytest
from tests.core.detect.windows import look, window

from etcdscope.core.detect.facts.silence import seconds_since_response
from etcdscope.model.reading import Failure


@pytest.mark.parametrize(
    ("failure", "since", "expected"),
    [
        pytest.param(Failure.UNSUPPORTED, 2.0, 0.1, id="a 404 is a response"),
        pytest.param(Failure.UNSUPPORTED, 5.0, 2.0, id="after 3 s, Status must respond instead"),
        pytest.param(Failure.TIMEOUT, 2.0, 2.5, id="a timeout is none"),
    ],
)
def test_a_member_whose_debug_vars_have_just_gone_is_not_silent(failure, since, expected):
    polls = [look(source, "m1", at=10.0) for source in ("status", "metrics", "members")]
    polls.append(look("raftvars", "m1", failure, since=since, ok=since + 0.5))

    assert seconds_since_response(window(targets=polls), "m1") == pytest.approx(expected)
