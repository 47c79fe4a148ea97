"""How an incident is shown once it is over: one moment of it, and one duration."""

import re
from collections.abc import Sequence
from typing import Final

from etcdscope.model.disruption import Disruption, Harm, merge
from etcdscope.model.episode import EPISODE_GAP_SECONDS
from etcdscope.model.finding import Severity
from etcdscope.model.impact import harmful, hidden_starts, separate_outages, unobserved
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import elapsed
from etcdscope.model.text.impact import ALIKE_SECONDS, impact_text

_DURATION_IN_NOTE: Final = re.compile(r"^Over after (?:at least )?[\d.]+ \w+")


# Detectors average over up to this long, so their findings begin and end later than the fault.
_LINGERING_SECONDS: Final = 30.0
# An outage has an incident within this time, if only one that names no cause.
_OUTAGE_NAMED_SECONDS: Final = 10.0


def lasted(incident: Incident, now: float) -> float:
    """Return the seconds from its first symptom until it was over, or until ``now``."""
    return max(over_at(incident, now) - began_at(incident), 0.0)


def over_after(incident: Incident, now: float) -> str:
    """Word how long it lasted. It may have begun earlier, in a gap in the record."""
    began = began_at(incident)
    may_be_older = any(
        gap.seconds >= ALIKE_SECONDS and gap.began < began <= gap.until + ALIKE_SECONDS
        for gap in (*unobserved(incident.disruptions).parts, *hidden_starts(incident.disruptions))
    )
    return "at least " * may_be_older + elapsed(lasted(incident, now))


def end_label(incident: Incident) -> str:
    """A note on a past event stays for a while, so a note's duration is not that of its cause."""
    is_note = incident.severity is Severity.INFO and not (incident.episode or incident.disruptions)
    return "Closed after" if is_note else "Over after"


def began_at(incident: Incident) -> float:
    """Return the time of its first symptom. Clients notice a fault before a detector does."""
    return min((incident.since, *(one.began for one in _own_disruptions(incident))))


def over_at(incident: Incident, now: float) -> float:
    """Return when clients were served again, which is before the incident closes.

    A fault that outlasts its disruptions, or that had none, is over when it was last seen.
    """
    end, disruptions = incident.closed_at or now, _own_disruptions(incident)
    if not disruptions:
        return _fault_ended_at(incident, end)
    last = max(one.until for one in disruptions)
    seen_at = incident.episode.span.seen_at if incident.episode else end
    went_on_unobserved = any(
        one.harm is Harm.UNOBSERVED and one.began <= last < min(one.until, seen_at)
        for one in incident.disruptions
    )
    outlasts = went_on_unobserved or seen_at - last > _LINGERING_SECONDS
    return _fault_ended_at(incident, end) if outlasts else min(last, end)


def _fault_ended_at(incident: Incident, end: float) -> float:
    """Leave out the wait for its return, but not a time in which it may have gone on unobserved."""
    episode = incident.episode
    if episode is None or episode.ongoing or incident.severity is Severity.INFO:
        return end
    seen_at = episode.span.seen_at
    unobserved = (
        one.until
        for one in incident.disruptions
        if one.harm is Harm.UNOBSERVED and one.began <= seen_at + EPISODE_GAP_SECONDS
    )
    return min(max([seen_at, *unobserved]), end)


def present_outage_since(incident: Incident) -> float | None:
    """Return the start of its outage if that goes on. The incident may be much older."""
    return None if incident.outage_ended_at or not incident.open else incident.outage_began_at


def follows_an_outage(incident: Incident) -> bool:
    """Return whether it opened so late in an outage that it is an effect, and not the cause."""
    periods = separate_outages(incident.disruptions)
    return bool(periods) and incident.opened_at > periods[-1][0] + _OUTAGE_NAMED_SECONDS


def _own_disruptions(incident: Incident) -> list[Disruption]:
    """Leave out what other faults did meanwhile, as far as its place and its start show that."""
    subject, earliest = incident.subject, incident.since - _LINGERING_SECONDS
    own = [
        one
        for one in harmful(incident.disruptions)
        if one.began >= earliest
        if subject.kind not in ("member", "link")
        or (one.affected.kind == "member" and subject.touches(one.affected.name))
        or one.affected.name in incident.failed_together
        or (one.is_outage and incident.outage_began_at)
        or one.ended_a_controller
    ]
    # A member that has failed may be slow before or afterwards, for another reason.
    begins_with_stop = any(d.stops_writes and d.began <= incident.opened_at for d in own)
    return [one for one in own if one.harm is not Harm.SLOW or not begins_with_stop]


def with_final_impact(incident: Incident, *later: Incident) -> Incident:
    """Return one moment of an incident with all that later versions know of what clients got."""
    if not (disruptions := merge(incident.disruptions, *(one.disruptions for one in later))):
        return incident
    title = incident.title_parts
    for one in later:
        title = title and title.at_least(one.title_parts)
    with_outage = next((one for one in reversed(later) if one.outage_began_at), incident)
    return replace(
        incident,
        disruptions=disruptions,
        impact=" ".join(
            filter(
                None,
                (impact_text(disruptions, over=not (later or [incident])[-1].open), incident.risk),
            )
        ),
        title_parts=title,
        outage_began_at=with_outage.outage_began_at,
        outage_ended_at=with_outage.outage_ended_at,
    )


def at_its_worst(versions: Sequence[Incident]) -> Incident:
    """Return the first, surest report of the gravest diagnosis, with the last version's end.

    Cause, summary, evidence, risks and steps all come from that report. Later ones describe the
    recovery, and the version that closes an incident mixes several moments. What clients got comes
    from the last version. ``versions``: oldest first.
    """
    last = shown = versions[-1]
    reports = [one for one in versions if one.open] or versions
    gravest = max(reversed(reports), key=lambda one: one.severity)
    if gravest.severity > Severity.INFO:
        diagnosis = gravest.severity, gravest.cause
        alike = (one for one in reports if (one.severity, one.cause) == diagnosis)
        shown = max(alike, key=lambda one: one.confidence)
    effects = dict.fromkeys((*shown.effects, *last.effects))
    return replace(
        with_final_impact(shown, last),
        since=last.since,
        closed_at=last.closed_at,
        note=_DURATION_IN_NOTE.sub(f"Over after {over_after(last, last.since)}", last.note),
        merged_into=last.merged_into,
        ended_by=last.ended_by,
        closure=last.closure,
        accepted=last.accepted,
        accepted_until=last.accepted_until,
        episodes=last.episodes,
        episode=last.episode,
        outage_ended_at=last.outage_ended_at,
        names={**last.names, **shown.names},
        effects=tuple(effect for effect in effects if effect != shown.cause),
    )
