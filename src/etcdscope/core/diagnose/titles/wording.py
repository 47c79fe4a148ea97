"""Fills the clauses of a title with the names of a cluster, in both tenses."""

import re
from collections.abc import Mapping, Sequence
from functools import cache, lru_cache
from typing import Final, NamedTuple

from etcdscope.core.diagnose.causes import NEEDS_MEMBERS_BACK
from etcdscope.core.diagnose.risks import Redundancy
from etcdscope.core.diagnose.titles.causes import TITLES, reason_clause
from etcdscope.core.diagnose.titles.effects import (
    OF_A_MEMBER,
    OF_SERVICE,
    Effect,
    lost_redundancy,
    present_risk,
)
from etcdscope.model.disruption import Disruption, Harm
from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.incident import Incident
from etcdscope.model.public.retrospect import follows_an_outage
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import join_with_and, member_name
from etcdscope.model.text.impact import ALIKE_SECONDS, effect_on_all, effect_on_some, past_effect
from etcdscope.model.text.printable import one_line
from etcdscope.model.title import Clause, Gravity, MeasuredEffect, Title, capitalized

MAX_NAME_CHARACTERS: Final = 40
MAX_NAMES: Final = 3
_PAST: Final = {
    "is": "was", "are": "were", "has": "had", "have": "had", "does": "did", "do": "did",
    "can": "could", "cannot": "could not", "may": "might",
}  # fmt: skip
_PLURAL: Final = {"is": "are", "has": "have", "does": "do", "was": "were"}
_WORD: Final = re.compile(r"\w+")
_HOST_NAME: Final = re.compile(r"([A-Za-z][\w-]*)(?:\.[\w-]+){2,}")
_FURTHER_FAULT: Final = ", and there is a further fault"
_KINDS: Final = {"apiserver": "API server", "endpoint": "the endpoint"}


class _About(NamedTuple):
    """Whom a title names. ``names``: the id and the name of each member."""

    subject: Subject
    failed_together: tuple[str, ...]
    names: tuple[tuple[str, str], ...]
    culprit: str


def title_of(incident: Incident, cluster: Redundancy, variant: str = "") -> Title | None:
    """Return the cause of an incident with its risk; None for an unknown cause."""
    if (entry := _entry(incident, variant)) is None:
        return None
    usual, template = entry
    reason, culprit = reason_clause(incident)
    about = _About(incident.subject, incident.failed_together, (*incident.names.items(),), culprit)
    return _title(reason or template, usual, incident.severity, about, cluster)


@lru_cache(maxsize=1024)
def _title(
    template: str, usual: Effect, severity: Severity, about: _About, cluster: Redundancy
) -> Title:
    """A title is worded again only when one of these changes."""
    if about.failed_together:
        template = _in_plural(template)
    template = template.replace("{missing}", _missing(cluster))
    clause = _clause(template, _blanks(about, cluster) | {"culprit": about.culprit})
    if severity is Severity.INFO:
        return Title(Clause(capitalized(clause.present), capitalized(clause.past)))
    risk = present_risk(usual, about.subject, severity, cluster)
    return Title(clause, effect_clause(risk, kubernetes=cluster.kubernetes))


def is_about_service(incident: Incident) -> bool:
    return (entry := _entry(incident)) is not None and entry[0] in OF_SERVICE


def with_present_effect(
    incident: Incident, cluster: Redundancy, *, has_other_cause: bool = False
) -> Incident:
    """Begin the title with what clients get now, where the record holds that, and else a risk.

    ``has_other_cause``: another incident reports why the service as a whole fails.
    """
    title, entry = incident.title_parts, _entry(incident)
    if title is None or title.effect is None or entry is None or entry[0] not in OF_SERVICE:
        return incident
    if measured := _measured(incident, entry[0], cluster):
        clause, gravity = measured
        if has_other_cause and gravity >= Gravity.FAILING:
            further = _clause(_FURTHER_FAULT, {})
            clause = Clause(clause.present + further.present, clause.past + further.past)
            gravity = Gravity.PARTIAL
        return replace(incident, title_parts=Title(title.cause, clause, int(gravity)))
    risk = present_risk(entry[0], incident.subject, incident.severity, cluster)
    worded = effect_clause(risk, kubernetes=cluster.kubernetes)
    is_critical = incident.severity is Severity.CRITICAL
    if is_critical and risk not in OF_A_MEMBER and not follows_an_outage(incident):
        worded = past_effect(incident.disruptions) or worded
    return replace(incident, title_parts=Title(title.cause, worded))


def in_retrospect(incident: Incident) -> Incident:
    """Begin the title of an incident that is over with the gravest that it did to clients."""
    title, entry = incident.title_parts, _entry(incident)
    if title is None or entry is None or entry[0] not in OF_SERVICE:
        return incident
    own = (d for d in incident.disruptions if incident.outage_began_at or not d.is_outage)
    measured = effect_on_all(
        [one for one in own if one.harm is not Harm.STALLED and _has_lasted(one)]
    )
    if measured is None or (measured.gravity is Gravity.SLOW and entry[0] in OF_A_MEMBER):
        return incident
    gravest = Title(title.cause, measured.clause, int(measured.gravity))
    return replace(incident, title_parts=title.at_least(gravest))


def _has_lasted(disruption: Disruption) -> bool:
    return disruption.harm is not Harm.SLOW or disruption.seconds >= ALIKE_SECONDS


def _measured(incident: Incident, usual: Effect, cluster: Redundancy) -> MeasuredEffect | None:
    ongoing, subject = [one for one in incident.disruptions if one.ongoing], incident.subject
    whole = effect_on_all(ongoing)
    is_critical = incident.severity is Severity.CRITICAL
    if whole and whole.gravity >= (Gravity.HANGING if is_critical else Gravity.FAILING):
        return whole
    # Requests that an outage has just caught have only been slow so far.
    stops_all = is_critical and incident.cause in NEEDS_MEMBERS_BACK
    if stops_all or lost_redundancy(usual, subject, cluster) or usual is Effect.LAST_MEMBER:
        return None
    own = [
        one
        for one in ongoing
        if one.affected == subject
        or (one.affected.kind == "member" and subject.touches(one.affected.name))
        or (subject == CLUSTER and one.harm is not Harm.FAILING)
    ]
    if whole and (own or usual not in OF_A_MEMBER):
        return whole
    return effect_on_some(own, "Kubernetes" if cluster.kubernetes else "etcd")


def _entry(incident: Incident, variant: str = "") -> tuple[Effect, str] | None:
    cause = incident.cause
    keys = (f"{cause}/{one}" for one in (variant, incident.subject.kind, incident.severity))
    return next((TITLES[key] for key in (*keys, cause) if key in TITLES), None)


@cache
def effect_clause(effect: Effect, *, kubernetes: bool = False) -> Clause:
    return _clause(effect.value, {"service": "Kubernetes" if kubernetes else "etcd"})


def in_past(template: str) -> str:
    return _WORD.sub(lambda word: _PAST.get(word[0], word[0]), template)


def _clause(template: str, blanks: Mapping[str, str]) -> Clause:
    """The tense changes before the names are filled in, since a member may be called "is"."""
    return Clause(template.format_map(blanks), in_past(template).format_map(blanks))


def _in_plural(template: str) -> str:
    return re.sub(r"(?<=^\{subject\} )\w+", lambda verb: _PLURAL.get(verb[0], verb[0]), template)


def _missing(cluster: Redundancy) -> str:
    down = len(cluster.down)
    if cluster.voters and 2 * down >= cluster.voters:
        return f"{down} of {cluster.voters} {{etcd}}members {'is' if down == 1 else 'are'} down"
    return "too few {etcd}members are working together"


def _blanks(about: _About, cluster: Redundancy) -> dict[str, str]:
    subject, etcd = about.subject, "etcd " if cluster.kubernetes else ""
    ids = [one for one in (subject.name, subject.to, *about.failed_together) if one]
    names = _short_names(ids, dict(about.names))
    name = join_with_and(sorted(names))
    if subject.kind in ("cluster", "self"):
        label = "etcd" if subject.kind == "cluster" else "etcdscope"
    elif subject.kind not in ("member", "link"):
        label = f"{_KINDS.get(subject.kind, subject.kind)} {name}"
    elif len(names) > MAX_NAMES:
        label = f"{len(names)} {etcd}members"
    else:
        label = f"{etcd}member{'s' * (len(names) > 1)} {name}"
    network = f"the network {'between' if subject.kind == 'link' else 'of'} {label}"
    return {"subject": label, "name": name, "network": network, "etcd": etcd}


def _short_names(ids: Sequence[str], names: Mapping[str, str]) -> list[str]:
    """Shorten names such as ip-10-0-1-23.ec2.internal, unless only their domains differ."""
    hosts = {name: m[1] for name in names.values() if (m := _HOST_NAME.fullmatch(name))}
    if len({*hosts.values()}) < len(hosts):
        hosts = {}
    whole = (member_name(one, names) for one in ids)
    return [one_line(hosts.get(name, name), MAX_NAME_CHARACTERS) for name in whole]
