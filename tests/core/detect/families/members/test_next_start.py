import pytest
from tests.core.detect.families.members.test_security import over_tls, presents
from tests.core.detect.windows import NOW, ago, found, window

from etcdscope.core.detect.facts.restart import restart_outlook
from etcdscope.core.detect.families.members.next_start import restart_would_fail
from etcdscope.core.detect.families.members.security import certificate_mismatched
from etcdscope.model.cluster import Certificate
from etcdscope.model.restart import NEXT_START_ENDPOINT, RestartOutlook, RestartProblem
from etcdscope.model.signal import ACTIVE_PEERS, CERTIFICATE, DB_FILE_DELETED, NEXT_START, PROC_PID

NO_KEY = RestartProblem("m2", "certificate", "m2 has no key.", "Put it back.")
DOUBT = RestartProblem("m2", "authority", "m2 may lack a CA.", "Look there.", certain=False)
DISTRUSTED = RestartProblem("m2", "authority", "m2 would not rejoin.", "Issue it again.")
NO_WAL = RestartProblem("m2", "data", "m2 has no WAL.", "Replace it.")
EXPIRED = {CERTIFICATE: {"peer": Certificate("f", "1", "m2", "ca", "ca", ("m2",), NOW - 1)}}


def dry_run(**problems):
    outlooks = {name: RestartOutlook(problems.get(name, ())) for name in ("m1", "m2", "m3")}
    return {NEXT_START_ENDPOINT: {NEXT_START: outlooks}}


def answers(seen):
    return [restart_outlook(seen, member).comes_back for member in seen.members]


@pytest.mark.parametrize(
    ("signals", "comes_back", "warns"),
    [
        pytest.param({}, [True] * 3, False, id="another host"),
        pytest.param(dry_run(), [True] * 3, False, id="sound"),
        pytest.param(dry_run(m1=(NO_KEY,), m2=(NO_KEY,)), [False, False, True], True, id="a peer"),
        pytest.param(dry_run(m2=(DOUBT,)), [True, None, True], False, id="undecided"),
        pytest.param({"m2": {PROC_PID: 7.0}}, [True, None, True], False, id="not yet examined"),
        pytest.param(dry_run(m2=(NO_KEY,)) | {"m2": EXPIRED}, [False] * 3, False, id="expired"),
        pytest.param(
            dry_run(m2=(NO_WAL,)) | {"m2": {DB_FILE_DELETED: 1.0}},
            [True, False, True],
            False,
            id="database deleted",
        ),
    ],
)
def test_a_certain_problem_warns_once_unless_another_detector_has_it(signals, comes_back, warns):
    seen = window(signals)

    assert answers(seen) == comes_back
    assert found(restart_would_fail, seen) == [("m2", "warning")] * warns


def test_the_certificate_of_a_learner_keeps_only_the_learner_away():
    assert answers(window({"m2": EXPIRED}, learners="m2")) == [True, False, True]


def test_the_files_of_a_member_on_another_host_are_not_seen():
    seen = window()

    assert restart_outlook(seen, seen.members[0]).unseen == (
        "the files of m1 (that needs root on its host)",
    )


@pytest.mark.parametrize(
    ("active", "problem", "as_risk", "as_fault"),
    [
        pytest.param(1.0, DISTRUSTED, True, False, id="its connections are still open"),
        pytest.param(0.0, DISTRUSTED, False, True, id="its peers have lost it"),
        pytest.param(0.0, NO_KEY, False, True, id="and so would its clients"),
        pytest.param(0.0, NO_WAL, True, True, id="another problem of that member"),
    ],
)
def test_a_certificate_that_keeps_a_member_out_is_no_risk_of_a_restart(
    active, problem, as_risk, as_fault
):
    members = {
        "m1": presents("m1", port="peer") | {ACTIVE_PEERS: {"m2": ago((7, active), (1, active))}},
        "m2": presents("m2", port="peer", ca="b"),
        "m3": presents("m3", port="peer"),
    }
    seen = over_tls(members | dry_run(m2=(problem,)))

    assert found(restart_would_fail, seen) == [("m2", "warning")] * as_risk
    assert found(certificate_mismatched, seen) == [("m2", "warning")] * as_fault
    assert answers(seen)[1] is False


@pytest.mark.parametrize(
    ("problems", "handshake_ago", "is_shut_out"),
    [
        pytest.param((DISTRUSTED,), 1, True, id="the dry run has seen the distrust"),
        pytest.param((), 1, False, id="it may be restarting"),
        pytest.param((DISTRUSTED,), 9, False, id="it may have died since"),
    ],
)
def test_a_short_disconnect_needs_a_proof(problems, handshake_ago, is_shut_out):
    certificate = presents("m2", port="peer", ca="b")[CERTIFICATE]["peer"]
    lost = {ACTIVE_PEERS: {"m2": ago((20, 1.0), (2, 0.0), (0, 0.0))}}
    members = {
        "m1": presents("m1", port="peer") | lost,
        "m2": {CERTIFICATE: {"peer": ago((handshake_ago, certificate))}},
        "m3": presents("m3", port="peer"),
    }
    seen = over_tls(members | dry_run(m2=problems))

    assert found(certificate_mismatched, seen) == [("m2", "warning")] * is_shut_out
