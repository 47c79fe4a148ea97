"""A seed's scenario is text that can be saved, read again and reduced."""

from tests.simulation.scenario import parse
from tests.simulation.seeds import scenario_of
from tests.simulation.shrink import shrink


def test_the_text_of_any_seed_reads_back_as_the_same_scenario():
    scenarios = [scenario_of(seed) for seed in range(200)]

    assert [parse(str(scenario)) for scenario in scenarios] == scenarios


def test_shrinking_keeps_only_what_the_failure_needs():
    scenario = parse("""cluster m1 m2 m3 leader=m1 fleet=30 phase=2s
        shown
        10s m2 frozen  m3 isolated
        15s m2 continued
        20s m2 killed  agent stalls for=2s
        25s m2 started
        30s m3 rejoined
        160s end""")

    def fails(one):
        return "fleet" in one.settings and any(event.verb == "started" for event in one.events)

    assert shrink(scenario, fails) == parse(
        "cluster m1 m2 m3 leader=m1 fleet=30\n20s m2 killed\n25s m2 started\n30s end"
    )
