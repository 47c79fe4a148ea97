"""The answer to "Was it etcd?" agrees with what the clients of a simulation got."""

import pytest
from tests.simulation.periods import ask, mistakes
from tests.simulation.scenario import named, parse
from tests.simulation.seeds import scenario_of

pytestmark = pytest.mark.replay


def test_a_stall_that_ends_the_controllers_is_timed_and_the_time_after_it_is_clear():
    asked = ask(named("stall-ends-the-controllers"), (10, 60), (70, 100))
    during, after = asked.answers.values()
    [(began, until)] = asked.truth.service.stops["m2"]

    assert during.headline == "etcd disturbed the clients of m2."
    assert during.longest_stall_seconds == pytest.approx(until - began, abs=1.5)
    assert [*during.restarted_controllers] == sorted(name for _, name in asked.truth.service.exits)
    assert after.answer == "undisturbed"


def test_a_slow_api_server_is_not_put_down_to_etcd():
    scenario = parse("cluster m1 m2 m3 leader=m1\nkubernetes\n20s cp-2 waits=2s\n80s end")

    [answer] = ask(scenario, (10, 60)).answers.values()

    assert answer.headline == "etcd did not disturb its clients, but API server cp-2 was slow."


@pytest.mark.parametrize(
    ("setting", "word"), [("", "undisturbed"), ("scraped=15s", "not observed")]
)
def test_a_handover_is_counted_and_only_own_reads_can_clear_it(setting, word):
    scenario = parse(f"cluster m1 m2 m3 leader=m1 {setting}\n80s m1 hands-over to=m3\n150s end")

    before, during = ask(scenario, (25, 50), (60, 110)).answers.values()

    assert (before.answer, before.elections) == ("undisturbed", 0)
    assert (during.answer, during.elections) == (word, 1)
    assert "won by m3" in during.text
    assert during.through_prometheus is bool(setting)


def test_the_answer_of_a_fleet_says_which_stalls_its_reads_can_miss():
    scenario = parse("cluster m1 m2 m3 leader=m1 fleet=12\n50s end")

    [answer] = ask(scenario, (15, 35)).answers.values()

    assert answer.answer == "undisturbed"
    assert "less than 3 s may be missing, or one of less than 5 s at a single member" in answer.text


@pytest.mark.nightly
@pytest.mark.parametrize("seed", [*range(12, 17), *range(1000, 1006), *range(2000, 2005)])
def test_no_minute_of_a_seed_is_wrongly_cleared_or_blamed(seed):
    assert [*mistakes(ask(scenario_of(seed)))] == []
