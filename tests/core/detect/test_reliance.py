"""What a member's version cannot show is a blind spot, and never a finding."""

import pytest
from tests.core.detect.families.disks.test_hang import MOVES, STANDS
from tests.core.detect.windows import ago, found, window

from etcdscope.core.detect.catalog import DETECTORS, unknown_internals
from etcdscope.core.detect.facts.raft_loop import blocked_raft_loop
from etcdscope.core.detect.families.consensus.membership import learner_refuses_clients
from etcdscope.core.detect.families.disks.hang import disk_hung
from etcdscope.model.finding import CLUSTER, Subject
from etcdscope.model.signal import GRPC_ERRORS, GRPC_HANDLED, METRICS_SECONDS, VERSION


def running(version):
    return {VERSION: version} if version else {}


def with_learner(version, code="FailedPrecondition"):
    refusing = {
        METRICS_SECONDS: ago((5.1, 0.01), (0.1, 0.01)),
        GRPC_HANDLED: {"OK": ago((5.1, 1.0), (0.1, 9.0))},
        GRPC_ERRORS: {f"etcdserverpb.KV/Put/{code}": ago((5.1, 1.0), (0.1, 9.0))},
    }
    seen = {name: refusing | running(version) for name in ("m1", "m2", "m3")}
    return window(seen, learners="m3")


@pytest.mark.parametrize(
    ("version", "code"),
    [("3.5.28", "Unavailable"), ("3.6.9", "FailedPrecondition"), ("3.7.0", "FailedPrecondition")],
)
def test_a_learner_that_counts_its_refusals_is_evaluated(version, code):
    seen = with_learner(version, code)

    assert found(learner_refuses_clients, seen) == [("m3", "warning")]
    assert not unknown_internals(seen, DETECTORS)


@pytest.mark.parametrize(
    ("version", "why", "remedy"),
    [
        (
            "3.4.45",
            "runs etcd 3.4.45, and only in some versions",
            "upgrade etcd to 3.5.28 or later",
        ),
        (
            "3.5.27",
            "runs etcd 3.5.27, and only in some versions",
            "upgrade etcd to 3.5.28 or later",
        ),
        ("3.6.8", "runs etcd 3.6.8, and only in some versions", "upgrade etcd to 3.6.9 or later"),
        ("", "does not show its version, on which this depends:", ""),
    ],
)
def test_any_other_learner_is_a_blind_spot_and_the_voters_are_none(version, why, remedy):
    seen = with_learner(version)

    (spot,) = unknown_internals(seen, DETECTORS)

    assert not learner_refuses_clients(seen)
    assert (spot.subject, spot.hides) == (Subject.member("m3"), ("learner-refuses-clients",))
    assert spot.remedy == remedy
    assert spot.why == (f"m3 {why} a member counts the calls that it refuses as a learner")


def test_a_newer_series_is_one_blind_spot():
    (spot,) = unknown_internals(with_learner("3.8.0"), DETECTORS)

    assert spot.subject == CLUSTER
    assert spot.hides == tuple(sorted(one.id for one in DETECTORS if one.relies_on))
    assert spot.why == (
        "etcd 3.8 runs on m1, m2 and m3, and etcdscope knows etcd's internals only up to 3.7"
    )


@pytest.mark.parametrize(
    ("own", "others", "hangs"),
    [("3.8.0", "3.7.5", False), ("3.7.5", "3.8.0", True), ("", "", True)],
)
def test_only_the_version_of_the_member_itself_decides(own, others, hangs):
    working = MOVES | running(others)
    seen = window({"m1": working, "m2": STANDS | running(own), "m3": working})

    assert found(disk_hung, seen) == [("m2", "warning")] * hangs
    assert bool(blocked_raft_loop(seen, "m2")) is hangs


def test_no_detector_of_liveness_quorum_or_space_relies_on_internals():
    basic = (one for one in DETECTORS if one.reports_availability or one.family == "space")

    assert not [one.id for one in basic if one.relies_on]
