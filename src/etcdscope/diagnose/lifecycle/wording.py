"""The sentences that the lifecycle adds to an incident. No logic reads them."""

from collections.abc import Mapping, Sequence
from typing import Final

from etcdscope.detect.causality import NOT_SERVED
from etcdscope.detect.detector import Detector
from etcdscope.detect.families.members.restarts import member_restarting
from etcdscope.detect.families.workload.clients import errors_rising
from etcdscope.detect.status.wording import MOST_REQUESTS_FAIL, NO_MEMBER_SERVES
from etcdscope.diagnose.causes import STOPS_WRITES
from etcdscope.diagnose.lifecycle.flapping import FLAP_SECONDS
from etcdscope.diagnose.titles.effects import Effect
from etcdscope.diagnose.titles.wording import effect_clause, graver
from etcdscope.diagnose.tracks import Group, Track, is_due
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident
from etcdscope.model.public.retrospect import lasted
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import elapsed, join_with_and

RECOVERING: Final = "Recovering: "
# The impact of the cause, such as that writes fail, no longer applies.
RECOVERING_IMPACT: Final = (
    "The cause is no longer seen. The incident closes once its effects are over."
)


def as_recovering(
    incident: Incident, remaining_effect: str, effect: Effect = Effect.NOT_NORMAL
) -> Incident:
    incident, summary = _after_cause(incident, effect), f"{RECOVERING}{remaining_effect}"
    return replace(incident, summary=summary, impact=RECOVERING_IMPACT, recovering=True)


def as_continuing(incident: Incident, state: str) -> Incident:
    """The signs of the cause have ended, but clients are still not served."""
    incident = _after_cause(incident, Effect.STILL_UNSERVED)
    return replace(incident, summary=f"{state}. Before: {incident.cause_summary}", recovering=False)


def _after_cause(incident: Incident, effect: Effect) -> Incident:
    title = incident.title_parts
    return replace(incident, title_parts=title and title.after_cause(effect_clause(effect)))


def as_flapping(incident: Incident) -> Incident:
    """Explain in the summary that the incident stays open because its cause may recur."""
    ends = [incident.names.get(m, m) for m in (incident.subject.name, incident.subject.to) if m]
    where = f" on {' and '.join(ends)}" if ends else ""
    course = "is intermittent" if incident.hold_seconds else "has ended, but may return"
    closes = f"this resolves after {elapsed(incident.hold_seconds or FLAP_SECONDS)} without it"
    times = f" ({incident.episodes} times so far)" if incident.episodes > 1 else ""
    state = f"{incident.cause}{where} {course}{times}; {closes}"
    return as_recovering(incident, state, Effect.MAY_RETURN)


def with_extent(incident: Incident, last_seen: float) -> Incident:
    """Add the other affected members and the number of episodes to the summary."""
    summary = incident.summary
    if incident.failed_together:
        names = sorted(incident.names.get(member, member) for member in incident.failed_together)
        summary += f" (also {join_with_and(names)})"
    if incident.episodes > 1:
        summary += f" (seen {incident.episodes} times in {elapsed(last_seen - incident.since)})"
    elif incident.hold_seconds > FLAP_SECONDS and incident.cause != member_restarting.id:
        summary += " (it keeps happening)"
    return replace(incident, summary=summary)


def with_worst_summary(incident: Incident, worst: Incident | None) -> Incident:
    """Restore the title, summary and evidence of the most severe notification.

    The latest ones are less useful, because they usually describe a partly repaired fault.
    Receivers know an incident by its last cause, so the summary of another one is not restored.
    """
    if worst is None or worst.severity is Severity.INFO or worst.cause != incident.cause:
        return incident
    return replace(
        incident, summary=worst.summary, evidence=worst.evidence, title_parts=worst.title_parts
    )


def with_graver_title(worst: Incident | None, present: Incident) -> Incident | None:
    """What clients get can worsen without an event, and the closed incident is to say so."""
    if worst is None or (worst.cause, worst.severity) != (present.cause, present.severity):
        return worst
    return replace(worst, title_parts=graver(worst.title_parts, present.title_parts))


def with_failing_requests(
    incident: Incident, group: Group, now: float, catalog: Mapping[str, Detector]
) -> Incident:
    """Start the summary with what clients get, if that makes a lesser cause critical."""
    if incident.cause in STOPS_WRITES:
        return incident
    effects = (t for t in group.tracks.values() if t is not group.root and t.last == now)
    critical = {t.finding.detector: t.finding for t in effects if t.is_critical_symptom}
    lasting = {cause for cause, one in critical.items() if is_due(group.tracks[one.key], catalog)}
    if NOT_SERVED in critical:
        effect, _, _ = critical[NOT_SERVED].summary.partition(";")
    elif errors_rising.id in critical:
        effect = MOST_REQUESTS_FAIL
    elif lasting and incident.severity > group.root.finding.severity and group.root.last == now:
        effect = NO_MEMBER_SERVES if "leader-missing" in lasting else critical[min(lasting)].summary
    else:
        return incident
    return replace(incident, summary=f"{effect}. {incident.summary}")


def as_worsened(incident: Incident, group: Group) -> Incident:
    """Start the summary with the effect that raised the severity after the cause had ended."""
    later = (t.finding for t in group.tracks.values() if t.last > group.root.last)
    worse = next((finding for finding in later if finding.severity >= incident.severity), None)
    if worse is None:
        return incident
    return replace(incident, summary=f"{worse.text}. Before: {incident.summary}")


def with_elections(incident: Incident, count: int) -> Incident:
    if not count:
        return incident
    summary = f"Leadership keeps changing ({count} elections). {incident.summary}"
    return replace(incident, summary=summary)


def closing_note(incident: Incident, tracks: Sequence[Track], now: float) -> str:
    """Return a sentence on how the incident ended. ``tracks`` holds its recent findings."""
    if tracks and not any(track.observed for track in tracks):
        return "Not found again since etcdscope restarted."
    episodes = f" and {incident.episodes} episodes" if incident.episodes > 1 else ""
    return f"Over after {elapsed(lasted(incident, now))}{episodes}."
