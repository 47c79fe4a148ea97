"""How long a member may stay away after a graceful shutdown."""

import pytest
from tests.core.detect.windows import NOW, ago, refused, window

from etcdscope.core.detect.families.members.planned import member_stopped
from etcdscope.core.diagnose.lifecycle.grace import updated_grace
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.tracks import Track
from etcdscope.model.finding import CLUSTER, SELF, Finding, Limits, Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace
from etcdscope.model.signal import DISCONNECT

M1, M2 = Subject.member("m1"), Subject.member("m2")


def opened(cause, subject, age, severity=Severity.WARNING):
    incident = Incident(cause, "c", cause, subject, severity, "", 0.9, NOW - age, NOW - age)
    return OpenIncident(incident, frozenset())


def is_planned(away, *others, grace=None, members="m1 m2 m3", finding=None):
    """Return whether m1, which shut down so many seconds ago, still has only a note."""
    signs = {DISCONNECT: ago((away, 1.0))} if away < DISCONNECT.keep else {}
    seen = window({"m1": signs}, away={"m1": refused(away)}, members=members, began=7200)
    tracks = {finding.key: Track(finding, NOW - away, NOW, 1.0)} if finding else {}
    note = opened("member-stopped", M1, away, Severity.INFO)
    limits = {} if grace is None else {"member-stopped": Limits({"grace_seconds": grace})}
    updated = updated_grace(seen, Tracking(tracks, (note, *others), at=NOW), limits)
    return bool(member_stopped(replace(seen, grace=updated)))


@pytest.mark.parametrize(("grace", "seconds"), [(None, 300), (20, 20), (3600, 3600)])
def test_the_grace_is_a_threshold(grace, seconds):
    assert is_planned(seconds - 1, grace=grace)
    assert not is_planned(seconds + 1, grace=grace)


@pytest.mark.parametrize(
    ("other", "planned"),
    [
        pytest.param(opened("quota-near", CLUSTER, 5), False, id="any new page"),
        pytest.param(opened("wal-fsync-slow", M2, 90), False, id="an older fault of a peer"),
        pytest.param(opened("wal-fsync-slow", M1, 90), True, id="it is stopped for a repair"),
        pytest.param(opened("certificate-expiring", M2, 90), True, id="a standing warning"),
        pytest.param(opened("advertised-url-unreachable", M1, 5), True, id="its own settings"),
        pytest.param(opened("db-fragmented", M2, 5, Severity.INFO), True, id="a note"),
        pytest.param(opened("sink-failing", SELF, 5), True, id="a problem of the agent"),
    ],
)
def test_a_second_fault_ends_the_grace(other, planned):
    assert is_planned(30, other) is planned


@pytest.mark.parametrize(
    ("changes", "planned"),
    [({}, False), ({"since": NOW - 75}, True), ({"accepted": "a slow node"}, True)],
)
def test_a_symptom_that_began_before_the_stop_or_is_accepted_leaves_the_grace(changes, planned):
    symptom = opened("apiserver-etcd-slow", Subject("apiserver", "cp-2"), 29)
    symptom = replace(symptom, incident=replace(symptom.incident, **changes))

    assert is_planned(30, symptom) is planned


@pytest.mark.parametrize(
    "harm",
    [
        {"members": "m1"},
        {"finding": Finding(CLUSTER, Severity.CRITICAL, "", detector="apiserver-unready")},
    ],
)
def test_a_member_that_the_cluster_needs_gets_only_a_minute(harm):
    assert is_planned(59, **harm)
    assert not is_planned(61, **harm)
