"""Fills in the fields that a value of an earlier release lacks, where its default is not enough."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from etcdscope.model.cluster import Member
from etcdscope.model.incident import Incident, Verdict
from etcdscope.model.persisted import PersistedState
from etcdscope.model.records import replace
from etcdscope.model.roster import updated_roster
from etcdscope.model.stored_incident import completed_incident

Stored = Mapping[str, Any]  # the fields as they are in the file


def _with_marks(verdict: Verdict, stored: Stored) -> Verdict:
    """Members without marks are numbered by name."""
    if all("mark" in member for member in stored.get("members", ())):
        return verdict
    marks = {member.id: place for place, member in enumerate(verdict.members_by_name)}
    return replace(verdict, members=tuple(replace(m, mark=marks[m.id]) for m in verdict.members))


def _with_roster(state: PersistedState, stored: Stored) -> PersistedState:
    if "roster" in stored:
        return state
    members = [Member(m.id, m.name, m.peer_urls, m.client_urls) for m in state.members]
    return replace(state, roster=updated_roster((), members))


# By class: the function that completes a decoded value.
COMPLETIONS: Final[Mapping[type[Any], Callable[[Any, Stored], Any]]] = {
    Incident: completed_incident,
    Verdict: _with_marks,
    PersistedState: _with_roster,
}
