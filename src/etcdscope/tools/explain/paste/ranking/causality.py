"""Puts a cause before its symptom when a text shows both.

Ranks measure how serious a finding is by itself. A peer URL of localhost is a minor risk, and a
failed join is serious; in one text, the first is the reason for the second.
"""

from collections.abc import Mapping
from typing import Final

from etcdscope.tools.explain.paste.ranking.ranks import ACTIONABLE_RANK, RankedProblem

_JOIN_FAILS: Final = (
    "join-timed-out",
    "join-gets-no-member-list",
    "join-reaches-nobody",
    "member-list-not-fetched",
    "kubeadm-learner-not-started",
    "learner-not-in-sync",
    "k3s-join-waits",
)
_CHANGE_REFUSED: Final = (
    "membership-change-refused",
    "member-change-timed-out",
    "etcdserver: unhealthy cluster",
)
_NO_LEADER: Final = ("no-quorum", "election-without-end", "cannot-announce-itself")
_TOO_SLOW: Final = (
    "apiserver-waited-for-etcd",
    "controller-gave-up-its-lease",
    "heartbeats-late",
    "leader-replaced",
    "leaders-change",
    "request-timed-out",
    "requests-slow",
    "restarted-by-probe",
    "small-requests-slow",
)
_CLIENT_CANNOT_CONNECT: Final = (
    "connection refused",
    "client-has-no-endpoint",
    "join-meets-dead-member",
    "kubeadm-waits-for-etcd",
    "patroni-lost-etcd",
)
_TOO_MANY_LEARNERS: Final = (
    "etcdserver: too many learner members in cluster",
    "learner-joins-already",
)

# Maps each cause to its symptoms. All are names of entries in ``core/reference/``.
SYMPTOMS: Final[Mapping[str, tuple[str, ...]]] = {
    "only-member-cannot-grow": _JOIN_FAILS,
    "stored-peer-url-is-default": _JOIN_FAILS,
    "peer-url-is-localhost": _JOIN_FAILS + _NO_LEADER,
    "peer-url-is-client-url": _JOIN_FAILS + _NO_LEADER,
    "setting-lists-a-local-peer": _JOIN_FAILS + _NO_LEADER,
    "setting-names-client-port-for-peers": _JOIN_FAILS + _NO_LEADER,
    "client-url-is-loopback": _CLIENT_CANNOT_CONNECT,
    "client-url-is-peer-url": _CLIENT_CANNOT_CONNECT,
    "client-url-without-host": _CLIENT_CANNOT_CONNECT,
    "quorum-unstarted": _NO_LEADER + _CHANGE_REFUSED,
    "member-unstarted": _CHANGE_REFUSED,
    "member-never-announced": _CHANGE_REFUSED,
    "endpoint-down": _CHANGE_REFUSED,
    "learner-unstarted": (*_TOO_MANY_LEARNERS, "learner-not-in-sync"),
    "learner-listed": _TOO_MANY_LEARNERS,
    "disk-slow": _TOO_SLOW,
    "fio-says-slow": _TOO_SLOW,
    "metrics-show-slow-disk": _TOO_SLOW,
    "metrics-show-far-peer": _TOO_SLOW,
    "member-applies-late": ("etcdserver: too many requests",),
}


def cause_first(problems: list[RankedProblem]) -> list[RankedProblem]:
    """If another problem is a known cause of the top-ranked problem, move it to the front.

    The cause takes over the symptom's rank. A cause found in etcdctl output has no log lines, so it
    also takes over the symptom's lines.
    """
    if not problems or problems[0].rank < ACTIONABLE_RANK:
        return problems
    symptom = problems[0]
    for cause in problems[1:]:
        if cause.rank >= ACTIONABLE_RANK and symptom.match.name in SYMPTOMS.get(
            cause.match.name, ()
        ):
            promoted = cause._replace(rank=symptom.rank, lines=cause.lines or symptom.lines)
            return [promoted, *(problem for problem in problems if problem is not cause)]
    return problems
