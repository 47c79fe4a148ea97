"""What users notice of a fault. It follows from the status of the members where that shows it."""

from enum import StrEnum
from typing import Final

from msgspec import Struct

from etcdscope.detect.facts.keyspace import keyspace_digest
from etcdscope.detect.facts.kubernetes_use import may_serve_kubernetes, serves_kubernetes
from etcdscope.detect.facts.leader import leader
from etcdscope.detect.status.cluster import failing_voters, no_member_serves, no_member_serves_well
from etcdscope.detect.status.members import status
from etcdscope.detect.status.voters import voters
from etcdscope.model.cluster import tolerance
from etcdscope.model.finding import CLUSTER, Severity, Subject
from etcdscope.model.status import Condition, Service
from etcdscope.model.timeseries.window import Window


class Effect(StrEnum):
    """``{service}`` is Kubernetes if it stores its state in this cluster, and otherwise etcd."""

    STOPPED = "{service} cannot save changes"
    PROBABLY_DOWN = "{service} is probably down"
    FAILING = "requests to {service} are failing"
    SOME_FAILING = "some requests to {service} are failing"
    SLOW = "{service} is slow to save changes"
    SOME_SLOW = "some requests to {service} are slow"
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
    LATE_UPDATES = "clients of {service} are getting updates late"
    CONNECTIONS = "new connections can fail"
    NO_REPLACEMENT = "adding or replacing an etcd member can fail"
    WORKLOADS = "some workloads can be stuck"
    UNNOTICED = "a fault can go unnoticed"
    NO_HISTORY = "past faults can be forgotten"
    NOT_NORMAL = "the cluster is not back to normal"
    STILL_UNSERVED = "clients are still not served"
    MAY_RETURN = "the fault can return"


# A cause with one of these disturbs members, so that their status knows better what clients get.
_OF_A_MEMBER: Final = frozenset({Effect.MAY_LOSE_MEMBER, Effect.FEWER_MEMBERS})
_OF_SERVICE: Final = _OF_A_MEMBER | {
    Effect.STOPPED,
    Effect.FAILING,
    Effect.SOME_FAILING,
    Effect.SLOW,
    Effect.SOME_SLOW,
    Effect.LAST_MEMBER,
}


class ClusterService(Struct, frozen=True, kw_only=True):
    """What the members do for their clients now. The sets hold the ids of voters.

    ``lost``: they complete no request. ``down``: those of them whose process or host is gone.
    ``failing``: they are lost, or their requests keep stalling. ``none_well``: no member is spared.
    ``outage``: no request completes, and that is no election. ``stopped``: nothing can be written,
    which an alarm causes too.
    """

    kubernetes: bool = False
    voters: int = 0
    leader: str = ""
    lost: frozenset[str] = frozenset()
    down: frozenset[str] = frozenset()
    failing: frozenset[str] = frozenset()
    outage: bool = False
    stopped: bool = False
    none_well: bool = False


def cluster_service(window: Window, *, writes_stopped: bool) -> ClusterService:
    states, failing = voters(window), failing_voters(window)
    unserved = (m for m in failing if status(window, m).service is Service.NOT_AT_ALL)
    gone = (Condition.DOWN, Condition.STOPPED)
    outage = no_member_serves(window) or 2 * len(states.unavailable) >= len(window.voters) > 0
    return ClusterService(
        kubernetes=_holds_kubernetes(window),
        voters=len(window.voters),
        leader=leader(window),
        lost=frozenset((*states.unavailable, *states.lagging, *unserved)),
        down=frozenset(m for m in states.unavailable if status(window, m).condition in gone),
        failing=frozenset(failing),
        outage=outage,
        stopped=writes_stopped or outage,
        none_well=no_member_serves_well(window),
    )


def _holds_kubernetes(window: Window) -> bool:
    if not may_serve_kubernetes(window):
        return False
    if digest := keyspace_digest(window):
        return digest.kubernetes
    return serves_kubernetes(window)


def present_effect(
    usual: Effect, subject: Subject, severity: Severity, service: ClusterService
) -> Effect:
    """Return what clients get now from a cause that has this effect as a rule."""
    if usual not in _OF_SERVICE:
        return usual
    if severity is Severity.CRITICAL and (service.stopped or usual is Effect.STOPPED):
        return Effect.STOPPED
    if service.outage or (severity is Severity.CRITICAL and service.none_well):
        return Effect.FAILING
    return _while_serving(usual, subject, service)


def _while_serving(usual: Effect, subject: Subject, service: ClusterService) -> Effect:
    if usual is not Effect.FAILING and any(map(subject.touches, service.lost)):
        # During the election that follows the loss of a leader, every member counts as lost.
        lost = len(service.lost) if len(service.lost) < service.voters else len(service.down) or 1
        return Effect.LAST_MEMBER if lost >= tolerance(service.voters) else Effect.FEWER_MEMBERS
    if usual in (Effect.SLOW, Effect.STOPPED):
        slows_all = subject in (CLUSTER, Subject.member(service.leader)) or service.none_well
        return Effect.SLOW if slows_all else Effect.SOME_SLOW
    if usual in _OF_A_MEMBER and any(map(subject.touches, service.failing)):
        return Effect.SOME_FAILING
    return usual
