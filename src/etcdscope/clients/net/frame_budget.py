"""What a server may send over HTTP/2: not much more than the answers that were asked for."""

import time
from typing import Final

from msgspec import Struct, field

from etcdscope.clients.net.http_connection import BYTES_A_PIECE, FREE_PIECES, FragmentedAnswerError

# Frames and packets. An answer has six frames; a server pings every few seconds at most.
PIECES_A_REQUEST, PIECES_A_SECOND = 50, 3
# Bytes of headers and settings, which take 2 µs each. etcd's headers have 60 the first time.
FREE_PARSED, PARSED_A_REQUEST = 40_000, 1_500
# What the buffers of two kernels may hold of an answer when its request is cancelled.
IN_FLIGHT: Final = 8 << 20


class FrameBudget(Struct):
    """The budget of one connection. Errors: FragmentedAnswerError once it is spent."""

    _pieces: float = FREE_PIECES
    _parsed: int = FREE_PARSED
    _late: int = 0
    _refilled: float = field(default_factory=time.monotonic)

    def asked(self) -> None:
        self._pieces += PIECES_A_REQUEST
        self._parsed = min(self._parsed, FREE_PARSED) + PARSED_A_REQUEST

    def gave_up(self, max_bytes: int) -> None:
        """Allow for what is on its way of an answer that nobody waits for any more."""
        self._late = min(self._late + max_bytes, IN_FLIGHT)

    def answered(self, size: int) -> None:
        self._pieces += size / BYTES_A_PIECE

    def late(self, size: int) -> None:
        allowed = min(size, self._late)
        self._late -= allowed
        self.answered(allowed)

    def packet(self, requests: int) -> None:
        """Charge a packet. ``requests``: how many wait for their answers."""
        now = time.monotonic()
        refilled = self._pieces + PIECES_A_SECOND * (now - self._refilled)
        self._pieces, self._refilled = min(refilled, FREE_PIECES + PIECES_A_REQUEST * requests), now
        self.frame()

    def frame(self) -> None:
        self._pieces -= 1
        if self._pieces < 0:
            raise FragmentedAnswerError

    def parsed(self, size: int) -> None:
        self._parsed -= size
        if self._parsed < 0:
            raise FragmentedAnswerError
