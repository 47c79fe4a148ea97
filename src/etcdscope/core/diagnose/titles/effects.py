"""What users can notice of a fault. Each is a risk, which a measured effect replaces."""

from enum import StrEnum
from typing import Final

from etcdscope.core.diagnose.risks import Redundancy
from etcdscope.model.cluster import tolerance
from etcdscope.model.finding import CLUSTER, Severity, Subject


class Effect(StrEnum):
    """``{service}`` is Kubernetes if it stores its state in this cluster, and otherwise etcd."""

    STOPPED = "{service} may be unable to save changes"
    PROBABLY_DOWN = "{service} is probably down"
    FAILING = "requests to {service} can fail"
    SOME_FAILING = "some requests to {service} can fail"
    SLOW = "{service} can be slow to save changes"
    SOME_SLOW = "some requests to {service} can be slow"
    LAST_MEMBER = "{service} is one failure away from an outage"
    FEWER_MEMBERS = "{service} can survive fewer failures"
    MAY_LOSE_MEMBER = "etcd may lose a member"
    AT_RISK = "{service} is at risk of an outage"
    OVERLOAD = "{service} can become slow"
    SPACE = "{service} is running out of space"
    WASTE = "{service} is wasting space"
    WRONG_DATA = "{service} can return wrong data"
    LOST_DATA = "{service} is missing data"
    DATA_AT_RISK = "{service} is at risk of losing data"
    EXPOSED = "the data of {service} is not protected"
    LATE_UPDATES = "clients of {service} can get updates late"
    CONNECTIONS = "new connections can fail"
    NO_REPLACEMENT = "adding or replacing an etcd member can fail"
    WORKLOADS = "some workloads can be stuck"
    UNNOTICED = "a fault can go unnoticed"
    NO_HISTORY = "past faults can be forgotten"
    NOT_NORMAL = "the cluster is not back to normal"
    MAY_RETURN = "the fault can return"


OF_A_MEMBER: Final = frozenset({Effect.MAY_LOSE_MEMBER, Effect.FEWER_MEMBERS, Effect.LAST_MEMBER})
# A cause with one of these can disturb clients, so that the service record knows better.
OF_SERVICE: Final = OF_A_MEMBER | {
    Effect.STOPPED,
    Effect.PROBABLY_DOWN,
    Effect.FAILING,
    Effect.SOME_FAILING,
    Effect.SLOW,
    Effect.SOME_SLOW,
}


def lost_redundancy(usual: Effect, subject: Subject, cluster: Redundancy) -> Effect | None:
    """Return the risk that is left if the subject is a member that serves no client."""
    if usual is Effect.FAILING or cluster.voters < 2 or not any(map(subject.touches, cluster.lost)):
        return None
    # During the election that follows the loss of a leader, every member counts as lost.
    lost = len(cluster.lost) if len(cluster.lost) < cluster.voters else len(cluster.down) or 1
    return Effect.LAST_MEMBER if lost >= tolerance(cluster.voters) else Effect.FEWER_MEMBERS


def present_risk(
    usual: Effect, subject: Subject, severity: Severity, cluster: Redundancy
) -> Effect:
    """Return the risk of a cause that has this one as a rule, in the cluster as it is now."""
    if usual not in OF_SERVICE:
        return usual
    if (
        severity is Severity.CRITICAL
        and usual in OF_A_MEMBER - {Effect.LAST_MEMBER}
        and cluster.voters == 1
    ):
        return Effect.STOPPED
    if usual is Effect.STOPPED and (severity is Severity.CRITICAL or subject == CLUSTER):
        return usual
    if lost := lost_redundancy(usual, subject, cluster):
        return lost
    if usual in (Effect.SLOW, Effect.STOPPED):
        slows_all = subject in (CLUSTER, Subject.member(cluster.leader))
        return Effect.SLOW if slows_all else Effect.SOME_SLOW
    return usual
