"""When an incident recovers, waits for its cause to return, and closes.

The hold time keeps an incident open after its last finding, in case the fault recurs. ``phases.py``
defines the phases, and ``core/diagnose/holding/`` decides whether anything of the fault remains.
"""

from etcdscope.core.diagnose.lifecycle.flapping import FLAP_SECONDS, may_return
from etcdscope.core.diagnose.lifecycle.phases import Phase, Trigger
from etcdscope.core.diagnose.lifecycle.rules import RuleInputs
from etcdscope.core.diagnose.lifecycle.state import OpenIncident
from etcdscope.model.records import replace


def advance_phase(tracked: OpenIncident, inputs: RuleInputs, *, has_findings: bool) -> OpenIncident:
    """Return the incident with the phase that follows from this evaluation."""
    if has_findings and not tracked.cause_is_over:
        return tracked
    if remaining := inputs.recovering.get(tracked.cause):
        return tracked.after(Trigger.EFFECTS_REMAIN, remaining)
    return tracked if has_findings else _waiting_or_closed(tracked, inputs)


def _waiting_or_closed(tracked: OpenIncident, inputs: RuleInputs) -> OpenIncident:
    incident, held = tracked.incident, inputs.now < tracked.hold_until
    intermittent = bool(incident.hold_seconds) or may_return(incident)
    if tracked.phase is Phase.RESTORED:
        if held:
            return tracked
        if intermittent:  # the restart may have come between two episodes
            until = inputs.now + (incident.hold_seconds or FLAP_SECONDS)
            return _waiting(replace(tracked, hold_until=until))
    if held:
        return _waiting(tracked) if intermittent else tracked
    return tracked.after(Trigger.ENDED)


def _waiting(tracked: OpenIncident) -> OpenIncident:
    if tracked.incident.hold_seconds > FLAP_SECONDS:
        return replace(tracked.after(Trigger.MAY_RETURN_LATER), keys=frozenset({tracked.cause}))
    return tracked.after(Trigger.MAY_RETURN_SOON)
