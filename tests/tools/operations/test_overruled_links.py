"""A person may overrule what the counters suggest about a link, and nothing else."""

import pytest
from tests.tools.operations.simulation import cluster_of, simulate
from tests.tools.operations.test_ok_to_stop import CUT, SUSPECT, UNSEEN, with_metrics
from tests.virtual_time import VirtualClock

from etcdscope.core.runbooks.leadership import plan_leader_move
from etcdscope.inputs.errors import SettingsError
from etcdscope.model.margin import FollowerLinks
from etcdscope.model.records import replace
from etcdscope.tools.operations.ok_to_stop import wait_until_ok
from etcdscope.tools.operations.overruled_links import named_links, overrule, risks_of

RISK = "between m2 and m3. If it is really cut, etcd loses its quorum while m1 is stopped."


def ask(cluster, *overruled):
    async def observe():
        return replace(cluster, links=FollowerLinks())

    async def examine(_):
        return cluster

    options = {"seconds": 0, "strict": False, "waiting": print, "overruled": overruled}
    return simulate(wait_until_ok("m1", observe, examine, VirtualClock(), **options))


@pytest.mark.parametrize(("links", "code"), [(CUT, 2), (SUSPECT, 2), (UNSEEN, 3)])
def test_the_flag_that_a_refusal_names_lets_the_member_stop_with_a_warning(links, code):
    cluster = with_metrics(links, "m2", "m3")

    refused, allowed = ask(cluster), ask(cluster, ("m3", "m2"))

    assert (refused.status.exit_code, allowed.status.exit_code) == (code, 0)
    assert refused.summary.endswith("add --overrule-link m2,m3.")
    assert RISK in allowed.summary
    assert any(RISK in warning for warning in allowed.plan.warnings)


def test_another_link_does_not_overrule_it():
    assert ask(with_metrics(CUT), ("m1", "m2")).status.exit_code == 2


@pytest.mark.parametrize("fault", [{"up": False}, {"caught_up": False}, {"hash_differs": True}])
@pytest.mark.parametrize("overruled", [(), (("m2", "m3"),)])
def test_too_few_voters_stay_a_refusal_that_offers_no_flag(fault, overruled):
    result = ask(replace(cluster_of(m3=fault), links=CUT), *overruled)

    assert result.status.exit_code == 2
    assert "overrule" not in result.summary


def test_a_link_that_nothing_relies_on_risks_nothing():
    result = ask(with_metrics(CUT, voters=5), ("m2", "m3"))

    assert result.status.exit_code == 0
    assert "overrule" not in result.summary


def test_leadership_still_avoids_an_overruled_link_where_it_can():
    def passes(state):
        return not plan_leader_move(state).refusal

    cluster = overrule(with_metrics(CUT, voters=5), CUT.cut, passes)
    plan = plan_leader_move(cluster)

    assert plan.actions[0].member.name == "m4"
    assert [*risks_of(plan, cluster)] == []


@pytest.mark.parametrize(("pair", "error"), [(("m2", "m2"), "m2 twice"), (("m2", "m9"), "m9")])
def test_a_link_needs_two_members(pair, error):
    with pytest.raises(SettingsError, match=error):
        named_links(cluster_of(), [pair])


def test_links_on_an_unknown_series_are_named_as_unchecked_and_block_nothing():
    later = {name: {"version": "3.99.0"} for name in ("m1", "m2", "m3")}

    result = ask(replace(cluster_of(**later), links=UNSEEN))

    assert result.status.exit_code == 0
    assert "reach each other (etcdscope does not know etcd 3.99.0)" in result.summary
