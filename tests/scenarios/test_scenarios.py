"""Each scenario gives its accepted output. ``pytest --rewrite`` accepts the present one."""

import pytest
from tests.scenarios.other_rates import VARIANTS, outcome, varied
from tests.simulation.report import lines_of
from tests.simulation.run import run_scenario
from tests.simulation.scenario import SCENARIOS, SEPARATOR, named, read

# `make test` runs these, and `make test-slow` the others.
SAMPLE = {"leader-killed", "monitor-restarted", "scraped-leader-killed", "wal-fsync-slow-follower"}
CASES = [
    pytest.param(path, id=path.stem, marks=() if path.stem in SAMPLE else pytest.mark.replay)
    for path in sorted(SCENARIOS.glob("*.txt"))
]


@pytest.mark.parametrize("path", CASES)
def test_the_scenario_gives_its_accepted_output(path, request):
    scenario = read(path)

    run = run_scenario(scenario)

    assert not run.errors
    if request.config.getoption("--rewrite"):
        script = path.read_text().partition(f"{SEPARATOR}\n")[0].rstrip()
        path.write_text("".join(f"{line}\n" for line in (script, SEPARATOR, *lines_of(run))))
    else:
        assert lines_of(run) == list(scenario.expected)


@pytest.mark.replay
@pytest.mark.parametrize("variant", VARIANTS)
@pytest.mark.parametrize("name", ["leader-killed", "wal-fsync-slow-follower"])
def test_a_lasting_fault_pages_at_any_rate_of_scrapes(name, variant):
    assert outcome(named(name), variant) == "page"


@pytest.mark.replay
@pytest.mark.parametrize("variant", VARIANTS)
def test_leases_that_expire_between_two_scrapes_are_reported(variant):
    run = run_scenario(varied(named("lease-expiry-storm"), variant))

    assert "lease-expiry-storm" in {event.incident.cause for event in run.events if event.incident}
