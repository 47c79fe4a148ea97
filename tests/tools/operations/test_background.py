"""The free disk space that a plan relies on does not depend on which poll answers first."""

from itertools import permutations

import pytest
from tests.core.detect.windows import NOW

from etcdscope.core.diagnose.step import State, step
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.signal import FS_FREE, MEMBER_LIST, VERSION
from etcdscope.model.source import SourceName
from etcdscope.tools.operations.background import awaits_disk_space, background_of

URL = "http://m1:2379"
LISTED = MemberList((Member("a1", "m1", ("http://m1:2380",), (URL,)),), linearizable=True)


def answer(source, *observations, member=""):
    return Reading(source, URL, NOW, 0.01, member=member, observations=observations)


def status(version="3.4.23"):
    return answer(SourceName.STATUS, Observation(VERSION, version), member="a1")


MEMBERS = answer(SourceName.MEMBERS, Observation(MEMBER_LIST, LISTED), member="a1")
HOST = answer(SourceName.HOST, Observation(FS_FREE, 5e9, "data"))
LATE_HOST = Reading.failed(SourceName.HOST, URL, NOW, Failure.TIMEOUT, "no answer", 0.01)
NO_EXPORTER = Reading.failed(SourceName.HOST, URL, NOW, Failure.REFUSED, "refused", 0.01)


def after(*readings):
    state = State(())
    for number, reading in enumerate(readings, 1):
        state, _ = step(state, [reading], NOW + number / 10)
    return state


@pytest.mark.parametrize("readings", list(permutations((HOST, status(), MEMBERS))))
def test_free_space_is_known_in_any_order_of_the_answers(readings):
    state = after(*readings)

    assert background_of(state).members["a1"].disk_free_bytes == 5e9
    assert not awaits_disk_space(state.window)


@pytest.mark.parametrize(
    ("version", "host", "waits"),
    [
        pytest.param("3.4.23", (), True, id="not polled yet"),
        pytest.param("3.4.23", (LATE_HOST,), True, id="the poll timed out"),
        pytest.param("3.4.23", (answer(SourceName.HOST),), False, id="another machine"),
        pytest.param("3.4.23", (NO_EXPORTER,), False, id="its exporter refuses"),
        pytest.param("3.5.30", (LATE_HOST,), False, id="it survives a full disk"),
    ],
)
def test_a_run_waits_only_for_a_late_host_that_decides(version, host, waits):
    assert awaits_disk_space(after(status(version), MEMBERS, *host).window) is waits
