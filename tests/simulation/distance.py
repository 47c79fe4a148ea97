"""A long line between the monitor and a member: delays that vary, and packets that are lost."""

import random
from dataclasses import dataclass, field
from typing import Final

from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import (
    CONNECT_SECONDS,
    LINEARIZABLE_SECONDS,
    METRICS_SECONDS,
    PORT_STATE,
    RAFT_STATUS_SECONDS,
    SERIALIZABLE_SECONDS,
    STATUS_SECONDS,
    Signal,
)

# Packets until an answer has begun.
PACKETS: Final = 4
TCP_WAITS: Final = 0.2  # before it sends again, beyond a round trip; twice as long each time
KNOCK_BOUND: Final = 0.6  # a lost SYN is sent again after a second: too late for a probe
TIMES: Final[frozenset[Signal]] = frozenset(
    {
        CONNECT_SECONDS,
        LINEARIZABLE_SECONDS,
        METRICS_SECONDS,
        RAFT_STATUS_SECONDS,
        SERIALIZABLE_SECONDS,
        STATUS_SECONDS,
    }
)


@dataclass
class Line:
    """Seconds there and back, by how much that varies, and which share of packets is lost."""

    far: float = 0.0
    varies: float = 0.0
    loss: float = 0.0
    dice: random.Random = field(default_factory=lambda: random.Random(1))

    def carry(self, reading: Reading, timeout: float) -> Reading:
        """Return what arrives here of a poll, and when."""
        if not self.far or reading.source == "host":
            return reading
        if reading.source == "ports":
            return self._knock(reading)
        delay = self._trip() + self._resent(PACKETS)
        if reading.failure is Failure.TIMEOUT:
            return reading
        if reading.took + delay > timeout:
            late = f"{reading.endpoint} gave no answer in time"
            return Reading.failed(
                reading.source, reading.endpoint, reading.at, Failure.TIMEOUT, late, timeout
            )
        return _later(reading, delay)

    def _trip(self) -> float:
        return self.far + self.dice.uniform(-self.varies, self.varies)

    def _resent(self, packets: int) -> float:
        lost, waits = sum(self.dice.random() < self.loss for _ in range(packets)), 0.0
        for again in range(lost):
            waits += (TCP_WAITS + self.far) * 2**again
        return waits

    def _knock(self, reading: Reading) -> Reading:
        """Lose a SYN, or its answer, of either port."""
        seen = list(reading.observations)
        for i, one in enumerate(seen):
            if one.signal is PORT_STATE and self.dice.random() < 2 * self.loss:
                seen[i] = Observation(one.signal, "silent", one.key)
        silent = {one.key for one in seen if one.value == "silent"}
        if "client" in silent:
            seen = [one for one in seen if one.signal is not CONNECT_SECONDS]
        delay = max(KNOCK_BOUND - reading.took, 0.0) if "client" in silent else self._trip()
        return _later(replace(reading, observations=tuple(seen)), delay)


def _later(reading: Reading, delay: float) -> Reading:
    seen = tuple(
        Observation(one.signal, one.value + delay, one.key)
        if one.signal in TIMES and isinstance(one.value, float)
        else one
        for one in reading.observations
    )
    return replace(reading, took=reading.took + delay, observations=seen)
