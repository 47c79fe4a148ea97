"""The network between the agent and one member: delay, jitter and packet loss."""

import random
from dataclasses import dataclass, field

# The packets of a request and of the start of its response.
PACKETS = 4
# TCP waits for a round trip plus this time before it retransmits, and twice as long the next time.
RETRANSMIT_SECONDS = 0.2


@dataclass
class Distance:
    """``far``: the round-trip time in seconds. ``varies``: its jitter. ``loss``: a fraction."""

    far: float = 0.0
    varies: float = 0.0
    loss: float = 0.0
    dice: random.Random = field(default_factory=lambda: random.Random(1))

    def round_trip(self) -> float:
        return self.far and self.far + self.dice.uniform(-self.varies, self.varies)

    def request_seconds(self) -> float:
        """Return the time that the network adds to a request, including retransmissions."""
        lost = self.loss and sum(self.dice.random() < self.loss for _ in range(PACKETS))
        return self.round_trip() + (RETRANSMIT_SECONDS + self.far) * (2**lost - 1)

    def loses_handshake(self) -> bool:
        """Return whether a SYN or its response is lost. The retry is too late for a port probe."""
        return bool(self.loss) and self.dice.random() < 2 * self.loss
