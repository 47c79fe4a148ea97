"""Each rule notices its kind of false statement, which is planted in a correct run."""

import pytest
from tests.simulation.causes import CAUSES, SYMPTOMS
from tests.simulation.rules import violations
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse
from tests.simulation.truth import Fault, Kind, Lack

from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.model.finding import Subject
from etcdscope.model.records import replace
from etcdscope.model.vitals import VitalSign

pytestmark = pytest.mark.replay


@pytest.fixture(scope="module")
def run():
    """Return a run with one page at 5 s, which is resolved at 40 s."""
    script = "cluster m1 m2 m3 leader=m1\n5s m2 killed\n30s m2 started\n110s end"
    return replace(run_scenario(parse(script), review=True), past=[])


def kinds(run):
    return {violation.kind for violation in violations(run)}


def with_incident(notification, **changes):
    return replace(notification, incident=replace(notification.incident, **changes))


def test_the_correct_run_breaks_no_rule(run):
    assert [one.kind.value for _, one in run.notifications] == ["opened", "closed"]
    assert kinds(run) == set()


def test_a_missing_or_late_page(run):
    (_, page), resolved = run.notifications

    assert kinds(replace(run, notifications=[])) == {"no-page crashed"}
    assert kinds(replace(run, notifications=[(25.0, page), resolved])) == {"no-page crashed"}


def test_a_second_page(run):
    again = [(at + 1, with_incident(one, id="second")) for at, one in run.notifications]

    assert kinds(replace(run, notifications=[*run.notifications, *again])) == {
        "pages-again member-down"
    }


def test_a_page_for_another_member(run):
    m3 = Subject.member("a3")
    wrong = [(at, with_incident(one, subject=m3)) for at, one in run.notifications]

    assert kinds(replace(run, notifications=wrong)) == {
        "no-page crashed",
        "blames-healthy member-down",
    }


def test_a_page_for_planned_work(run, monkeypatch):
    (crash,) = run.truth.faults
    monkeypatch.setattr(crash, "kind", Kind.STOPPED)

    assert kinds(run) == {"planned-work-pages member-down"}


def test_a_healthy_verdict_during_the_fault(run):
    healthy = run.shown[-1].verdict
    shown = [replace(one, verdict=healthy) for one in run.shown]

    assert kinds(replace(run, shown=shown)) == {
        "healthy-during crashed",
        "false-healthy crashed",
        "level-too-low crashed",
    }


@pytest.mark.parametrize(
    "cause", ["certificate-expiring", "member-frozen", "member-restarting", "member-unreachable"]
)
def test_a_page_with_another_cause(run, cause):
    wrong = [(at, with_incident(one, cause=cause)) for at, one in run.notifications]

    assert kinds(replace(run, notifications=wrong)) == {"not-named crashed", f"wrong-cause {cause}"}


def test_every_kind_of_fault_has_causes_that_exist():
    assert set(CAUSES) == set(Kind) - {Kind.AGENT_PAUSED}
    assert set(SYMPTOMS).union(*CAUSES.values()) <= {detector.id for detector in DETECTORS}


def test_a_lacking_source_excuses_an_unknown_answer_and_no_wrong_one(run, monkeypatch):
    monkeypatch.setattr(run.truth, "lacks", [Fault(Lack.ADDRESSES, frozenset(), 0.0)])
    page, (_, resolved) = run.notifications

    def saying(sentence):
        verdict = replace(run.shown[-1].verdict, sentence=sentence)
        shown = [replace(one, verdict=verdict) for one in run.shown]
        return replace(run, shown=shown, notifications=[])

    assert kinds(saying("No fault found, but the state of some voters is unknown.")) == set()
    assert kinds(saying("Healthy: 1 of 3 members up.")) == {
        "false-healthy crashed without-a-source"
    }
    assert kinds(replace(run, notifications=[page, (25.0, resolved)])) == {
        "closed-early crashed without-a-source"
    }


def test_a_bad_vital_sign_without_its_fault(run):
    *earlier, last = run.shown
    full = replace(last.verdict, vital_signs=(VitalSign("space", "bad", "It is full."),))

    assert kinds(replace(run, shown=[*earlier, replace(last, verdict=full)])) == {
        "false-sign space",
        "ok-despite",
    }


def test_a_stop_that_outlasts_its_grace_without_a_page(run, monkeypatch):
    monkeypatch.setattr(run.truth, "faults", [Fault(Kind.STOPPED, frozenset({"a2"}), -300.0, 30.0)])

    assert "no-page stopped" in kinds(replace(run, notifications=[]))


def test_an_incident_that_closes_early_or_never(run):
    page, (_, resolved) = run.notifications

    assert kinds(replace(run, notifications=[page, (25.0, resolved)])) == {"closed-early crashed"}
    assert kinds(replace(run, notifications=[page])) == {"stays-open member-down"}


def test_a_past_that_was_not_shown(run):
    live = next(one for one in run.shown if one.at > 20)

    assert kinds(replace(run, past=[live])) == set()
    assert kinds(replace(run, past=[replace(live, at=100.0)])) == {"false-past"}


def test_a_replay_that_lacks_an_event(run):
    ((process, events),) = run.replayed

    assert kinds(replace(run, replayed=[(process, events[:-1])])) == {"replay-differs"}
