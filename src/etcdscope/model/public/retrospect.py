"""How an incident is shown once it is over: one moment of it, and one duration."""

import re
from collections.abc import Sequence
from typing import Final

from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import elapsed

_DURATION_IN_NOTE: Final = re.compile(r"^Over after [\d.]+ \w+")


def lasted(incident: Incident, now: float) -> float:
    """Return the seconds from the first symptom to the end, or to ``now`` while it is open."""
    return max((incident.closed_at or now) - incident.since, 0.0)


def at_its_worst(versions: Sequence[Incident]) -> Incident:
    """Return the first, surest report of the gravest diagnosis, with the last version's end.

    Cause, summary, evidence, impact and steps all come from that report. Later ones describe the
    recovery, and the version that closes an incident mixes several moments. ``versions``: oldest
    first.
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
        shown,
        since=last.since,
        closed_at=last.closed_at,
        note=_DURATION_IN_NOTE.sub(f"Over after {elapsed(lasted(last, last.since))}", last.note),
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
