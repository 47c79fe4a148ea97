"""Shortens an incident's summary to what a locked phone shows."""

import re
from collections.abc import Iterator
from typing import Final

from etcdscope.model.incident import Incident
from etcdscope.model.text.formatting import subject_label
from etcdscope.model.text.printable import one_line

# Two lines of a notification on a phone.
MAX_TITLE_CHARACTERS: Final = 88
_MAX_SUMMARY_CHARACTERS: Final = 1_000
# Where a summary can end and still be true. What follows ", but" is often the fault itself.
_CLAUSE_END: Final = re.compile(r"[.;:] |, (?:although|so|which) |$")
_PARENTHESIS: Final = re.compile(r" \([^()]*\)")
_HOST_NAME: Final = re.compile(r"([A-Za-z][\w-]*)(?:\.[\w-]+){2,}")


def headline(incident: Incident, max_length: int) -> str:
    """Return the longest start of the summary that ends with a clause, or else the cause."""
    versions = [
        *_prefixes(_without_domains(one_line(incident.summary, _MAX_SUMMARY_CHARACTERS), incident))
    ][::-1]
    if incident.subject.kind not in ("cluster", "self"):
        subject = one_line(subject_label(incident.subject, incident.names))
        versions.append(f"{incident.cause} on {_without_domains(subject, incident)}")
    return next((text for text in versions if len(text) <= max_length), incident.cause)


def _prefixes(summary: str) -> Iterator[str]:
    """Yield ever more clauses, each time without and with what they have in parentheses."""
    for end in _CLAUSE_END.finditer(summary):
        prefix = summary[: end.start()]
        if prefix and prefix.count("(") == prefix.count(")"):
            yield from (_PARENTHESIS.sub("", prefix), prefix)


def _without_domains(text: str, incident: Incident) -> str:
    """Shorten names such as ip-10-0-1-23.ec2.internal, unless only their domains differ."""
    hosts = {name: m[1] for name in incident.names.values() if (m := _HOST_NAME.fullmatch(name))}
    if len({*hosts.values()}) == len(hosts):
        for name, host in hosts.items():
            text = text.replace(name, host)
    return text
