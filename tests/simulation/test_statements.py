"""Situations that seeds do not draw break no rule either."""

import pytest
from tests.simulation.rules import CLAIMS_WRITES, violations
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse

from etcdscope.core.diagnose.sentence import headline_incident, most_serious
from etcdscope.model.finding import CLUSTER, Severity
from etcdscope.model.incident import Incident

pytestmark = pytest.mark.replay


def test_no_impact_says_that_deployments_work_while_nothing_can_be_written():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1 writes=50/s
        kubernetes
        20s  m2 killed
        40s  m3 frozen
        70s  end""")
    )

    before = next(shown for shown in run.shown if shown.at > 35)
    (impact,) = before.impacts
    assert "API server cp-2 has completed no write" in impact
    assert "nothing can be deployed" not in impact
    assert run.shown[-1].impacts
    assert all("nothing can be deployed" in impact for impact in run.shown[-1].impacts)


def test_the_past_of_a_long_outage_has_its_members():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1 seed=1
        10s  all killed
        400s  end"""),
        review=True,
    )

    late = [past for past in run.past if past.at > 150]
    assert {len(past.verdict.members) for past in late} == {3}
    assert not violations(run)


def test_a_member_that_stays_down_after_a_loop_is_not_recovering():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1
        5s  m2 killed
        8s  m2 started
        25s  m2 killed
        55s  end""")
    )

    sentences = [shown.verdict.sentence for shown in run.shown if shown.at > 26]
    assert "crash loop" in sentences[0]
    assert sentences[-1].startswith("m2 is down")
    assert not [sentence for sentence in sentences if "Recovering" in sentence]


def test_a_frozen_member_with_a_silent_port_shows_its_present_silence():
    run = run_scenario(
        parse("""cluster m1 m2 m3 leader=m1
        5s  m2 frozen
        15s  m2 queue-full
        41s  end""")
    )

    assert run.shown[-1].verdict.sentence.startswith("m2 is frozen: no answer for 3")


def test_a_lost_quorum_is_the_headline_beside_a_surer_incident():
    deleted = Incident("1", "c", "keys-deleted", CLUSTER, Severity.CRITICAL, "gone", 0.99, 1.0, 1.0)
    lost = Incident("2", "c", "quorum-lost", CLUSTER, Severity.CRITICAL, "lost", 0.9, 9.0, 9.0)

    assert headline_incident([deleted, lost]) is lost
    assert most_serious([deleted, lost]) == "lost (and 1 more)"


def test_the_stop_of_the_only_member_promises_no_other_members():
    run = run_scenario(
        parse("""cluster m1 leader=m1
        kubernetes
        20s  m1 stopped drains=5s
        40s  end""")
    )

    impacts = [impact for shown in run.shown for impact in shown.impacts if impact]
    assert any("nothing can be deployed" in impact for impact in impacts)
    assert not [impact for impact in impacts if CLAIMS_WRITES.search(impact)]
