"""What ended an incident: the changes to the cluster that the history shows just before its end."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from etcdscope.agent.views.actions import Intervention
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, Incident, Verdict
from etcdscope.model.text.formatting import member_name

# Older changes did not end it.
RECENT_SECONDS: Final = 900.0
NOTHING: Final = "The symptoms stopped. No restart or maintenance was recorded before that."


def what_ended(
    incident: Incident, actions: Sequence[Intervention], verdicts: Sequence[Event]
) -> tuple[str, ...]:
    """Return one sentence for each change; none for a note, or an incident that goes on."""
    if incident.closed_at is None or incident.merged_into or incident.severity is Severity.INFO:
        return ()
    if incident.ended_by in ("threshold", "timeout", "closure"):
        return (incident.note,)
    begin = max(incident.opened_at, incident.closed_at - RECENT_SECONDS)
    latest = {
        action.kind: action
        for action in actions
        if action.at > begin and _concerns(incident, action.restarted)
    }
    found = [(action.at, action.say) for action in latest.values()]
    restarted = {member for action in latest.values() for member in action.restarted}
    states = [(e.at, e.verdict) for e in verdicts if e.verdict and e.verdict.members]
    for (_, before), (at, after) in pairwise(states):
        if begin <= at <= incident.closed_at:
            found += ((at, say) for say in _member_changes(incident, before, after, restarted))
    found.sort(key=lambda entry: entry[0])
    return tuple(dict.fromkeys(say for _, say in found)) or (NOTHING,)


def _concerns(incident: Incident, members: Sequence[str]) -> bool:
    """The return of one member does not end the fault of another."""
    if not members or incident.subject.kind not in ("member", "link"):
        return True
    return any(incident.subject.touches(one) or one in incident.failed_together for one in members)


def _member_changes(
    incident: Incident, before: Verdict, after: Verdict, restarted: set[str]
) -> Iterator[str]:
    old, new = ({member.id: member for member in one.members} for one in (before, after))
    for member in new.values():
        was = old.get(member.id)
        returned = was and member.reachable and not was.reachable and member.id not in restarted
        if returned and _concerns(incident, (member.id,)):
            yield f"{member.name} responded again."
    former = new.get(before.leader)
    moved = former and after.leader not in ("", former.id) and incident.subject.touches(former.id)
    if former and moved and former.reachable:
        yield f"Leadership moved from {former.name} to {member_name(after.leader, after.names)}."
