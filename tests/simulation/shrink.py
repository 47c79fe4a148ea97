"""Reduces a failing scenario to the few lines that its failure needs."""

from collections.abc import Callable, Iterator

from tests.simulation.scenario import Scenario, ScenarioEvent

from etcdscope.model.records import replace

# The first line cannot do without these. The seed also picks the moments to look back at.
ESSENTIAL_SETTINGS = frozenset({"leader", "seed", "scraped"})


def shrink(scenario: Scenario, still_fails: Callable[[Scenario], bool]) -> Scenario:
    """Return a scenario that fails, and in which no simplification does."""
    rejected: set[str] = set()
    while True:
        for smaller in _simplifications(scenario):
            if str(smaller) not in rejected and still_fails(smaller):
                scenario = smaller
                break
            rejected.add(str(smaller))
        else:
            return scenario


def _simplifications(scenario: Scenario) -> Iterator[Scenario]:
    """Yield smaller scenarios, those that save the most first."""
    events = scenario.events
    if events:
        yield _without(scenario, *events)
    for who in dict.fromkeys(event.who for event in events):
        yield _without(scenario, *(event for event in events if event.who == who))
    for end in (scenario.end // 2, scenario.end * 3 // 4):
        if end >= 10:
            yield replace(_without(scenario, *(e for e in events if e.at > end)), end=end)
    for name in sorted(scenario.settings.keys() - ESSENTIAL_SETTINGS):
        kept = {key: value for key, value in scenario.settings.items() if key != name}
        yield replace(scenario, settings=kept)
    if scenario.flags:
        yield replace(scenario, flags=frozenset())
    # An episode is an event and the next one of the same subject, and goes as a whole.
    for who in dict.fromkeys(event.who for event in events):
        own = [event for event in events if event.who == who]
        for begin, end in zip(own[::2], own[1::2], strict=False):
            yield _without(scenario, begin, end)


def _without(scenario: Scenario, *dropped: ScenarioEvent) -> Scenario:
    return replace(scenario, events=tuple(e for e in scenario.events if e not in dropped))
