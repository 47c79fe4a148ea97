"""Reduces a failing scenario to the few lines that its failure needs."""

from collections.abc import Callable, Iterator

from tests.simulation.scenario import Scenario, ScenarioEvent

from etcdscope.model.records import replace

# The first line cannot do without these. The seed also picks the moments to look back at.
ESSENTIAL_SETTINGS = frozenset({"leader", "seed", "scraped"})
SHORTEST_SECONDS = 10


def shrink(scenario: Scenario, still_fails: Callable[[Scenario], bool]) -> Scenario:
    """Return a smaller scenario that fails. Each simplification is tried only once."""
    tried: set[str] = set()
    while untried := [one for one in _simplifications(scenario) if one[0] not in tried]:
        name, smaller = untried[0]
        tried.add(name)
        if still_fails(smaller):
            scenario = smaller
    return scenario


def _simplifications(scenario: Scenario) -> Iterator[tuple[str, Scenario]]:
    """Yield smaller scenarios with a name for each change, those that save the most time first."""
    events = scenario.events
    for end in (scenario.end // 2, scenario.end * 3 // 4):
        if end >= SHORTEST_SECONDS:
            later = (event for event in events if event.at > end)
            yield f"end at {end}", replace(_without(scenario, *later), end=end)
    by_subject = {event.who: [e for e in events if e.who == event.who] for event in events}
    for who, own in by_subject.items():
        yield f"nothing happens to {who}", _without(scenario, *own)
    # An episode is an event and the next one of the same subject, and goes as a whole.
    for own in by_subject.values():
        for begin, end in zip(own[::2], own[1::2], strict=False):
            if len(own) > 2:
                yield f"without {begin}", _without(scenario, begin, end)
    if scenario.flags:
        yield "without flags", replace(scenario, flags=frozenset())
    for name in sorted(scenario.settings.keys() - ESSENTIAL_SETTINGS):
        kept = {key: value for key, value in scenario.settings.items() if key != name}
        yield f"without {name}", replace(scenario, settings=kept)


def _without(scenario: Scenario, *dropped: ScenarioEvent) -> Scenario:
    return replace(scenario, events=tuple(e for e in scenario.events if e not in dropped))
