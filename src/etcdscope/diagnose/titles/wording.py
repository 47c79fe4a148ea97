"""Fills the clauses of a title with the names of a cluster, in both tenses."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from etcdscope.diagnose.titles.causes import TITLES
from etcdscope.diagnose.titles.effects import ClusterService, Effect, present_effect
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident
from etcdscope.model.text.formatting import join_with_and, member_name
from etcdscope.model.text.printable import one_line
from etcdscope.model.title import Clause, Title, capitalized

MAX_NAME_CHARACTERS: Final = 40
MAX_NAMES: Final = 3
_PAST: Final = {
    "is": "was", "are": "were", "has": "had", "have": "had", "does": "did", "do": "did",
    "can": "could", "cannot": "could not", "may": "might",
}  # fmt: skip
_PLURAL: Final = {"is": "are", "has": "have", "does": "do", "was": "were"}
_WORD: Final = re.compile(r"\w+")
_HOST_NAME: Final = re.compile(r"([A-Za-z][\w-]*)(?:\.[\w-]+){2,}")
_KINDS: Final = {"apiserver": "API server", "endpoint": "the endpoint"}


def title_of(incident: Incident, service: ClusterService) -> Title | None:
    """Return the title of an incident whose cause is present; None for an unknown cause."""
    cause, subject = incident.cause, incident.subject
    keys = (f"{cause}/{subject.kind}", f"{cause}/{incident.severity}", cause)
    entry = next((TITLES[key] for key in keys if key in TITLES), None)
    if entry is None:
        return None
    usual, template = entry
    if incident.failed_together:
        template = _in_plural(template)
    template = template.replace("{missing}", _missing(service))
    clause = _clause(template, _blanks(incident, service))
    if incident.severity is Severity.INFO:
        return Title(Clause(capitalized(clause.present), capitalized(clause.past)))
    effect = present_effect(usual, subject, incident.severity, service)
    return Title(clause, effect_clause(effect, kubernetes=service.kubernetes))


def effect_clause(effect: Effect, *, kubernetes: bool = False) -> Clause:
    return _clause(effect.value, {"service": "Kubernetes" if kubernetes else "etcd"})


def graver(first: Title | None, second: Title | None) -> Title | None:
    """Return the title of the moment at which clients got less; the first if neither did."""
    return second if _gravity(second) > _gravity(first) else first


def _gravity(title: Title | None) -> int:
    return _GRAVITY.get(title.effect, 0) if title and title.effect else 0


def in_past(template: str) -> str:
    return _WORD.sub(lambda word: _PAST.get(word[0], word[0]), template)


def _clause(template: str, blanks: Mapping[str, str]) -> Clause:
    """The tense changes before the names are filled in, since a member may be called "is"."""
    return Clause(template.format_map(blanks), in_past(template).format_map(blanks))


def _in_plural(template: str) -> str:
    return re.sub(r"(?<=^\{subject\} )\w+", lambda verb: _PLURAL.get(verb[0], verb[0]), template)


def _missing(service: ClusterService) -> str:
    down = len(service.down)
    if service.voters and 2 * down >= service.voters:
        return f"{down} of {service.voters} {{etcd}}members {'is' if down == 1 else 'are'} down"
    return "too few {etcd}members are working together"


def _blanks(incident: Incident, service: ClusterService) -> dict[str, str]:
    subject, etcd = incident.subject, "etcd " if service.kubernetes else ""
    ids = [one for one in (subject.name, subject.to, *incident.failed_together) if one]
    names = _short_names(ids, incident.names)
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


_GRAVITY: Final = {
    effect_clause(effect, kubernetes=kubernetes): gravity
    for gravity, effect in enumerate((Effect.SLOW, Effect.FAILING, Effect.STOPPED), start=1)
    for kubernetes in (False, True)
}
