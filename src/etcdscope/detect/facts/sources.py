"""Failed polls that say nothing of the member: denied, refused to a learner, or outdated."""

from etcdscope.model.reading import Failure, TargetHealth
from etcdscope.model.source import SourceName
from etcdscope.model.window import Window

DENIED = frozenset({Failure.PERMISSION_DENIED, Failure.UNAUTHENTICATED})
# Failures in a row; a single one is retried at once.
SURE = 2
_NOT_FOR_LEARNERS = (SourceName.MEMBERS, SourceName.HASHES)
_OF_TLS = (Failure.TLS_EXPIRED, Failure.TLS_UNTRUSTED, Failure.TLS_REJECTED, Failure.TLS_MISMATCH)


def fails_handshake(window: Window, member: str) -> bool:
    """Return whether the member runs, but TLS fails between it and etcdscope."""
    poll = window.targets_of(member).get(SourceName.STATUS)
    return poll is not None and poll.failure in _OF_TLS


def refused_as_learner(window: Window, target: TargetHealth) -> bool:
    """Return whether the call failed because learners do not support it.

    They support Status and serializable reads only: isRPCSupportedForLearner in api/v3rpc/util.go.
    """
    member = window.member(target.member)
    learner = member is not None and member.is_learner
    return learner and target.failure is Failure.UNSUPPORTED and target.source in _NOT_FOR_LEARNERS


def back_since(window: Window, member: str) -> float:
    """Return since when the member has answered; earlier failures are from its absence."""
    answers = (t for t in window.targets_of(member).values() if t.source.proves_alive)
    return min((t.since for t in answers if t.failure is None), default=window.now)
