"""What a receiver has been told about one problem, and which incidents continue that problem."""

import re
from collections.abc import Sequence
from datetime import UTC
from typing import Final

from msgspec import Struct

from etcdscope.core.detect.facts.restores import RESTORED
from etcdscope.core.diagnose.causes import ONE_INCIDENT_PER_CLUSTER, STOPS_WRITES, SYMPTOMS
from etcdscope.core.diagnose.lifecycle.notifying import deleted_prefix
from etcdscope.core.diagnose.load import FILLS_QUOTA, loudest_writers
from etcdscope.core.diagnose.policy.kinds import is_part_of_outage
from etcdscope.core.diagnose.policy.repair import FORCED
from etcdscope.core.diagnose.recurrence import Recurrence, is_same_fault
from etcdscope.model.disruption import merge
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident, Verdict
from etcdscope.model.public.retrospect import over_after, with_final_impact
from etcdscope.model.records import replace
from etcdscope.model.text.formatting import clock, elapsed
from etcdscope.model.text.impact import lost_leadership
from etcdscope.model.thread_state import ThreadState

# When an incident of an outage closes, that of a member that is still missing opens this soon.
SUCCESSION_SECONDS: Final = 5.0
MAX_REMEMBERED: Final = 50
_NUMBER: Final = re.compile(r"\b[\d.,]+\b")
# Their first steps change on the way to the end: while somebody frees space, or a host boots.
_ONE_TASK: Final = {**dict.fromkeys(FILLS_QUOTA, "free space"), "member-down": "bring it back"}
_QUORUM_BACK, _MILDER = "the quorum is back", "no longer critical"
# What an update adds to a summary. The end of the thread leaves it out.
_UPDATE_REMARK: Final = re.compile(rf" \((?:{_QUORUM_BACK}|{_MILDER}|as of [\d:]+ UTC)\)")


class Thread(Struct, frozen=True):
    """``told``: the incident in the last message. ``latest``: the one that has the thread now."""

    told: Incident
    state: ThreadState
    latest: Incident

    def has_same_fault(self, incident: Incident) -> bool:
        """Return whether the fault that was reported goes on in this other incident."""
        if self.latest.merged_into == incident.id:
            return True
        if self.latest.fault_is_present and is_same_fault(self.told.fault, self.latest.fault):
            return False  # two members have it at the same time
        return is_same_fault(self.told.fault, incident.fault)

    def has_same_outage(self, incident: Incident, now: float) -> bool:
        if self.quiet_seconds(now) >= SUCCESSION_SECONDS or not is_part_of_outage(incident):
            return False
        return is_part_of_outage(self.told) or is_part_of_outage(self.latest)

    @property
    def ended_by_restore(self) -> bool:
        return bool(self.restore_loss)

    @property
    def restore_loss(self) -> str:
        """Return the sentences about a restore that has ended the fault, if there was one."""
        notes = (one.note.partition(RESTORED) for one in (self.latest, self.told))
        return next((restored + loss for _, restored, loss in notes if restored), "")

    def quiet_seconds(self, now: float) -> float:
        return 0.0 if self.state.quiet_since is None else now - self.state.quiet_since


def precedence(incident: Incident) -> tuple[object, ...]:
    """Order the incidents that are due together, so that the first makes the best headline."""
    cause = incident.cause
    return -incident.severity, cause in SYMPTOMS, cause not in STOPS_WRITES, incident.opened_at


def next_step(incident: Incident) -> str:
    """Identify what to do next, and to which member, writer or keys, without changing numbers."""
    steps = [_NUMBER.sub("", step.say) for step in incident.runbook[:1]] or [incident.cause]
    if task := _ONE_TASK.get(incident.cause):
        steps = [task]
    subjects = sorted({incident.subject.key(), *incident.failed_together})
    where = () if incident.cause in ONE_INCIDENT_PER_CLUSTER else subjects
    writers = sorted(loudest_writers(incident.evidence))
    return " ".join((*steps, *where, *writers, deleted_prefix(incident)))


def with_count(incident: Incident, recurrence: Recurrence) -> Incident:
    spans, summary = recurrence.spans, incident.cause_summary or incident.summary
    count = f"seen {len(spans)} times in {elapsed(spans[-1].seen_at - spans[0].since)}"
    return replace(incident, summary=f"{summary} ({count})", since=spans[0].since)


def next_message(
    thread: Thread | None, due: Incident, others: Sequence[Incident], now: float, *, brief: bool
) -> tuple[Incident, ThreadState]:
    """Return what to tell, and the state after it. ``others``: the other faults of the outage."""
    state = thread.state if thread else ThreadState()
    if thread and state.brief and not brief and is_same_fault(thread.told.fault, due.fault):
        due = replace(due, summary=f"{due.cause_summary or due.summary} (this time it lasts)")
    summary = ". Also: ".join(one.summary for one in (due, *others))
    if thread and is_no_longer_critical(thread.told, due):
        summary += f" ({_improvement(thread.told, (thread.latest, due, *others))})"
    text = f"{due.severity} {summary}"
    if text in state.texts:
        summary += f" (as of {clock(now, UTC)} UTC)"
    known = state.steps if thread and thread.told.severity == due.severity else ()
    state = ThreadState(
        steps=(*known, *map(next_step, (due, *others)))[-MAX_REMEMBERED:],
        texts=(*state.texts, text)[-MAX_REMEMBERED:],
        brief=brief,
        past=thread is None and not due.fault_is_present and bool(lost_leadership(due.disruptions)),
    )
    if thread:  # receivers know a thread by the id of its first incident
        since = min(due.since, thread.told.since)
        earlier = (one for one in thread.told.disruptions if not one.ongoing)
        due = replace(
            due, id=thread.told.id, since=since, disruptions=merge(earlier, due.disruptions)
        )
    return replace(due, summary=summary), state


def is_no_longer_critical(told: Incident, present: Incident) -> bool:
    return told.severity is Severity.CRITICAL and present.severity is not Severity.CRITICAL


def _improvement(told: Incident, present: Sequence[Incident]) -> str:
    """Say what has become better since a critical message."""
    in_doubt = any(
        one.open and (one.severity is Severity.CRITICAL or one.cause in STOPS_WRITES)
        for one in present
    )
    return _QUORUM_BACK if told.cause == "quorum-lost" and not in_doubt else _MILDER


def accepted_end(told: Incident, left: Incident) -> Incident:
    """Return the end of what was reported, of which only a milder rest may be accepted."""
    note = f"Accepted: {left.accepted}"
    if not is_no_longer_critical(told, left):
        return replace(left, note=note)
    return replace(left, note=note, summary=f"{left.summary} ({_improvement(told, [left])})")


def last_message(thread: Thread, now: float, *, merged: bool) -> Incident:
    """Return the end of what was reported. The incident may have had other causes since."""
    told, latest = thread.told, thread.latest
    ended_at = thread.state.quiet_since or now
    told = with_final_impact(told, replace(latest, closed_at=ended_at))
    told = replace(told, episode=latest.episode)
    if latest.accepted:
        end = accepted_end(told, latest)
        return replace(end, id=told.id, since=told.since, closed_at=ended_at)
    if latest.open and latest.severity is Severity.INFO and not thread.ended_by_restore:
        note = latest.note or f"Only a note is left: {latest.summary}."
    elif merged or not has_recovered(latest):
        note = latest.note
    else:
        note = f"Over after {over_after(told, ended_at)}."
    if (loss := thread.restore_loss) and RESTORED not in note:
        note = f"{note} {loss}".lstrip()
    if latest.cause == FORCED != told.cause:  # it was part of the repair, but may have cost writes
        note += f" {latest.cause_summary or latest.summary}."
    return replace(
        told,
        summary=_UPDATE_REMARK.sub("", told.summary),
        closed_at=ended_at,
        note=note,
        merged_into=latest.merged_into if merged else "",
        ended_by=latest.ended_by,
    )


def with_replacement(end: Incident, verdict: Verdict | None, now: float) -> Incident:
    """Return the end as a recovery, if a new member has the name of the removed one."""
    name = end.names.get(end.subject.name)
    if end.ended_by != "removal" or verdict is None or verdict.voters % 2 == 0:
        return end
    if not any(one.name == name and one.id != end.subject.name for one in verdict.members):
        return end
    note = f"Over after {elapsed(now - end.since)}. {name} was replaced."
    return replace(end, ended_by="recovery", closed_at=now, note=note)


def has_recovered(incident: Incident) -> bool:
    """Return whether an incident is over because its fault is, as far as the agent has seen."""
    otherwise = incident.accepted or incident.ended_by not in ("", "recovery")
    return incident.episode is not None and not otherwise
