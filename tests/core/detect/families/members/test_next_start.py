import pytest
from tests.core.detect.windows import NOW, found, window

from etcdscope.core.detect.facts.restart import NEXT_START_ENDPOINT, restart_outlook
from etcdscope.core.detect.families.members.next_start import restart_would_fail
from etcdscope.model.cluster import Certificate
from etcdscope.model.restart import RestartOutlook, RestartProblem
from etcdscope.model.signal import CERTIFICATE, DB_FILE_DELETED, NEXT_START, PROC_PID

NO_KEY = RestartProblem("m2", "certificate", "m2 has no key.", "Put it back.")
DOUBT = RestartProblem("m2", "authority", "m2 may lack a CA.", "Look there.", certain=False)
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
