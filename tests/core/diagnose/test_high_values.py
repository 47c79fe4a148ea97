"""A number has a colour only while an incident reports it; otherwise words say why not."""

import pytest
from tests.core.detect.families.disks.test_disk import FINE, fsyncs, healed, stalled
from tests.core.detect.windows import ago, counted, window
from tests.output.states import incident

from etcdscope.core.detect.families.disks.backend import backend_commit_slow
from etcdscope.core.detect.families.disks.disk import wal_fsync_slow
from etcdscope.core.diagnose.high_values import high_values
from etcdscope.core.diagnose.member_state import member_state
from etcdscope.model.finding import CLUSTER, Limits, Severity, Subject
from etcdscope.model.records import replace
from etcdscope.model.signal import BACKEND_COMMIT, DB_BYTES, DEFRAG_INFLIGHT, QUOTA_BYTES

SLOW = fsyncs(ms300=20)
SLOW_DISK = incident("wal-fsync-slow", Subject.member("m2"), Severity.WARNING, "")
PENDING = "but no incident is open for it so far"


def commits(**seconds):
    return {BACKEND_COMMIT: ago((5.1, counted()), (0.1, counted(**seconds)))}


def of_m2(seen, *incidents, limits=None):
    state = member_state(seen, seen.member("m2"))
    return list(high_values(seen, state, incidents, limits or {}))


def cluster(m2, others=FINE):
    return window({"m1": others, "m2": m2, "m3": others})


def test_a_high_p99_names_the_p90_that_the_detector_requires():
    (high,) = of_m2(cluster(fsyncs(ms2=100, ms300=5)))

    assert (high.measure, high.level) == ("fsync_p99", "ok")
    assert high.say == (
        "m2 has a WAL fsync p99 of 458 ms. That is no incident, because 9 of 10 writes of the last"
        " seconds took about 2 ms or less. An incident needs a p90 above 100 ms."
    )


@pytest.mark.parametrize(
    ("seen", "reason"),
    [
        (cluster(stalled(2)), "9 of 10 writes"),
        (cluster(fsyncs(ms300=2)), "fewer than the 3 writes"),
        (cluster(fsyncs(ms30=2, ms900=1)), "only one or two writes were slow"),
        (cluster(healed(ms300=20)), "the newest writes are fast again"),
        (cluster(SLOW, SLOW), "the other members are not much faster"),
        (cluster(SLOW), PENDING),
        (cluster(FINE | commits(ms2=100, ms900=5)), "An incident needs a p90 above 250 ms"),
        (cluster(fsyncs(ms60=20) | commits(ms300=1, ms900=1)), "fewer than the 3 writes"),
        (cluster(FINE | commits(ms900=20) | {DEFRAG_INFLIGHT: 1.0}), "being defragmented"),
        (cluster(FINE | commits(ms900=20)), PENDING),
    ],
)
def test_the_reason_is_the_detectors_own(seen, reason):
    said = [high.say for high in of_m2(seen)]

    assert [reason in one for one in said] == [True], said
    assert bool(wal_fsync_slow(seen) + backend_commit_slow(seen)) == (reason == PENDING)


@pytest.mark.parametrize(
    ("one", "level", "words"),
    [
        (SLOW_DISK, "warning", ""),
        (replace(SLOW_DISK, severity=Severity.CRITICAL), "critical", ""),
        (replace(SLOW_DISK, cause="storage-stalled-together", subject=CLUSTER), "warning", ""),
        (replace(SLOW_DISK, cause="cpu-starved", effects=("wal-fsync-slow",)), "warning", ""),
        (replace(SLOW_DISK, accepted="until the move"), "ok", "the accepted incident"),
        (replace(SLOW_DISK, severity=Severity.INFO), "ok", "the note wal-fsync-slow"),
        (replace(SLOW_DISK, subject=Subject.member("m1")), "ok", PENDING),
        (replace(SLOW_DISK, cause="certificate-expiring"), "ok", PENDING),
    ],
)
def test_the_colour_is_that_of_the_incident_that_reports_the_number(one, level, words):
    (high,) = of_m2(cluster(SLOW), one)

    assert (high.level, bool(high.say)) == (level, level == "ok")
    assert words in high.say


@pytest.mark.parametrize(("threshold", "measures"), [(0.8, ["quota"]), (0.9, [])])
def test_a_configured_threshold_applies(threshold, measures):
    seen = cluster({DB_BYTES: 85.0, QUOTA_BYTES: 100.0})

    found = of_m2(seen, limits={"quota-near": Limits({"warning": threshold})})

    assert [high.measure for high in found] == measures
