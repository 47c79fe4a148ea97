"""Clients that fail, and read so rarely that monitors and health checks look like them."""

import pytest
from tests.core.detect.scrapes import growing, seen
from tests.core.detect.windows import found

from etcdscope.core.detect.families.workload.clients import denied_reads_unclear, errors_rising
from etcdscope.model.records import replace
from etcdscope.model.signal import GRPC_ERRORS, GRPC_STARTED

RANGE = "etcdserverpb.KV/Range"


def reading(failed, succeeded, code="OutOfRange"):
    """Return a window with so many reads a second through m1."""
    errors = {f"{RANGE}/{code}": growing(failed)}
    return seen(m1={GRPC_STARTED: {RANGE: growing(failed + succeeded)}, GRPC_ERRORS: errors})


@pytest.mark.parametrize(
    ("succeeded", "finds"),
    [
        pytest.param(0, [("cluster", "critical")], id="all fail"),
        pytest.param(2, [("cluster", "warning")], id="beside a monitor"),
        pytest.param(10, [], id="beside other clients"),
    ],
)
def test_the_reads_of_a_monitor_do_not_keep_a_message_back(succeeded, finds):
    assert found(errors_rising, reading(1, succeeded)) == finds


def test_the_reads_that_a_learner_refuses_do_not_count():
    window = reading(1, 1, "Unavailable")
    learner, *voters = window.members

    assert found(errors_rising, window)
    assert not errors_rising(replace(window, members=(replace(learner, is_learner=True), *voters)))


def test_the_warning_says_what_is_not_known():
    (finding,) = errors_rising(reading(1, 2))

    assert finding.summary.startswith("33% of the reads fail, and the others may be those of monit")


@pytest.mark.parametrize(("denied", "is_unclear"), [(0.1, False), (2, True), (20, False)])
def test_a_few_denied_reads_are_a_blind_spot(denied, is_unclear):
    window = reading(denied, 0, "PermissionDenied")

    spots = [*denied_reads_unclear.function(window, denied_reads_unclear.limits)]

    assert bool(spots) is is_unclear


@pytest.mark.parametrize(
    ("logins", "finds"),
    [
        pytest.param(1, [], id="each two are followed by a login"),
        pytest.param(0.2, [("cluster", "critical")], id="others log in now and then"),
        pytest.param(0, [("cluster", "critical")], id="nobody logs in"),
    ],
)
def test_the_reads_that_a_check_sends_during_its_slow_login_are_no_failures(logins, finds):
    started = {RANGE: growing(2), "etcdserverpb.Auth/Authenticate": growing(logins)}
    errors = {f"{RANGE}/InvalidArgument": growing(2)}

    assert found(errors_rising, seen(m1={GRPC_STARTED: started, GRPC_ERRORS: errors})) == finds
