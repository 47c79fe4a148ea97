"""When `check` looks longer than usual."""

import pytest
from tests.core.detect.families.database.test_data import ONE, OTHER, OTHER_ONCE, TWICE
from tests.core.detect.families.disks.test_disk import fsyncs
from tests.core.detect.families.kubernetes.test_storage import WITHOUT_ETCD, control_plane
from tests.core.detect.families.members.test_process import answers
from tests.core.detect.windows import NOW, ago, window

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.detect.families.database.data import TWO_ROUNDS_SECONDS
from etcdscope.core.detect.inquiry import DIAGNOSIS_SECONDS, LOOK_SECONDS, Inquiry
from etcdscope.core.diagnose.step import State
from etcdscope.core.diagnose.undecided import UNSERVED_SECONDS, undecided_until
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.signal import LEADER, LINEARIZABLE_OK, POD_POLL_INTERVAL, PROPOSALS_PENDING
from etcdscope.model.signal_kubernetes import APISERVER_HEALTH
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window


def longest_wait(seen, seconds):
    """Return for how many seconds from its start a check would wait, or None."""
    times = undecided_until(State(DETECTORS, window=seen), Inquiry(seen, seconds=seconds))
    return max((until - seen.began for until in times), default=None)


@pytest.mark.parametrize(
    ("disk", "timeout"),
    [
        pytest.param(fsyncs(ms2=4) | {PROPOSALS_PENDING: 2.0}, None, id="fast"),
        pytest.param(fsyncs(), None, id="idle"),
        pytest.param(fsyncs(ms2=3, ms300=1), DIAGNOSIS_SECONDS, id="one is slow"),
        pytest.param(
            fsyncs() | {PROPOSALS_PENDING: 2.0}, DIAGNOSIS_SECONDS, id="none has completed"
        ),
    ],
)
def test_through_a_pod_one_slow_fsync_is_worth_a_longer_look(disk, timeout):
    seen = window({"m1": {LEADER: "m1", POD_POLL_INTERVAL: 3.0, **disk}}, members="m1")

    assert longest_wait(seen, LOOK_SECONDS) == timeout


@pytest.mark.parametrize(("slow_fsyncs", "timeout"), [(0, None), (8, DIAGNOSIS_SECONDS)])
def test_slow_fsyncs_that_may_wait_for_the_cpu_are_worth_a_longer_look(slow_fsyncs, timeout):
    member = {LEADER: "m1", **answers(0.06), **fsyncs(ms2=2, ms300=slow_fsyncs)}
    seen = window({"m1": member}, members="m1")

    assert longest_wait(seen, LOOK_SECONDS) == timeout


@pytest.mark.parametrize(("has_responded", "timeout"), [(False, None), (True, UNSERVED_SECONDS)])
def test_a_late_member_list_is_awaited_only_from_an_etcd(has_responded, timeout):
    url = "http://m1:2379"
    answered = [Reading(SourceName.STATUS, url, NOW - 1, member="m1")] * has_responded
    late = Reading.failed(SourceName.MEMBERS, url, NOW - 1, Failure.TIMEOUT)
    seen = slide(Window(), [*answered, late], NOW)

    assert longest_wait(seen, 0.0) == timeout


@pytest.mark.parametrize(("served_ago", "timeout"), [(1, None), (6, DIAGNOSIS_SECONDS)])
def test_a_member_must_have_served_since_its_api_server_failed(served_ago, timeout):
    failing = WITHOUT_ETCD[APISERVER_HEALTH]
    server = {APISERVER_HEALTH: ago((5, failing), (0, failing))}
    seen = control_plane(server, m2={LINEARIZABLE_OK: ago((served_ago, 1.0))})

    assert longest_wait(seen, 0.0) == timeout


@pytest.mark.parametrize(
    ("majority", "m2", "timeout"),
    [
        pytest.param({}, {}, None, id="not hashed"),
        pytest.param(ONE, ONE, None, id="equal"),
        pytest.param(ONE, OTHER_ONCE, TWO_ROUNDS_SECONDS, id="differs once"),
        pytest.param(TWICE, OTHER, None, id="confirmed"),
    ],
)
def test_a_difference_is_waited_for_without_an_alarm(majority, m2, timeout):
    seen = window({"m1": majority, "m2": m2, "m3": majority})

    assert longest_wait(seen, 0.0) == timeout
