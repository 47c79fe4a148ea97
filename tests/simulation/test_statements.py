"""Situations that seeds do not draw break no rule either."""

import pytest
from tests.simulation.rules import violations
from tests.simulation.run import run_scenario
from tests.simulation.scenario import parse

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
    assert any("deployments are not affected" in impact for impact in before.impacts)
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
