"""One order for the headline and for every list of incidents."""

import random

from tests.agent.sinks.fakes import AT, incident

from etcdscope.agent.views.incident_lines import incident_line
from etcdscope.core.diagnose.sentence import most_serious, of_outage
from etcdscope.core.diagnose.urgency import by_urgency
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Level, Verdict
from etcdscope.model.public import contract
from etcdscope.model.records import replace
from etcdscope.model.timeseries.window import Window
from etcdscope.ui.top.attached import _updated
from etcdscope.ui.top.timeline import Timeline


def of(cause, severity, **changes):
    return incident(id=cause, cause=cause, summary=cause, severity=severity, effects=(), **changes)


DOWN = of("member-down", Severity.WARNING, confidence=0.5)
DELETED = of("keys-deleted", Severity.CRITICAL, confidence=1.0)
IN_ORDER = [
    of("quorum-lost", Severity.CRITICAL),
    of("quota-exhausted", Severity.CRITICAL),
    of("data-diverged", Severity.CRITICAL),
    DOWN,
    DELETED,
    of("certificate-expiring", Severity.WARNING),
    of("leader-changed", Severity.INFO),
    of("quota-near", Severity.CRITICAL, accepted="known"),
]


def test_the_order_is_the_documented_one():
    shuffled = random.Random(1).sample(IN_ORDER, len(IN_ORDER))

    assert by_urgency(shuffled) == IN_ORDER
    assert [incident_line(one).urgency for one in IN_ORDER] == [1, 2, 3, 4, 5, 6, 7, 8]


def test_a_member_that_is_down_is_the_headline_above_a_deletion_until_it_is_back():
    assert most_serious([DELETED, DOWN]) == "member-down (and 1 more)"
    assert most_serious([DELETED, replace(DOWN, recovering=True)]) == "keys-deleted (and 1 more)"


def test_an_earlier_deletion_is_not_given_as_the_cause_of_an_outage():
    assert "the cause is not known yet" in of_outage(Window(), [DELETED])


def test_top_gives_a_resolved_note_its_own_text_and_not_that_of_an_effect():
    note = of("member-stopped", Severity.INFO)
    recovering = replace(note, summary="Recovering: m2 lags", recovering=True)
    timeline, before = Timeline("prod"), ()

    for seconds, incidents in enumerate([[note], [recovering], []]):
        body = contract.check_object(Verdict(Level.OK, ""), incidents, [], AT + seconds)
        before = _updated(timeline, body, before, None)

    assert [one.summary for one in timeline.resolved(AT + 9)] == ["member-stopped"]
