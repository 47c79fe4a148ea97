"""Each scenario gives its accepted output. ``pytest --rewrite`` accepts the present one."""

import pytest
from tests.simulation.report import lines_of
from tests.simulation.run import run_scenario
from tests.simulation.scenario import SCENARIOS, SEPARATOR, read


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("path", sorted(SCENARIOS.glob("*.txt")), ids=lambda path: path.stem)
def test_the_scenario_gives_its_accepted_output(path, request):
    scenario = read(path)

    run = run_scenario(scenario)

    assert not run.errors
    if request.config.getoption("--rewrite"):
        script = path.read_text().partition(f"{SEPARATOR}\n")[0].rstrip()
        path.write_text("".join(f"{line}\n" for line in (script, SEPARATOR, *lines_of(run))))
    else:
        assert lines_of(run) == list(scenario.expected)
