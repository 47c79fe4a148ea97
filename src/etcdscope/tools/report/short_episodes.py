"""Counts the faults that ended too soon for a notification, by member."""

from collections import Counter
from collections.abc import Iterable

from msgspec import Struct

from etcdscope.core.diagnose.policy.kinds import is_urgent
from etcdscope.model.incident import Incident


class ShortFaults(Struct, frozen=True):
    """``member``: its name; for a fault of something else, that subject, such as "cluster"."""

    member: str
    cause: str
    episodes: int


def short_faults(incidents: Iterable[Incident]) -> tuple[ShortFaults, ...]:
    """Return the most frequent first. The fault of a link counts for both of its members."""
    counts = Counter[tuple[str, str]]()
    for incident in incidents:
        if incident.episode is None or incident.merged_into or is_urgent(incident):
            continue
        latest_was_short = incident.episode.short and not incident.fault_is_present
        subject = incident.subject
        for member in filter(None, (subject.name or subject.kind, subject.to)):
            name = incident.names.get(member, member)
            counts[name, incident.cause] += incident.episode.short_before + latest_was_short
    return tuple(ShortFaults(*key, count) for key, count in counts.most_common() if count)
