"""Each rule notices its kind of false statement, which is planted in a correct run."""

import pytest
from tests.simulation.rules import violations
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse
from tests.simulation.truth import Kind

from etcdscope.model.finding import Subject
from etcdscope.model.records import replace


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

    assert kinds(replace(run, shown=shown)) == {"healthy-during crashed"}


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
