"""Retention and buffer sizes of the history."""

from dataclasses import dataclass

_DAY = 86_400.0


@dataclass(frozen=True, slots=True)
class StoreSettings:
    """Retention times, and buffer sizes for a full or slow disk.

    With three members and all sources the flight recorder writes 30 MB per day, samples 3 MB
    (``bench/store.py``).
    """

    flush_seconds: float = 15.0  # the longest time in the buffer, which `kill -9` loses
    steady_flush_seconds: float = 50.0  # the same while all is well, which makes four rounds
    flight_seconds: float = 7 * _DAY
    flight_bytes: int = 2**30
    samples_seconds: float = 30 * _DAY
    summaries_seconds: float = 397 * _DAY  # any 13 months
    events_seconds: float = 365 * _DAY
    pending_bytes: int = 8 * 2**20  # encoded data while writes fail: more than an hour
    pending_events: int = 10_000
    waiting_values: int = 100_000  # observations of up to ten clusters while a write hangs
    hung_seconds: float = 10.0
    stop_seconds: float = 3.0  # timeout of the last write; the agent must stop within 5 s
    max_pages: int | None = None  # of the file; None: SQLite's own limit
