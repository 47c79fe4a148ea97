"""The transition table: which condition follows from a member's condition and new evidence."""

from collections.abc import Mapping
from typing import Final

from etcdscope.model.status import Condition, Indication

# The condition that each indication stands for.
INDICATED: Final[Mapping[Indication, Condition]] = {
    Indication.FOLLOWS: Condition.SERVING,
    Indication.HAS_RETURNED: Condition.CATCHING_UP,
    Indication.NEEDS_SNAPSHOT: Condition.CATCHING_UP,
    Indication.NO_LEADER: Condition.LEADERLESS,
    Indication.LOST_LEADER: Condition.LEADERLESS,
    Indication.NOT_FOLLOWING: Condition.ISOLATED,
    Indication.HEARS_NOBODY: Condition.ISOLATED,
    Indication.RAFT_BLOCKED: Condition.STALLED,
    Indication.NEVER_JOINED: Condition.NEVER_STARTED,
    Indication.NEW: Condition.JOINING,
    Indication.CLIENT_PORT_CLOSED: Condition.DRAINING,
    Indication.SHUT_DOWN: Condition.STOPPED,
    Indication.PORT_REOPENED: Condition.STARTING,
    Indication.ONLY_ACCEPTS: Condition.FROZEN,
    Indication.REFUSES: Condition.DOWN,
    Indication.HOST_SILENT: Condition.DOWN,
    Indication.NODE_SILENT: Condition.DOWN,
    Indication.LOST_BY_PEERS: Condition.DOWN,
    Indication.HEARD_BY_PEERS: Condition.UNREACHABLE,
    Indication.SEEN_BY_PEERS: Condition.UNREACHABLE,
    Indication.ONLY_PEER_PORT: Condition.SILENT,
    Indication.FAILS_HANDSHAKE: Condition.SILENT,
    Indication.NO_RESPONSE: Condition.SILENT,
    Indication.REMOVED: Condition.UNKNOWN,
    Indication.NOT_ASKED: Condition.UNKNOWN,
}

_NO_EVIDENCE: Final = frozenset({Indication.NO_RESPONSE, Indication.NOT_ASKED})
# The indications that are too weak to end a condition, because it would give them too.
KEPT_DESPITE: Final[Mapping[Condition, frozenset[Indication]]] = {
    Condition.DOWN: _NO_EVIDENCE,
    # The kernel queues the connections to a frozen process, and ignores new ones when that queue
    # is full. The host then looks dead.
    Condition.FROZEN: _NO_EVIDENCE | {Indication.HOST_SILENT},
    Condition.STARTING: _NO_EVIDENCE,
    # When the others lose their leader too, an isolated member looks like them.
    Condition.ISOLATED: frozenset({Indication.NO_LEADER, Indication.LOST_LEADER}),
}


def next_condition(before: Condition, indication: Indication) -> Condition:
    return before if indication in KEPT_DESPITE.get(before, ()) else INDICATED[indication]
