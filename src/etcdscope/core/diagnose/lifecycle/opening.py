"""The rules that decide whether findings without an incident open one.

Each rule takes a group of findings with one root cause, and returns a decision, or None if the rule
does not apply. In the reason of a decision, "it" is the root finding of the group.
"""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from etcdscope.core.diagnose.causes import SYMPTOMS
from etcdscope.core.diagnose.description import describe_incident
from etcdscope.core.diagnose.lifecycle.flapping import initial_hold_seconds, wait_seconds
from etcdscope.core.diagnose.lifecycle.rules import RuleInputs
from etcdscope.core.diagnose.lifecycle.severity import severity_of
from etcdscope.core.diagnose.lifecycle.state import OpenIncident
from etcdscope.core.diagnose.lifecycle.wording import with_extent, with_failing_requests
from etcdscope.core.diagnose.tracks import Group, Track, explains, is_due
from etcdscope.model.decision import Action, Decision
from etcdscope.model.disruption import Harm
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Incident
from etcdscope.model.status import Condition

# etcd counts a hung write as failed after 7 s, and the finding then lasts another 3 s.
WRITE_TIMEOUT_SECONDS: Final = 10.0
# A late agent asks each member again within this time. No message is due any sooner.
LATE_SECONDS: Final = 5.0


class Candidate(Struct, frozen=True):
    """A group without an incident. ``reported``: the groups that have one."""

    group: Group
    reported: Sequence[Group]
    inputs: RuleInputs


def cause_is_over(candidate: Candidate) -> Decision | None:
    if not candidate.group.root.present(candidate.inputs.now):
        return Decision(Action.WAIT, "it is over, and only its effects are left")
    return None


def too_brief(candidate: Candidate) -> Decision | None:
    if not candidate.group.is_due(candidate.inputs.catalog):
        return Decision(Action.WAIT, "it has not lasted as long as its detector requires")
    return None


def possible_deeper_cause(candidate: Candidate) -> Decision | None:
    root, inputs = candidate.group.root, candidate.inputs
    if not is_due(root, inputs.catalog) and any(
        explains(root, other.root, inputs.now) for other in candidate.reported
    ):
        return Decision(Action.WAIT, "if it lasts, it becomes the cause of an open incident")
    return None


def confirmed(_: Candidate) -> Decision:
    return Decision(Action.OPEN, "it has lasted as long as its detector requires")


def no_longer_found(candidate: Candidate) -> Decision | None:
    if not candidate.group.is_found(candidate.inputs.now):
        return Decision(Action.WAIT, "its detector does not find it any more")
    return None


def already_reported(candidate: Candidate) -> Decision | None:
    """Ignore one-off events that detectors still report after their incident has closed."""
    if not candidate.group.ongoing_tracks(candidate.inputs.catalog) and all(
        _was_reported(track, candidate.inputs) for track in candidate.group.tracks.values()
    ):
        return Decision(Action.WAIT, "it belonged to an incident that has just closed")
    return None


def agent_is_late(candidate: Candidate) -> Decision | None:
    """An agent that lacks CPU polls less often, and needs longer to see why a member fails."""
    inputs = candidate.inputs
    if not (inputs.context.is_late and _is_new_symptom(candidate)):
        return None
    of_members = (one for one in inputs.context.record.ongoing if one.affected.kind == "member")
    if any(one.blocks_writes or one.harm is Harm.UNOBSERVED for one in of_members):
        return Decision(Action.WAIT, "it is a symptom, and a late agent may yet find its cause")
    return None


def cut_not_located(candidate: Candidate) -> Decision | None:
    """An agent that has just started needs several scrapes to see which links are cut."""
    if not _is_new_symptom(candidate) or candidate.group.root.is_critical_symptom:
        return None
    if any(one.reason == Condition.ISOLATED for one in candidate.inputs.context.record.ongoing):
        return Decision(Action.WAIT, "it is a symptom, and the cut may yet be located")
    return None


def new_problem(_: Candidate) -> Decision:
    return Decision(Action.OPEN, "no other finding explains it, and it joins no open incident")


# In each list the first rule that applies decides. Between the two come the rules of joining.py.
BEFORE_JOINING: Final = (cause_is_over, too_brief, possible_deeper_cause, confirmed)
AFTER_JOINING: Final = (
    no_longer_found,
    already_reported,
    agent_is_late,
    cut_not_located,
    new_problem,
)


def _is_new_symptom(candidate: Candidate) -> bool:
    root = candidate.group.root
    detector = candidate.inputs.detector(root.finding.detector)
    return detector.id in SYMPTOMS and root.seconds < detector.opens_after + LATE_SECONDS


def _was_reported(track: Track, inputs: RuleInputs) -> bool:
    closed_at = inputs.ended.get(track.finding.key)
    if closed_at is None or track.since >= closed_at:
        return False
    return track.finding.severity is Severity.INFO or track.last - closed_at < WRITE_TIMEOUT_SECONDS


def new_incident(group: Group, inputs: RuleInputs) -> OpenIncident:
    """Open an incident. Its id names the first cause, and stays if a better one is found."""
    root, context, now = group.root.finding, inputs.context, inputs.now
    ends = [context.names.get(end, end) for end in (root.subject.name, root.subject.to) if end]
    subject = "-".join(ends) or root.subject.kind
    incident = Incident(
        id=f"{root.detector}/{context.cluster}/{subject}/{round(now * 1000)}",
        cluster=context.cluster,
        cause=root.detector,
        subject=root.subject,
        severity=severity_of(group, inputs.catalog),
        summary=root.text,
        confidence=root.confidence,
        since=min(track.since for track in (group.root, *group.ongoing_tracks(inputs.catalog))),
        opened_at=now,
        hold_seconds=initial_hold_seconds(root, inputs.closed, now),
        failed_together=inputs.failed_with(group.root),
    )
    incident = with_extent(describe_incident(incident, group, inputs.catalog, context), now)
    incident = with_failing_requests(incident, group, now, inputs.catalog)
    return OpenIncident(
        incident,
        group.keys,
        hold_until=now + wait_seconds(incident, group.root),
        cause_seen_at=group.root.last,
        severe_at=now,
        worst=incident,
    )
