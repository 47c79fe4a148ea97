"""The rules that decide whether findings belong to an open incident that does not explain them.

One problem is one incident, from its first sign until everything works again. A finding either
joins the incident silently, changes its cause, or stays separate and may then page.

Each rule takes a ``Case``: an open incident, and a group of findings with one root cause. It
returns a decision, or None if it does not apply. In the reason of a decision, "it" is the root
finding of the group. A "note" is an INFO incident, and a "page" is a more severe one.
"""

from typing import Final

from etcdscope.core.detect.causality import KUBERNETES
from etcdscope.core.detect.families.consensus.quorum import quorum_lost
from etcdscope.core.detect.families.workload.clients import errors_rising
from etcdscope.core.diagnose.causes import (
    ABSENT,
    AFTER_OUTAGE,
    CUT,
    DISTURBING,
    DURING_RECOVERY,
    EPISODIC,
    INDEPENDENT_FAULTS,
    ISOLATED,
    NEEDS_MEMBERS_BACK,
    NETWORK,
    ONE_INCIDENT_PER_CLUSTER,
    SPREADS,
    STORAGE,
    SYMPTOMS,
    UNREACHABLE,
    concern_same_place,
    explanations_for,
    subjects_overlap,
)
from etcdscope.core.diagnose.lifecycle.flapping import is_next_episode, is_recurrence, may_return
from etcdscope.core.diagnose.lifecycle.phases import Phase
from etcdscope.core.diagnose.lifecycle.rules import RECONNECT_SECONDS, RECOVERY_SECONDS, Case
from etcdscope.core.diagnose.tracks import can_reach
from etcdscope.model.decision import Action, Decision
from etcdscope.model.disruption import Harm
from etcdscope.model.finding import CLUSTER, Severity

# A cause that was seen this recently may still be present.
CAUSE_ENDED_AFTER_SECONDS: Final = 2.0
# In Prometheus data, a symptom stays visible for this many additional scrapes.
SYMPTOM_DELAY_SCRAPES: Final = 3
_MOST_REQUESTS_FAIL: Final = (errors_rising.id, Severity.CRITICAL)


def members_fail_together(case: Case) -> Decision | None:
    """Keep members that fail together in one incident, so that a zone failure pages once."""
    if not _same_detector(case) or case.finding.subject.name not in case.incident.failed_together:
        return None
    if seconds_since_cause(case) > case.group.root.hold_seconds:
        return Decision(Action.CHANGE, "both have failed together, and this one is still missing")
    return Decision(Action.JOIN, "both went down at the same moment, or were missing in one outage")


def rest_of_outage(case: Case) -> Decision | None:
    """The page about a lost quorum has named all missing members, whether down or frozen."""
    cause, root = case.inputs.tracks.get(case.open.cause), case.group.root
    if cause is None or root not in case.inputs.missing_otherwise(cause):
        return None
    if case.incident.accepted or case.finding.severity > case.incident.severity:
        return None
    if seconds_since_cause(case) > root.hold_seconds:
        return Decision(Action.CHANGE, "both were missing in one outage, and this one still is")
    return Decision(Action.JOIN, "both were missing in one outage, in different ways")


def restored_fault_goes_on(case: Case) -> Decision | None:
    """A restarted etcdscope may find the same fault under another cause id or subject.

    It sees only the latest exit of a crash loop, or a slow network from another leader.
    """
    has_paged = case.open.phase is Phase.RESTORED and case.incident.severity > Severity.INFO
    if has_paged and is_recurrence(case.finding, case.incident):
        return Decision(Action.CHANGE, "it is the fault that was reported before the restart")
    return None


def rest_of_restored_outage(case: Case) -> Decision | None:
    """The quorum may have returned while etcdscope restarted, but not all of the members."""
    finding, incident = case.finding, case.incident
    if case.open.phase is not Phase.RESTORED or incident.cause not in NEEDS_MEMBERS_BACK:
        return None
    was_missing = any(
        d.affected == finding.subject and d.blocks_writes for d in incident.disruptions
    )
    if (
        not was_missing
        or finding.detector not in ABSENT | ISOLATED
        or finding.severity is Severity.INFO
    ):
        return None
    of_cluster = (one for one in case.inputs.context.record.ongoing if one.affected == CLUSTER)
    if not any(one.blocks_writes or one.harm is Harm.UNOBSERVED for one in of_cluster):
        return Decision(Action.CHANGE, "its member was missing in that outage, and still is")
    if case.group.root.seconds < RECONNECT_SECONDS:
        return Decision(Action.JOIN, "its member was missing in that outage, which may go on")
    return None


def unconfirmed_incident(case: Case) -> Decision | None:
    """Let only symptoms join an incident whose cause was not seen since etcdscope restarted.

    After a restart, symptoms may be detected before their cause, or may outlast it.
    """
    if case.open.phase is Phase.RESTORED and case.finding.detector not in SYMPTOMS:
        return Decision(Action.SEPARATE, "that cause was not found since etcdscope restarted")
    return None


def latent_cause(case: Case) -> Decision | None:
    """Keep other findings apart from a cause that has no effects yet, such as a forecast."""
    cause = case.inputs.tracks.get(case.open.cause)
    if cause and cause.finding.latent and not _same_detector(case):
        return Decision(Action.SEPARATE, "that cause has no effects yet")
    return None


def dormant_incident(case: Case) -> Decision | None:
    """Let only the same fault continue an incident that stays open in case its fault recurs."""
    if case.open.phase is not Phase.DORMANT:
        return None
    if is_recurrence(case.finding, case.incident):
        return Decision(Action.CHANGE, "the intermittent fault has returned")
    return Decision(Action.SEPARATE, "that incident only waits for its own fault to return")


def same_fault_on_several_members(case: Case) -> Decision | None:
    if not _same_detector(case) or case.incident.cause not in ONE_INCIDENT_PER_CLUSTER | SPREADS:
        return None
    if case.finding.severity > case.incident.severity:
        return Decision(Action.CHANGE, "the same fault is worse here")
    # The members of one partition come back one by one.
    patience = 0.0 if case.incident.cause in ONE_INCIDENT_PER_CLUSTER else 2 * RECONNECT_SECONDS
    if seconds_since_cause(case) > patience:
        return Decision(Action.CHANGE, "the same fault continues here")
    return Decision(Action.JOIN, "this fault has one incident for all members")


def fault_moves(case: Case) -> Decision | None:
    """Follow a fault to another member, as when each new leader freezes in turn."""
    if (
        _same_detector(case)
        and CAUSE_ENDED_AFTER_SECONDS < seconds_since_cause(case) <= RECOVERY_SECONDS
    ):
        if case.planned or case.finding.severity is Severity.INFO:
            return Decision(Action.SEPARATE, "each member gets its own note")
        return Decision(Action.CHANGE, "the same fault has moved here")
    return None


def storage_stalls_again(case: Case) -> Decision | None:
    if not {case.incident.cause, case.finding.detector} <= STORAGE:
        return None
    if is_next_episode(case.group.root, case.incident, case.open.cause_seen_at):
        return _replace_cause_or_separate(
            case, "storage stalls again, for one member or for several"
        )
    return None


def cause_of_episodes(case: Case) -> Decision | None:
    """A member that lacks CPU first looks frozen at times, and is only later measured as slow.

    A member that stops responding is detected at once, so that cannot explain earlier episodes.
    """
    finding, incident = case.finding, case.incident
    if finding.subject != incident.subject or not may_return(incident):
        return None
    slow_to_detect = finding.detector in EPISODIC - ABSENT - UNREACHABLE
    if slow_to_detect and explanations_for(finding.detector, incident.cause):
        return _replace_cause_or_separate(case, "it explains the earlier episodes on this member")
    return None


def outlasts_planned_work(case: Case) -> Decision | None:
    """Planned work may bring a symptom for moments, but never delays the message about it."""
    if not case.planned or case.finding.severity <= case.incident.severity:
        return None
    if (case.finding.detector, case.finding.severity) == _MOST_REQUESTS_FAIL:
        return Decision(Action.SEPARATE, "planned work does not explain why most requests fail")
    is_critical = case.finding.severity is Severity.CRITICAL
    if case.finding.detector in KUBERNETES and not is_critical:
        return None  # the work on a node includes its API server
    age = max(case.group.root.seconds, case.inputs.context.fault_age(case.finding))
    if age > (RECONNECT_SECONDS if is_critical else RECOVERY_SECONDS):
        return Decision(Action.SEPARATE, "it lasts too long to be part of that planned work")
    return None


def independent_fault(case: Case) -> Decision | None:
    if _is_known_effect(case) or _is_expected(case):
        return None
    if case.finding.key in case.open.keys:
        return _replace_cause_or_separate(
            case, "it is a fault of its own, which that cause no longer explains"
        )
    return Decision(Action.SEPARATE, "it is not a symptom of that cause or of its recovery")


def worse_than_incident(case: Case) -> Decision | None:
    """Do not let an incident hide a symptom that is more severe than the incident itself.

    The exception is a symptom of a single member, if the incident has already paged.
    """
    if case.planned or case.finding.severity <= case.incident.severity:
        return None
    has_paged = case.incident.severity > Severity.INFO and not case.incident.accepted
    if not has_paged or case.finding.subject == CLUSTER:
        return _replace_cause_or_separate(case, "it is more severe than that incident")
    return None


def symptom_of_bad_link(case: Case) -> Decision | None:
    if case.incident.cause in NETWORK and case.finding.detector in SYMPTOMS:
        return Decision(Action.JOIN, "a bad link causes this, and may go on unseen")
    return None


def outlasts_recovery(case: Case) -> Decision | None:
    """Stop treating a finding as a symptom once it has outlasted a normal recovery."""
    delay = SYMPTOM_DELAY_SCRAPES * case.inputs.context.interval
    if seconds_since_cause(case) > _recovery_seconds(case) + delay:
        return _replace_cause_or_separate(case, "it lasts longer than a recovery takes")
    return None


def symptom(case: Case) -> Decision:
    if seconds_since_cause(case):
        return Decision(Action.JOIN, "it is expected during the recovery")
    return Decision(Action.JOIN, "it is a symptom of that cause")


# The first rule that applies decides. Those after independent_fault see only symptoms.
RULES: Final = (
    members_fail_together,
    rest_of_outage,
    restored_fault_goes_on,
    rest_of_restored_outage,
    unconfirmed_incident,
    latent_cause,
    dormant_incident,
    same_fault_on_several_members,
    fault_moves,
    storage_stalls_again,
    cause_of_episodes,
    outlasts_planned_work,
    independent_fault,
    worse_than_incident,
    symptom_of_bad_link,
    outlasts_recovery,
    symptom,
)


def surge_after_outage(case: Case) -> Decision:
    """Attribute findings to the load surge after an outage. This runs after ``RULES``."""
    outage = case.open.outage
    if not outage or not outage.in_surge_period(case.inputs.now):
        return Decision(Action.SEPARATE, "no outage has just ended")
    if not can_reach(*case.open.cause, case.finding):
        return Decision(Action.SEPARATE, "it does not depend on what had failed")
    if case.finding.detector not in AFTER_OUTAGE | SYMPTOMS:
        return Decision(Action.SEPARATE, "it is not expected after an outage")
    if case.group.root.seconds > RECOVERY_SECONDS or case.finding.severity > case.incident.severity:
        return Decision(Action.SEPARATE, "it is too long or too severe for a surge")
    return Decision(Action.JOIN, "after an outage, nodes boot and all clients return at once")


def seconds_since_cause(case: Case) -> float:
    """Return by how long the finding has outlasted the cause.

    This counts up to the finding and not up to now, so that of two findings that are both over,
    neither replaces the other. For a symptom, a bad link counts under any of its cause ids.
    """
    keys = [case.open.cause]
    if case.incident.cause in NETWORK and case.finding.detector in SYMPTOMS:
        keys += [
            (cause, subject)
            for cause, subject in case.inputs.tracks
            if cause in NETWORK and subjects_overlap(subject, case.incident.subject)
        ]
    tracks = case.inputs.tracks_of(keys)
    last_seen = max((track.last for track in tracks), default=case.open.cause_seen_at)
    return max(case.group.root.last - last_seen, 0.0)


def _recovery_seconds(case: Case) -> float:
    """Return for how long the finding may outlast the cause.

    Planned work must not hide a member that fails after its restart. An outage that is over must
    not hide a member or a link that is still cut off, because its page names neither. A hang that
    is over must not hide that the disk is still slow.
    """
    of_storage = {case.incident.cause, case.finding.detector} <= STORAGE
    if (case.planned or of_storage) and case.finding.detector in INDEPENDENT_FAULTS:
        return RECONNECT_SECONDS
    is_cut = case.finding.detector in CUT and not (case.finding.aftermath or case.finding.latent)
    if case.incident.cause in NEEDS_MEMBERS_BACK and is_cut:
        return 2 * RECONNECT_SECONDS  # an election comes first
    return RECOVERY_SECONDS


def _replace_cause_or_separate(case: Case, reason: str) -> Decision:
    """Make the finding the incident's new cause if the old cause has ended.

    The finding stays separate if the incident is planned work, or if either has severity INFO.
    """
    if case.planned or Severity.INFO in (case.incident.severity, case.finding.severity):
        return Decision(Action.SEPARATE, reason)
    over = seconds_since_cause(case) > CAUSE_ENDED_AFTER_SECONDS
    return Decision(Action.CHANGE if over else Action.SEPARATE, reason)


def _same_detector(case: Case) -> bool:
    return case.finding.detector == case.incident.cause


def _is_known_effect(case: Case) -> bool:
    """Return whether the finding already belongs to the incident as an effect."""
    finding = case.finding
    if finding.key not in case.open.keys or not can_reach(*case.open.cause, finding):
        return False
    # The members of one partition come back one by one.
    same_network = {case.incident.cause, finding.detector} <= NETWORK
    return same_network or finding.aftermath or finding.detector not in INDEPENDENT_FAULTS


def _is_expected(case: Case) -> bool:
    """Return whether the cause, or the recovery from it, usually brings this finding."""
    finding, incident = case.finding, case.incident
    if incident.severity is Severity.INFO and not case.planned:
        return False  # an INFO incident, such as disabled pre-vote, may stay open indefinitely
    if incident.cause not in DISTURBING or not concern_same_place(finding.key, incident.fault):
        return False
    if finding.detector in DURING_RECOVERY:
        # Over a bad link a member is always catching up, because entries arrive in bursts. That
        # does not make its disk slow.
        is_behind = incident.cause in NETWORK and finding.detector not in STORAGE
        return is_behind or seconds_since_cause(case) > 0
    if finding.detector in UNREACHABLE:
        # Its peers may hear a returning member before the next poll or scrape succeeds.
        return incident.cause in ABSENT
    if finding.detector in ABSENT:
        # After a quorum loss, voters return one by one. When polling through pods, a voter that is
        # still down can be detected only once the quorum is back.
        return incident.cause == quorum_lost.id and finding.key not in case.open.keys
    return finding.detector in SYMPTOMS
