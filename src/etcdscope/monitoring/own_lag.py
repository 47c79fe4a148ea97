"""Keeps the lag of the agent's own event loop from being blamed on etcd."""

from collections import Counter

from etcdscope.detect.facts.agent_lag import NEGLIGIBLE_SHARE, STARVED_SHARE
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    ADVERTISED_STATE,
    CONNECT_SECONDS,
    HANDSHAKE_SECONDS,
    HASH_SECONDS,
    LINEARIZABLE_OK,
    LINEARIZABLE_SECONDS,
    METRICS_SECONDS,
    PORT_STATE,
    RAFT_STATUS_SECONDS,
    SERIALIZABLE_SECONDS,
    STATUS_SECONDS,
)

# A lagging agent trusts a member's timeouts after this many responses from one of its peers.
MIN_PEER_RESPONSES = 3
DURATIONS = frozenset(
    {
        CONNECT_SECONDS,
        HANDSHAKE_SECONDS,
        HASH_SECONDS,
        LINEARIZABLE_SECONDS,
        METRICS_SECONDS,
        RAFT_STATUS_SECONDS,
        SERIALIZABLE_SECONDS,
        STATUS_SECONDS,
    }
)
TIMEOUT_OBSERVATIONS = (
    (PORT_STATE, "silent"),
    (ADVERTISED_STATE, "silent"),
    (LINEARIZABLE_OK, 0.0),
)


class PeerResponses:
    """Counts how often the other members have responded since one stopped."""

    def __init__(self) -> None:
        self._by_missing: dict[str, Counter[str]] = {}

    def begin(self, missing: str) -> None:
        self._by_missing.setdefault(missing, Counter())

    def end(self, missing: str) -> None:
        self._by_missing.pop(missing, None)

    def count(self, responding: str) -> None:
        for responses in self._by_missing.values():
            responses[responding] += 1

    def rule_out_lag(self, endpoint: str) -> bool:
        responses = self._by_missing.get(endpoint)
        return responses is not None and max(responses.values(), default=0) >= MIN_PEER_RESPONSES


def without_own_delay(
    reading: Reading, lag_ratio: float, *, peers_respond: bool = False
) -> Reading | None:
    """Remove the parts of a reading that the agent's own lag makes unreliable.

    Measured durations include the lag, and a response that timed out may have been waiting in the
    agent. Returns None if nothing in the reading can be trusted.

    ``lag_ratio``: the lag as a fraction of the poll's duration, or of a second for a shorter poll.
    ``peers_respond``: whether other members keep responding, which rules out the lag as the cause.
    """
    if lag_ratio < NEGLIGIBLE_SHARE:
        return reading
    ignore_timeouts = lag_ratio >= STARVED_SHARE and not peers_respond
    if reading.failure is Failure.TIMEOUT and ignore_timeouts:
        return None
    ignored = TIMEOUT_OBSERVATIONS if ignore_timeouts else ()
    kept = tuple(
        observation
        for observation in reading.observations
        if observation.signal not in DURATIONS
        and (observation.signal, observation.value) not in ignored
    )
    return replace(reading, observations=kept)
