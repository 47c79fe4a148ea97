"""Poll failures that are not member faults: denied, unsupported on a learner, or outdated."""

from etcdscope.model.reading import TLS_FAILURES, Failure, TargetHealth
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window

DENIED = frozenset({Failure.PERMISSION_DENIED, Failure.UNAUTHENTICATED})
# A single failure is retried at once, so it takes this many in a row.
MIN_CONSECUTIVE_FAILURES = 2
METRICS_REMEDY = (
    "set --metrics-url to etcd's --listen-metrics-urls or, on k3s and RKE2, set"
    " etcd-expose-metrics: true"
)
_NOT_FOR_LEARNERS = (SourceName.MEMBERS, SourceName.HASHES)


def fails_handshake(window: Window, member: str) -> bool:
    """Return whether the member runs, but TLS fails between it and etcdscope."""
    poll = window.targets_of(member).get(SourceName.STATUS)
    return poll is not None and poll.failure in TLS_FAILURES


def rejects_polls(window: Window, member: str) -> bool:
    """Return whether the member runs, but rejects etcdscope's certificate, user or request."""
    poll = window.targets_of(member).get(SourceName.STATUS)
    return poll is not None and poll.failure in (*TLS_FAILURES, *DENIED, Failure.REJECTED)


def refused_as_learner(window: Window, target: TargetHealth) -> bool:
    """Return whether the call failed because learners do not support it.

    They support Status and serializable reads only: isRPCSupportedForLearner in api/v3rpc/util.go.
    """
    member = window.member(target.member)
    # A rare poll is not repeated at once after a promotion.
    learner = (member is not None and member.is_learner) or "for learner" in target.detail
    return learner and target.failure is Failure.UNSUPPORTED and target.source in _NOT_FOR_LEARNERS


def responding_since(window: Window, member: str) -> float:
    """Return since when the member has been responding. Earlier failures are due to its outage."""
    polls = (t for t in window.targets_of(member).values() if t.source.proves_alive)
    working = (t for t in polls if t.failure is None and t.source is not SourceName.HEARTBEAT)
    return min((t.since for t in working), default=window.now)
