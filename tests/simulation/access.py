"""More access is never a worse answer: what people learn without a source, they learn with it.

`pair.py` has the same rule for a second agent, and `rules.py` those for less access.
"""

from collections.abc import Iterator
from math import inf

from tests.simulation.causes import CAUSES
from tests.simulation.message_rules import mentions, wait_seconds
from tests.simulation.pages import names, threads_of
from tests.simulation.rules import Violation
from tests.simulation.run import Run, run_scenario
from tests.simulation.scenario import Scenario
from tests.simulation.truth import Fault, Kind

from etcdscope.model.records import replace

_WITHHOLDING_VERBS = ("authenticates", "lacks", "advertises")
_WITHHOLDING_SETTINGS = ("scraped", "beside")
# The two runs poll at different moments, so either may be the first to see a fault.
SLACK_SECONDS = 15.0


def with_full_access(scenario: Scenario) -> Scenario | None:
    """Return the same faults under an agent that reads every member, with all rights, and its host.

    The result is None if the scenario withholds nothing but the hosts.
    """
    events = tuple(one for one in scenario.events if one.verb not in _WITHHOLDING_VERBS)
    settings = {k: v for k, v in scenario.settings.items() if k not in _WITHHOLDING_SETTINGS}
    if (events, settings) == (scenario.events, scenario.settings):
        return None
    return replace(scenario, events=events, settings=settings, flags=scenario.flags | {"hosts"})


def worse_with_more_access(run: Run) -> list[Violation]:
    """Run the scenario again with full access, and compare what the receivers got."""
    if (scenario := with_full_access(run.scenario)) is None or not run.notifications:
        return []
    return [*worse_answers(run, run_scenario(scenario))]


def worse_answers(less: Run, more: Run) -> Iterator[Violation]:
    # That the agent reaches no member is no fault once it may ask them all.
    for fault in (one for one in less.truth.faults if one in more.truth.faults):
        if fault.kind is Kind.AGENT_PAUSED:
            continue
        before, after = _first_reports(less, fault), _first_reports(more, fault)
        end = min(fault.end, less.scenario.end)
        for what, at in before.items():
            # With less access, a warning may be sent at once, as an outage that it may be.
            earliest = fault.start + (wait_seconds(fault) if what == "sent" else 0.0)
            if max(at, earliest) + SLACK_SECONDS < end < after[what]:
                text = f"With less access, {fault} is {what} at {at:.0f}s; with more, not in time."
                yield Violation(f"more-access-not-{what} {fault.kind}", text)
                break


def _first_reports(run: Run, fault: Fault) -> dict[str, float]:
    """Return when a page first led to the fault, when it had its cause, and when a chat heard."""
    exact, pages = CAUSES.get(fault.kind, set()), []
    for thread in threads_of(run.notifications):
        during = [*thread.between(fault.start, fault.end)]
        pages += [(at, one) for at, one in thread.updates if one in during and names(one, fault)]
    sent = (
        at
        for thread in threads_of(run.chat)
        if thread.closed_at > fault.start
        for at, one in thread.updates
        if mentions(one, fault)
    )
    return {
        "reported": min((at for at, _ in pages), default=inf),
        "sent": min(sent, default=inf),
        "named": min((at for at, one in pages if exact & {one.cause, *one.effects}), default=inf),
    }
