"""The sentences that the lifecycle adds to an incident."""

from collections.abc import Mapping, Sequence
from typing import Final

from etcdscope.core.detect.causality import NOT_SERVED
from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.families.members.restarts import member_restarting
from etcdscope.core.detect.families.workload.clients import errors_rising
from etcdscope.core.detect.status.wording import NO_MEMBER_SERVES, OF_ALL_CLIENTS
from etcdscope.core.diagnose.causes import STOPS_WRITES
from etcdscope.core.diagnose.lifecycle.flapping import FLAP_SECONDS
from etcdscope.core.diagnose.titles.effects import Effect
from etcdscope.core.diagnose.titles.wording import effect_clause, in_retrospect
from etcdscope.core.diagnose.tracks import Group, Track, is_due
from etcdscope.model.finding import Finding, Severity
from etcdscope.model.incident import Incident
from etcdscope.model.public.retrospect import (
    end_label,
    follows_an_outage,
    over_after,
    with_final_impact,
)
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import elapsed, join_with_and
from etcdscope.model.text.impact import impact_text, past_effect
from etcdscope.model.title import Gravity

RECOVERING: Final = "Recovering: "
# The impact of the cause, such as that writes fail, no longer applies.
RECOVERING_IMPACT: Final = (
    "The cause is no longer seen. The incident closes once its effects are over."
)


def as_recovering(
    incident: Incident, remaining_effect: str, effect: Effect = Effect.NOT_NORMAL
) -> Incident:
    incident, summary = _after_cause(incident, effect), f"{RECOVERING}{remaining_effect}"
    impact = f"{impact_text(incident.disruptions)} {RECOVERING_IMPACT}".lstrip()
    return replace(incident, summary=summary, clients_get="", impact=impact, recovering=True)


def as_continuing(incident: Incident, state: Finding) -> Incident:
    """The signs of the cause have ended, but a finding still says that clients are not served."""
    incident = _after_cause(incident, Effect.NOT_NORMAL)
    summary = f"{state.summary}. Before: {incident.cause_summary}"
    return replace(incident, summary=summary, clients_get=state.clients_get, recovering=False)


def _after_cause(incident: Incident, effect: Effect) -> Incident:
    """A title that says that clients are not served now keeps that effect."""
    if (title := incident.title_parts) is None:
        return incident
    if title.effect and title.gravity >= Gravity.HANGING:
        kept = replace(title.after_cause(title.effect), gravity=title.gravity)
        return replace(incident, title_parts=kept)
    own = (d for d in incident.disruptions if incident.outage_began_at or not d.is_outage)
    is_its_own = incident.outage_began_at or not follows_an_outage(incident)
    clause = (past_effect([*own]) if is_its_own else None) or effect_clause(effect)
    return replace(incident, title_parts=title.after_cause(clause))


def as_flapping(incident: Incident) -> Incident:
    """Explain in the summary that the incident stays open because its cause may recur."""
    ends = [incident.names.get(m, m) for m in (incident.subject.name, incident.subject.to) if m]
    where = f" on {' and '.join(ends)}" if ends else ""
    course = "is intermittent" if incident.hold_seconds else "has ended, but may return"
    closes = f"this resolves after {elapsed(incident.hold_seconds or FLAP_SECONDS)} without it"
    times = f" ({incident.episodes} times so far)" if incident.episodes > 1 else ""
    state = f"{incident.cause}{where} {course}{times}; {closes}"
    return as_recovering(incident, state, Effect.MAY_RETURN)


def with_rest_of_outage(incident: Incident, members: Sequence[str]) -> Incident:
    """Name the members that stay in the incident of an outage, although their fault differs."""
    if not members:
        return incident
    names = sorted(incident.names.get(member, member) for member in members)
    return replace(incident, summary=f"{incident.summary} (still missing: {join_with_and(names)})")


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


def as_closed(incident: Incident, worst: Incident | None) -> Incident:
    """Return the incident at its worst, with all that clients got in the past tense."""
    return with_final_impact(in_retrospect(_with_worst_summary(incident, worst)))


def _with_worst_summary(incident: Incident, worst: Incident | None) -> Incident:
    """Restore the title, summary and evidence of the most severe notification.

    The latest ones are less useful, because they usually describe a partly repaired fault.
    Receivers know an incident by its last cause, so the summary of another one is not restored.
    """
    if worst is None or worst.severity is Severity.INFO or worst.cause != incident.cause:
        return incident
    return replace(
        incident,
        summary=worst.summary,
        clients_get=worst.clients_get,
        evidence=worst.evidence,
        title_parts=worst.title_parts,
    )


def with_failing_requests(
    incident: Incident, group: Group, now: float, catalog: Mapping[str, Detector]
) -> Incident:
    """Start the summary with what clients get, if that makes a lesser cause critical."""
    incident = replace(incident, clients_get=_clients_get(group.root))
    if incident.cause in STOPS_WRITES:
        return incident
    effects = (t for t in group.tracks.values() if t is not group.root and t.last == now)
    critical = {t.finding.detector: t for t in effects if t.is_critical_symptom}
    lasting = {cause for cause, track in critical.items() if is_due(track, catalog)}
    if direct := critical.get(NOT_SERVED) or critical.get(errors_rising.id):
        effect = _clients_get(direct) or direct.finding.summary
    elif lasting and incident.severity > group.root.finding.severity and group.root.last == now:
        first = critical[min(lasting)].finding
        effect = NO_MEMBER_SERVES if "leader-missing" in lasting else first.summary
    else:
        return incident
    return replace(incident, summary=f"{effect}. {incident.summary}", clients_get=effect)


def _clients_get(track: Track) -> str:
    """A finding that no source can check now may be rebuilt from the text of its incident."""
    finding, is_held = track.finding, track.observed < track.last
    return finding.clients_get or (stored_clients_get(finding.summary) if is_held else "")


def stored_clients_get(summary: str) -> str:
    """Return ``clients_get`` where only the text is known, as in a history in a Prometheus."""
    return next((clause for clause in OF_ALL_CLIENTS if summary.startswith(clause)), "")


def as_worsened(incident: Incident, group: Group) -> Incident:
    """Start the summary with the effect that raised the severity after the cause had ended."""
    later = (t.finding for t in group.tracks.values() if t.last > group.root.last)
    worse = next((finding for finding in later if finding.severity >= incident.severity), None)
    if worse is None:
        return incident
    summary = f"{worse.text}. Before: {incident.summary}"
    return replace(incident, summary=summary, clients_get=worse.clients_get)


def with_elections(incident: Incident, count: int) -> Incident:
    if not count:
        return incident
    summary = f"Leadership keeps changing ({count} elections). {incident.summary}"
    return replace(incident, summary=summary, clients_get="")


def closing_note(incident: Incident, tracks: Sequence[Track], now: float) -> str:
    """Return a sentence on how the incident ended. ``tracks`` holds its recent findings."""
    if tracks and not any(track.observed for track in tracks):
        return "Not found again since etcdscope restarted."
    episodes = f" and {incident.episodes} episodes" if incident.episodes > 1 else ""
    return f"{end_label(incident)} {over_after(incident, now)}{episodes}."
