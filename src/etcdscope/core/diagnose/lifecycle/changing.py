"""The rules that decide whether the findings of an open incident change its cause.

Each rule takes a ``Case``: an open incident, and a group of findings with one root cause. It
returns a decision, or None if it does not apply. In the reason of a decision, "it" is the root
finding of the group. A "note" is an INFO incident, and a "page" is a more severe one.
"""

from collections.abc import Sequence
from typing import Final

from etcdscope.core.detect.causality import KUBERNETES
from etcdscope.core.diagnose.causes import (
    ABSENT,
    CUT,
    LOSSY,
    NETWORK,
    explanations_for,
    subjects_match,
)
from etcdscope.core.diagnose.description import describe_incident
from etcdscope.core.diagnose.lifecycle import notifying
from etcdscope.core.diagnose.lifecycle.flapping import (
    FLAP_SECONDS,
    is_next_episode,
    is_recurrence,
    moves_between_members,
    wait_seconds,
)
from etcdscope.core.diagnose.lifecycle.notifying import Update
from etcdscope.core.diagnose.lifecycle.phases import Phase, Trigger
from etcdscope.core.diagnose.lifecycle.rules import (
    RECONNECT_SECONDS,
    RECOVERY_SECONDS,
    Case,
    RuleInputs,
    decide,
)
from etcdscope.core.diagnose.lifecycle.severity import next_severity
from etcdscope.core.diagnose.lifecycle.state import OpenIncident
from etcdscope.core.diagnose.lifecycle.wording import (
    as_worsened,
    with_extent,
    with_failing_requests,
    with_rest_of_outage,
)
from etcdscope.core.diagnose.tracks import Group, Key, Track, current_key, explains, is_due
from etcdscope.model.decision import Action, Decision
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace


def same_cause(case: Case) -> Decision | None:
    if case.finding.key == case.open.cause:
        return Decision(Action.CHANGE, "its severity or its extent has changed")
    return None


def aftermath(case: Case) -> Decision | None:
    """Keep the cause if the finding is only a remaining effect of a repaired fault."""
    if case.finding.aftermath:
        return Decision(Action.JOIN, "a repaired fault leaves this behind")
    return None


def network_reconnects(case: Case) -> Decision | None:
    """Keep the cause while connections are re-established after a network fault.

    After heavy packet loss, TCP backoff makes the link look cut, so more time is allowed.
    """
    new, old = case.group.root, case.group.tracks.get(case.open.cause)
    if not {case.incident.cause, case.finding.detector} <= NETWORK:
        return None
    if old and old.last >= new.last:
        return None
    backed_off = case.incident.cause in LOSSY and case.finding.detector in CUT
    if new.seconds < (RECOVERY_SECONDS if backed_off else RECONNECT_SECONDS):
        return Decision(Action.JOIN, "after a repair, connections come back one by one")
    return None


def past_finding(case: Case) -> Decision | None:
    if case.group.root.last < case.inputs.now:
        return Decision(Action.JOIN, "it is not found any more, so it does not become the cause")
    return None


def too_brief_to_page(case: Case) -> Decision | None:
    due = is_due(case.group.root, case.inputs.catalog)
    if case.incident.severity is Severity.INFO and not due:
        return Decision(Action.WAIT, "it has not lasted long enough to make a note more severe")
    return None


def new_cause(_: Case) -> Decision:
    return Decision(Action.CHANGE, "it explains or succeeds the former cause")


# The first rule that applies decides.
RULES: Final = (
    same_cause,
    aftermath,
    network_reconnects,
    past_finding,
    too_brief_to_page,
    new_cause,
)


def matching_group(
    tracked: OpenIncident, groups: Sequence[Group], inputs: RuleInputs
) -> Group | None:
    """Return the group that has the incident's cause, or a cause of that cause.

    A symptom that outlives the cause, and that the cause no longer explains, does not count.
    """
    cause = current_key(tracked.cause, inputs.tracks)
    keys = tracked.keys | {cause}
    may_recur = tracked.cause_is_over or inputs.now < tracked.hold_until
    last_seen = inputs.tracks.get(cause) if may_recur else None

    def continues(group: Group) -> bool:
        # A restarted agent reads a Prometheus from earlier on, and finds no new cause there.
        if tracked.phase is Phase.RESTORED and inputs.now < tracked.incident.opened_at:
            return group.root.finding.key == cause
        if cause in group.keys:
            return True
        finding = group.root.finding
        explanations = explanations_for(finding.detector, tracked.incident.cause)
        if not any(subjects_match(row.where, finding.subject, cause[1]) for row in explanations):
            return False  # faults of different members share symptoms, such as an election
        # Of a restored incident, only the cause and the subject are known.
        if group.keys & keys or tracked.phase is Phase.RESTORED:
            return True
        return last_seen is not None and explains(group.root, last_seen, inputs.now)

    return max(
        filter(continues, groups),
        key=lambda group: (cause in group.keys, len(group.keys & keys)),
        default=None,
    )


def with_effects(case: Case) -> OpenIncident:
    """Add the group to the incident, which keeps its cause."""
    tracked = replace(case.open, keys=case.group.keys | case.open.keys)
    if aftermath(case) or network_reconnects(case):
        return tracked.after(Trigger.EFFECTS_REMAIN, case.finding.text)
    return _recovering_if_over(tracked, case)


def with_cause(case: Case) -> tuple[OpenIncident, Decision]:
    """Make the group's root finding the cause of the incident, and decide about a notification."""
    cause, inputs = case.group.root, case.inputs
    severity, severe_at = next_severity(case)
    incident = _updated_incident(case, severity)
    update = Update(case.open, replace(case.open, incident=incident), inputs.now, cause)
    decision = decide(notifying.RULES, update)
    reported = case.open.reported_causes or (case.open.cause,)
    if decision.action is Action.NOTIFY:
        reported = (*(key for key in reported if key != case.finding.key), case.finding.key)
    planned = inputs.detector(incident.cause).planned
    if not planned and (incident.episodes > 1 or moves_between_members(reported)):
        incident = replace(incident, hold_seconds=incident.hold_seconds or FLAP_SECONDS)
    tracked = replace(
        case.open.after(Trigger.CAUSE_FOUND),
        incident=incident,
        keys=case.group.keys | _retained_keys(case.open, planned=planned),
        hold_until=inputs.now + wait_seconds(incident, cause),
        cause_seen_at=cause.last,
        severe_at=severe_at,
        reported_causes=reported,
        earlier_writers=case.open.named_writers,
    )
    return _recovering_if_over(tracked, case), decision


def as_notified(tracked: OpenIncident, case: Case) -> tuple[OpenIncident, Incident]:
    """Return the incident with its worst notification so far, and the version for the receivers."""
    report, severity = tracked.incident, tracked.incident.severity
    if severity > case.incident.severity:
        report = as_worsened(report, case.group)
    is_worst = tracked.worst is None or severity >= tracked.worst.severity
    return replace(tracked, worst=report if is_worst else tracked.worst), report


def _updated_incident(case: Case, severity: Severity) -> Incident:
    cause, finding, inputs = case.group.root, case.finding, case.inputs
    incident = replace(
        case.incident,
        cause=finding.detector,
        subject=finding.subject,
        summary=finding.text,
        confidence=finding.confidence,
        severity=severity,
        episodes=_episodes(case),
        failed_together=inputs.failed_with(cause),
    )
    incident = describe_incident(incident, case.group, inputs.catalog, inputs.context)
    incident = with_extent(incident, cause.last)
    missing = (one for one in inputs.missing_otherwise(cause) if one.last == inputs.now)
    incident = with_rest_of_outage(incident, [one.finding.subject.name for one in missing])
    return with_failing_requests(incident, case.group, inputs.now, inputs.catalog)


def _episodes(case: Case) -> int:
    if not is_recurrence(case.finding, case.incident):
        return 1
    if case.open.phase is Phase.RESTORED:  # the fault may have continued during the restart
        return case.incident.episodes
    returned = is_next_episode(case.group.root, case.incident, case.open.cause_seen_at)
    return case.incident.episodes + returned


def _recovering_if_over(tracked: OpenIncident, case: Case) -> OpenIncident:
    if case.group.root.present(case.inputs.now):
        return tracked
    latest = max(case.group.tracks.values(), key=lambda track: track.last)
    return with_remaining(tracked, latest, case.inputs)


def with_remaining(tracked: OpenIncident, effect: Track, inputs: RuleInputs) -> OpenIncident:
    """A finding is held for up to a scrape interval after its member has returned."""
    finding, member = effect.finding, effect.finding.subject.name
    text = finding.text
    if finding.detector in ABSENT and effect.last < inputs.now:
        text = f"{inputs.context.names.get(member, member)} no longer seems to be missing"
    return tracked.after(Trigger.EFFECTS_REMAIN, text)


def _retained_keys(tracked: OpenIncident, *, planned: bool) -> set[Key]:
    """Return the keys of the findings that stay in the incident when its cause is updated.

    A cause that recurs starts later than these findings, so timing alone would not link them to it.
    """
    retained = {tracked.incident.cause, *(() if planned else KUBERNETES)}
    if tracked.incident.cause in NETWORK:
        retained |= NETWORK
    return {tracked.cause, *(key for key in tracked.keys if key[0] in retained)}
